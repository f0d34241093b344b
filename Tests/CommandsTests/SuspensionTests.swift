import Commands
import Foundation
import Keyspace
import Primitives
import Testing

@Suite("Suspended commands") struct SuspensionTests {
    /// Runs the lines on a replica that never suspends, and on one with random inline limits.
    ///
    /// - Returns: How many were suspended.
    private func compare(_ lines: [String], seed: UInt64) -> Int {
        var plain = SuspendingRunner()
        var drawn = SuspendingRunner()
        var generator = SeededGenerator(seed: seed)
        var count = 0
        for line in lines {
            plain.context.now += 1
            plain.context.present += 1
            plain.context.isInScript = generator.below(2) == 0
            drawn.context = plain.context
            let inlineWork = seed == 0 ? 0 : generator.below(1 << generator.below(14))
            let (expected, outcome) = (plain.run(line), drawn.run(line, inlineWork: inlineWork))
            let (expectedState, state) = (plain.keyspace.stateHash(), drawn.keyspace.stateHash())
            #expect(outcome == expected && state == expectedState, "\(line), limit \(inlineWork)")
            if drawn.wasSuspended { count += 1 }
        }
        return count
    }

    @Test(
        "the command scripts have the same results at any inline limit",
        arguments: 0...3 as ClosedRange<UInt64>)
    func scripts(seed: UInt64) throws {
        let directory = URL(filePath: #filePath).deletingLastPathComponent().appending(
            path: "../CommandScripts")
        var count = 0
        for name in try FileManager.default.subpathsOfDirectory(atPath: directory.path()).sorted()
        where name.hasSuffix(".txt") {
            let lines = try String(contentsOf: directory.appending(path: name), encoding: .utf8)
                .split(separator: "\n").map { String($0.trimmingPrefix("~ ")) }
                .filter { $0.first?.isLetter == true && !$0.hasPrefix("MEMORY") }
            count += compare(lines, seed: seed)
        }
        #expect(count > 500)
    }

    @Test("so have random commands", arguments: 0...3 as ClosedRange<UInt64>)
    func random(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        for shapes in [RandomCommandTests.shapes, RandomCommandTests.streamShapes] {
            let lines = (0..<2000).map { _ in RandomCommandTests.line(&generator, of: shapes) }
            let count = compare(lines, seed: seed)
            #expect(count > 20)
        }
    }

    private static let inlineWork = 12_000

    /// Values of 2,000 elements, and values of a few long elements.
    private func filled() -> SuspendingRunner {
        var runner = SuspendingRunner()
        runner.run("RPUSH l", numberedWords(2000) { "\($0)" })
        runner.run("SADD s", numberedWords(2000) { "m\($0)" })
        runner.run("ZADD z", numberedWords(2000) { "\($0) m\($0)" })
        runner.run("HSET h", numberedWords(2000) { "f\($0) v" })
        runner.run("GEOADD g", numberedWords(200) { "1.\($0) 1 m\($0)" })
        runner.run("MSET", numberedWords(200) { "k\($0) v" })
        for number in 1...2000 { runner.run("XADD x \(number) f v") }
        for line in [
            "XGROUP CREATE x new 0", "XGROUP CREATE x old 0", "XREADGROUP GROUP old c STREAMS x >",
            "SETRANGE b 300000 x", "SADD one m1", "PFADD p a",
        ] {
            runner.run(line)
        }
        let long = [UInt8](repeating: 120, count: 20_000)
        for line in ["RPUSH longl a", "SADD longs a", "HSET longh f", "XADD longx 1 f"] {
            runner.run(line, [long])
        }
        return runner
    }

