import Expectations
import Primitives
import Testing

@testable import JSON

@Suite("Early refusal of JSON and paths") struct EarlyRefusalTests {
    private static func array(_ element: String, _ count: Int) -> String {
        "[" + String(repeating: element + ",", count: count - 1) + element + "]"
    }

    private static func nested(_ depth: Int, _ core: String = "") -> String {
        String(repeating: "[", count: depth) + core + String(repeating: "]", count: depth)
    }

    private func outcome(of body: () throws -> Int) -> String {
        do { return "\(try body())" } catch { return (error as? JSONError)?.message ?? "\(error)" }
    }

    /// The selection is paused unless it ends after little work.
    private func select(
        _ path: String, in text: String, featureVersion: UInt16 = FeatureVersion.newest
    )
        -> String
    {
        let (bytes, pathBytes) = (Array(text.utf8), Array(path.utf8))
        return outcome {
            var document = JSONDocument(bytes.span, meter: WorkMeter(pauseLimit: 32 << 20))
            return try document.select(
                JSONPath(parsing: pathBytes.span, featureVersion: featureVersion)
            ).count
        }
    }

    @Test("only a large selection makes a forecast read the text", arguments: [false, true])
    func deferredForecast(isLarge: Bool) throws {
        let bytes = Array(Self.array(Self.array("0", 40_000), 2).utf8)
        let path = Array((isLarge ? "$[*][*]" : "$[*][0]").utf8)
        var document = JSONDocument(bytes.span, meter: WorkMeter())
        _ = try document.select(JSONPath(parsing: path.span, featureVersion: FeatureVersion.newest))
        let isDone = if case .done = document.forecast { true } else { false }
        expect(isDone, equals: isLarge)
    }

    @Test("skimming finds the scanner's depth, or its error") func nesting() {
        var random = RandomText(generator: SeededGenerator(seed: 1))
        for _ in 0..<500 {
            let text = Array(Self.nested(random.generator.below(128), random.value(depth: 3)).utf8)
            expect(
                outcome { try JSONNesting(of: text.span).depth },
                equals: outcome { try JSONScanner.scan(text.span).depth })
        }
    }

    @Test("the early check of a path refuses what the parser refuses") func pathDepth() {
        var random = RandomText(generator: SeededGenerator(seed: 2))
        for _ in 0..<1000 {
            var filter = random.choice(of: [
                "@", "@.a?!=1", "@[0]", #"@['\'((']"#, "@=~'(a)'", "@=~ '(a{200}){200}'",
            ])
            for _ in 0..<25 + random.generator.below(12) {
                filter = random.choice(of: [
                    "(\(filter))", "! \(filter)", "@[?!@,?\(filter)]", "(!@.?&&\(filter))",
                    "!(@)||\(filter)",
                    "@[?@][ ?\(filter)]",
                ])
            }
            let text = Array("$.?[?\(filter)]".utf8)
            let isValid =
                (try? JSONPath(parsing: text.span, featureVersion: FeatureVersion.newest)) != nil
            let passes = (try? JSONPath.precheck(text.span)) != nil
            expect(passes, equals: isValid, "\(filter)")
        }
    }

    @Test("a path that must pass a limit is refused without the work") func certain() {
        let cases: [(String, String, JSONError)] = [
            ("$[?@>0]", Self.array("0", JSONLimits.nodeCount + 1), .tooManyNodes),
            ("$[*][*]", Self.array(Self.array("0", 3000), 3000), .tooManyNodes),
            ("$..*..*..*", Self.array(Self.nested(100), 5000), .tooManyNodes),
            ("$[*]" + Self.array("1", 30_000), Self.array("[0]", 1000), .tooMuchWork),
            ("$" + Self.array("?@>1", 5000), Self.array("0", 1000), .tooMuchWork),
        ]
        for (path, text, error) in cases {
            expect(select(path, in: text), equals: error.message)
            expect(
                select(path, in: text, featureVersion: FeatureVersion.json),
                equals: JSONError.paused.message)
        }
    }

    @Test(
        "the count of wildcard matches is exact", arguments: ["", ".*", "..*", "[*,*]..*"],
        ["", ".."])
    func wildcards(prefix: String, descent: String) throws {
        var random = RandomText(generator: SeededGenerator(seed: 3))
        for _ in 0..<10 {
            let text = Array("[[[0],[],{}],\(random.array(depth: 2))]".utf8)
            let path = Array("$\(prefix)\(descent)[*]".utf8)
            var segments = try JSONPath(parsing: path.span, featureVersion: FeatureVersion.json)
                .segments
            var document = JSONDocument(text.span, meter: WorkMeter())
            let most = JSONLimits.nodeCount / (try document.select(segments, from: .root).count)
            for count in [most, most + 1] {
                segments[segments.count - 1].wildcardCount = count
                let passes =
                    (try? WildcardForecast.check(segments[...], from: [.root], in: text.span))
                    != nil
                expect(passes, equals: count == most)
            }
        }
    }
}
