import Expectations
import JSON
import Primitives
import Testing

@Suite("JSON paths") struct PathTests {
    private static let sample =
        #"{"l":[0,1,2,3],"o":[{"p":1,"s":"a"},{"p":2.0,"s":"b\"}"},{"s":null}],"x y":{"p":2}}"#

    private func select(
        _ path: String, in text: String = sample, featureVersion: UInt16 = FeatureVersion.newest
    )
        throws(JSONError) -> String
    {
        let (bytes, pathBytes) = (Array(text.utf8), Array(path.utf8))
        var document = JSONDocument(bytes.span, meter: WorkMeter())
        let nodes = try document.select(
            JSONPath(parsing: pathBytes.span, featureVersion: featureVersion))
        return String(decoding: try document.array(of: nodes), as: UTF8.self)
    }

    @Test(
        "a path selects its values in order",
        arguments: [
            ("l[-1]", "[3]"), (#"['x y']["p"]"#, "[2]"), ("$.l[2,0,2,9]", "[2,0,2]"),
            ("$.l[1:-1]", "[1,2]"), ("$.l[::-2]", "[3,1]"), ("$.l[::0]", "[]"),
            ("$..p", "[1,2.0,2]"), ("$.o.[*].p", "[1,2.0]"), ("$.l[?(@>0 && @<=2)]", "[1,2]"),
            ("$.o[?@.p == $['x y'].p].p", "[2.0]"), ("$.o[?(@.s != null)].p", "[1,2.0]"),
            ("$.o[?(!@.p || @.s < 'b')].s", #"["a",null]"#),
        ])
    func selects(path: String, expected: String) throws {
        try expect(select(path), equals: expected)
    }

    @Test(
        "!= holds for a missing value from feature version 16 on",
        arguments: [
            ("$.o[?(@.p != 1)].s", #"["b\"}",null]"#, #"["b\"}"]"#),
            ("$.o[?(1 != @.p)].s", #"["b\"}",null]"#, #"["b\"}"]"#),
            ("$.l[?(@.q != $.q)]", "[0,1,2,3]", "[]"),
            ("$.o[?(@.p && @.p != 1)].p", "[2.0]", "[2.0]"),
            ("$.l[?(@.q == 1 || @.q <= 1 || @.q > 1)]", "[]", "[]"),
        ])
    func missing(path: String, expected: String, former: String) throws {
        try expect(select(path), equals: expected)
        try expect(select(path, featureVersion: FeatureVersion.json), equals: former)
    }

    @Test(
        "sharing the work on repeated values keeps the selection and its order",
        arguments: [
            "$..*..*..*..[1]", "$[0,0,1,0][0,0,0,1][0,0,0,0][0,0,0,0][0,1,0][::-1][1]",
            "$..*..*..*..*.none", "$..*..[?@..[?@..[?@ == 3]]][1]",
        ])
    func repeats(path: String) throws {
        let text = "[[[[[[[[[[[[[[1],2],3],4],5],6],7],8],9],10],11],12],13],14]"
        try expect(
            select(path, in: text),
            equals: select(path, in: text, featureVersion: FeatureVersion.json))
    }

    @Test(
        "a path is refused with the reason",
        arguments: [
            ("", "invalid path at offset 0"), ("$.a[", "invalid path at offset 4"),
            ("$[?length(@)>1]", "functions"), ("$.a + 1", "operators"),
            ("$[?" + String(repeating: "!", count: 40) + "@]", "32 levels"),
            (String(repeating: ".a", count: 40_000), "64 KiB"),
        ])
    func refuses(path: String, reason: String) {
        let error = #expect(throws: JSONError.self) { try select(path) }
        expect(error?.message.contains(reason), equals: true)
    }

    @Test("a path that multiplies its matches is stopped") func multiplies() {
        let text = "[\"\(String(repeating: "x", count: 1 << 20))\"]"
        let path = "$[" + repeatElement("0", count: 1000).joined(separator: ",") + "]"
        #expect(throws: JSONError.tooMuchWork) { try select(path, in: text) }
    }

    @Test("mutated texts and paths are refused, or lead to canonical results", arguments: 0..<4)
    func mutations(seed: Int) throws {
        var generator = SeededGenerator(seed: UInt64(seed))
        func mutate(_ text: String) -> [UInt8] {
            var bytes = Array(text.utf8)
            let place = generator.below(bytes.count)
            switch generator.below(4) {
            case 0: bytes[place] = UInt8(generator.below(256))
            case 1: bytes.insert(bytes[generator.below(bytes.count)], at: place)
            case 2: bytes.remove(at: place)
            default: break
            }
            return bytes
        }
        let paths = ["$..*", "$.l[3,0,1:3]", "$..[?(@.p >= 1 || !@.s)]", "$.o[*].new", "$..s"]
        var changedCount = 0
        for _ in 0..<1000 {
            let (text, pathText) = (
                mutate(Self.sample), mutate(paths[generator.below(paths.count)])
            )
            guard let value = try? JSONValue(parsing: text.span),
                let path = try? JSONPath(
                    parsing: pathText.span, featureVersion: FeatureVersion.newest),
                !path.isRoot
            else { continue }
            let bytes = value.text
            var document = JSONDocument(bytes.span, meter: WorkMeter())
            let (nodes, targets) = (try document.select(path), try document.targets(of: path))
            for var splices in [
                try document.remove(nodes).0, try document.clear(nodes).0,
                try document.set(value, at: targets), try document.merge(value, at: targets),
            ] {
                let byteCount = try splices.resolve(byteCount: bytes.count, meter: &document.meter)
                let result = splices.apply(to: bytes.span)
                let isCanonical = JSONScanner.isCanonical(result.span)
                expect(isCanonical && result.count == byteCount)
                if result != bytes { changedCount += 1 }
            }
        }
        expect(changedCount, above: 200)
    }
}