    @Test("large work is suspended") func large() {
        var runner = filled()
        let lines = """
            LRANGE l 0 -1; LPOS l none; LREM l 1 none; LINSERT l BEFORE none x; SORT l; SORT l STORE d; SMEMBERS s; \
            SRANDMEMBER one -1000; SUNION s one; SDIFF s one; SINTERSTORE d s s; SINTERCARD 2 s s; ZRANGE z 0 -1; \
            ZRANGEBYSCORE z 0 1000; ZRANGESTORE d z 0 99; ZUNIONSTORE d 1 z; ZRANDMEMBER z 500; HGETALL h; HKEYS h; HVALS h; \
            HRANDFIELD h -1000; HSCAN longh 0; GEORADIUS g 1 1 500 km; KEYS none*; SCAN 0 COUNT 1000; BITCOUNT b; BITPOS b 1; \
            BITOP OR d b; DIGEST b; LCS b k1 LEN; MGET b b; PFMERGE p p; COPY h d REPLACE; DUMP l; DUMP b; \
            MEMORY USAGE h SAMPLES 0; LRANGE longl 0 -1; SMEMBERS longs; HGETALL longh; HMGET longh f; XRANGE longx - +; \
            XRANGE x - +; XREVRANGE x + -; XREAD STREAMS x 0; XPENDING x old - + 1000; XPENDING x old IDLE 9999 - + 1; \
            XINFO STREAM x FULL COUNT 0; XREADGROUP GROUP old c STREAMS x 0; XREADGROUP GROUP old d CLAIM 0 STREAMS x >; \
            XREADGROUP GROUP new c NOACK STREAMS x >; XAUTOCLAIM x old e 0 0 COUNT 500; XTRIM x MAXLEN 1999 ACKED; \
            XADD x DELREF MAXLEN 1500 * f v; LPOP l 500; LMPOP 1 l LEFT COUNT 500; ZPOPMIN z 500; SPOP s 500; SPOP s 5000; \
            LPOP longl 2; SSCAN longs 0
            """
        for line in lines.components(separatedBy: "; ") {
            expect(line, suspends: true, on: &runner)
        }
        runner.context.isInScript = true
        for line in ["LTRIM l 0 1", "XTRIM x MAXLEN 1000", "XADD x MAXLEN 1 * f v"] {
            expect(line, suspends: true, on: &runner)
        }
    }

    @Test("small work on large values is not") func small() {
        var runner = filled()
        runner.checksState = false
        let lines = """
            LRANGE l 900 909; LPOS l 5; LREM l 1 0; LREM l -1 1999; LINSERT l BEFORE 3 x; SORT l BY none LIMIT 5 5; LPOP l 10; \
            SRANDMEMBER s 5; SINTER s one; SDIFF one s; SPOP s 5; ZRANGEBYSCORE z -inf +inf LIMIT 900 10; ZCOUNT z 0 2000; \
            ZPOPMIN z 5; HRANDFIELD h 5; HSCAN h 0; SSCAN s 0; SCAN 0; GET b; BITCOUNT b 0 9; BITPOS b 0; SETBIT b 1 1; \
            RENAME h h2; XRANGE x - + COUNT 10; XREAD STREAMS x 1995; XPENDING x old; XPENDING x old - + 10; \
            XINFO STREAM x FULL; XTRIM x MAXLEN 0 ACKED; XREADGROUP GROUP new c COUNT 10 STREAMS x >; \
            XREADGROUP GROUP old c CLAIM 9999 STREAMS x >; XREADGROUP GROUP old c STREAMS x 1995; \
            XAUTOCLAIM x old e 0 0 COUNT 5; XADD x DELREF MAXLEN 2000 * f v; XTRIM x MAXLEN 1; LTRIM l 0 1; DEL z
            """
        for line in lines.components(separatedBy: "; ") {
            expect(line, suspends: false, on: &runner)
        }
    }

    private func expect(_ line: String, suspends: Bool, on runner: inout SuspendingRunner) {
        let reply = runner.run(line, inlineWork: Self.inlineWork).text
        let wasSuspended = runner.wasSuspended
        #expect(wasSuspended == suspends && !reply.hasPrefix("-"), "\(line): \(reply.prefix(60))")
    }
}
