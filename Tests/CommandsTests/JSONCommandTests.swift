import Commands
import Expectations
import Keyspace
import Primitives
import Testing

@Suite("JSON commands") struct JSONCommandTests {
    private func makeRunner() -> SuspendingRunner {
        var runner = SuspendingRunner()
        runner.context.featureVersion = FeatureVersion.json
        return runner
    }

    private func array(of count: Int) -> [UInt8] {
        Array("[\(repeatElement("1", count: count).joined(separator: ","))]".utf8)
    }

    @Test("DUMP writes RedisJSON's encoding, which RESTORE refuses below the feature version")
    func dump() {
        var runner = makeRunner()
        runner.run("JSON.SET k $ [1]")
        let payload = runner.dump("k")
        let value: [UInt8] = [7, 0x81, 0x45, 0xE2, 0x52, 0x38, 0xDF, 0x91, 0x2C, 3, 5, 3]
        expect(payload.dropLast(10), equals: value + Array("[1]".utf8) + [0])
        let replies = [runner.run("RESTORE c 0", [payload]).text, runner.run("JSON.GET c").text]
        expect(replies, equals: ["+OK\r\n", "$3\r\n[1]\r\n"])
        runner.context.featureVersion -= 1
        let refusal = runner.run("RESTORE d 0", [payload]).text
        expect(refusal.contains("module"))
    }

    @Test("a write with many matches is weighed, and refused past the size limit") func growth() {
        var runner = makeRunner()
        runner.run("JSON.SET k $", [array(of: 1000)])
        let long = Array("\"\(String(repeating: "x", count: 600_000))\"".utf8)
        let refusal = runner.run("JSON.SET k $[*]", [long]).text
        expect(refusal, equals: "-ERR the document would exceed 512 MiB\r\n")
        let made = runner.run("JSON.SET k $[*] 1234567890").madeByteCount
        let weight = runner.weight
        expect(8900...9000 ~= made && made..<2 * made ~= weight)
    }

    @Test("long work is suspended, but reading a whole document is not") func suspension() {
        var runner = makeRunner()
        runner.run("JSON.SET k $", [array(of: 5000)])
        for (line, suspends) in [
            ("JSON.GET k", false), ("JSON.GET k $", false), ("JSON.GET k $[0]", false),
            ("JSON.ARRAPPEND k $ 1", false), ("JSON.GET k $[*]", true), ("JSON.SET k $[*] 2", true),
            ("JSON.RESP k", true),
        ] {
            runner.run(line, inlineWork: 20_000)
            let wasSuspended = runner.wasSuspended
            expect(wasSuspended, equals: suspends, "\(line)")
        }
    }

    @Test("a path that is past a limit is refused after little work") func cheapRefusals() {
        var runner = makeRunner()
        runner.context.featureVersion = FeatureVersion.pathFilters
        func repeated(_ text: String, _ count: Int) -> String {
            String(repeating: text, count: count)
        }
        runner.run("JSON.SET k $ " + repeated("[", 127) + repeated("]", 127))
        let long = repeated(" $" + repeated(".a", 10_000), 10)
        for (line, reason) in [
            ("JSON.GET k $" + repeated("..*", 10), "visits more"),
            ("JSON.DEL k $" + repeated("[0,0]", 40), "visits more"),
            ("JSON.GET k" + long + " $" + repeated(".a", 40_000), "64 KiB"),
            ("JSON.GET k" + long + " $[?" + repeated("(", 40), "32 levels"),
            ("JSON.MSET k $ x k $" + repeated(".a", 40_000) + " 1", "64 KiB"),
        ] {
            let outcome = runner.run(line)
            expect(outcome.text.contains(reason), "\(outcome.text)")
            expect(outcome.commonWork, atMost: 8 << 20)
        }
        let nested = runner.run("JSON.ARRLEN k $[?@" + repeated("..[?@", 6) + repeated("]", 7))
        expect(nested.text, equals: "*1\r\n:1\r\n")
        expect(nested.commonWork, atMost: 32 << 20)
    }

    /// The parser would stop at the first element.
    @Test(
        "a large value's nesting is checked before it is parsed",
        arguments: [
            ("SET k $", 128), ("SET k $.a", 127), ("SET k $..b", 126), ("MERGE k $.o.c", 126),
            ("MSET k $.a", 127), ("ARRAPPEND k $.a", 126), ("ARRINSERT k $..a 0", 126),
            ("ARRINDEX k $.a", 128), ("MSET k $..b", 126),
        ])
    func largeValue(command: String, depth: Int) {
        func reply(first: String, depth: Int, featureVersion: UInt16 = FeatureVersion.pathFilters)
            -> String
        {
            var runner = makeRunner()
            runner.context.featureVersion = featureVersion
            runner.run(#"JSON.SET k $ '{"a":[],"o":{"b":0}}'"#)
            return runner.run("JSON.\(command)", [padded(first: first, depth: depth)]).text
        }
        expect(reply(first: "x", depth: depth).contains("128 levels"))
        expect(
            reply(first: "x", depth: depth, featureVersion: FeatureVersion.json).contains(
                "expected a value"))
        expect(!reply(first: "0", depth: depth - 1).hasPrefix("-"))
    }

    @Test(
        "a large value is too deep only where it would be written",
        arguments: [
            ("SET k $.x.y", [], "$-1\r\n"), ("SET k $.a.a", ["NX"], "$-1\r\n"),
            ("SET k $..a", [], "+OK\r\n"), ("ARRAPPEND k $.a", [], "*1\r\n$-1\r\n"),
        ] as [(String, [String], String)])
    func unusedTarget(command: String, options: [String], expected: String) {
        var runner = makeRunner()
        runner.context.featureVersion = FeatureVersion.pathFilters
        runner.run(#"JSON.SET k $ '{"a":{"a":0}}'"#)
        let words = [padded(first: "0", depth: 126)] + options.map { Array($0.utf8) }
        let reply = runner.run("JSON.\(command)", words).text
        expect(reply, equals: expected)
    }

    @Test("an oversized merge is refused before it is built") func largeMerge() {
        var runner = makeRunner()
        runner.context.featureVersion = FeatureVersion.pathFilters
        runner.run("JSON.SET k $", [array(of: 1000)])
        let patch = Array("{\"a\":\"\(String(repeating: "x", count: 600_000))\"}".utf8)
        let outcome = runner.run("JSON.MERGE k $[*]", [patch])
        expect(outcome.text.contains("512 MiB"))
        expect(outcome.commonWork, atMost: 8 << 20)
    }

    /// A large array whose second element has this depth.
    private func padded(first: String, depth: Int) -> [UInt8] {
        let deep = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
        return Array("[\(first),\(String(repeating: " ", count: 256 << 10))\(deep)]".utf8)
    }

    @Test("no write nests a document more than 128 levels deep") func depth() {
        var runner = makeRunner()
        let deep = String(repeating: "[", count: 127) + String(repeating: "]", count: 127)
        runner.run(#"JSON.SET k $ '{"a":[0],"o":{}}'"#)
        for command in ["SET k $.a[0]", "SET k $.o.b", "MERGE k $.a[0]", "ARRAPPEND k $.a"] {
            let reply = runner.run("JSON.\(command) \(deep)").text
            expect(reply.contains("128 levels"), "\(command)")
        }
        let reply = runner.run("JSON.SET k $.a \(deep)").text
        expect(reply, equals: "+OK\r\n")
    }
}
