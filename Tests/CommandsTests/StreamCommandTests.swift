import Expectations
import Keyspace
import Primitives
import RESP
import Testing

@testable import Commands

@Suite("Stream commands") struct StreamCommandTests {
    // MARK: Waiting

    /// Runs a command that may wait; returns its reply, and how it waits.
    private func run(
        _ line: String, on runner: inout CommandRunner
    ) throws -> (reply: String, wait: CommandReport.Wait?) {
        let bytes = try InlineCommand.request(from: [UInt8](line.utf8).span)
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        let request = Request(bytes: bytes.span, frame: frame)
        var context = ExecutionContext(now: runner.now)
        context.mayWait = true
        var reply = ReplyWriter()
        let name = String(decoding: request.copy(0), as: UTF8.self).lowercased()
        switch try CommandTable.standard.row(name).body {
        case .read(let body): try body(runner.keyspace, request, &context, &reply)
        case .write(let body, let peek, _, _):
            var peeked = ReplyWriter()
            var peekContext = context
            let isFinal = try peek?(runner.keyspace, request, &peekContext, &peeked) ?? false
            try body(&runner.keyspace, request, &context, &reply)
            expect(!isFinal || context.report.wait == nil, "a peek can't wait")
        case .session, .script, .message: Issue.record("\(line) is the node's")
        }
        return (String(decoding: reply.bytes, as: UTF8.self), context.report.wait)
    }

    @Test("a reader waits with the ID that $ stood for, and is served once there is more")
    func xread() throws {
        var runner = CommandRunner()
        _ = runner.run("XADD {s}a 5 a 1")
        let waiting = try run("XREAD BLOCK 70 STREAMS {s}a {s}b {s}a $ $ 7-1", on: &runner)
        expect(waiting.reply.isEmpty)
        expect(waiting.wait?.milliseconds, equals: 70)
        let again = try require(waiting.wait?.request)
        var frame = RequestFrame()
        _ = try RequestParser().parse(again.span, into: &frame)
        let request = Request(bytes: again.span, frame: frame)
        let words = (0..<request.count).map { String(decoding: request.copy($0), as: UTF8.self) }
        expect(
            words.joined(separator: " "),
            equals: "XREAD BLOCK 70 STREAMS {s}a {s}b {s}a 5-0 0-0 7-1")
        _ = runner.run("XADD {s}b 1 a 1")
        let served = try run(words.joined(separator: " "), on: &runner)
        expectNil(served.wait)
        expect(
            served.reply.replacing("\r\n", with: " "),
            equals: "*1 *2 $4 {s}b *1 *2 $3 1-0 *2 $1 a $1 1 ")
    }

    @Test(
        "a consumer gets no more at once than a reply can hold, and the rest with its next requests"
    )
    func longReply() async {
        // It takes a gigabyte, which the tests beside this one may have no use for.
        await #expect(processExitsWith: .success) {
            var runner = CommandRunner()
            let value = [UInt8](repeating: UInt8(ascii: "v"), count: 60 << 20)
            for id in 1...6 {
                let words = ["XADD", "s", "\(id)", "f"].map { [UInt8]($0.utf8) }
                _ = runner.run(words: words + [value])
            }
            _ = runner.run("XGROUP CREATE s g 0")
            let counts = (0..<3).map { _ in
                runner.run("XREADGROUP GROUP g c STREAMS s >").utf8.count >> 20
            }
            precondition(counts == [300, 60, 0], "\(counts)")
            let pending = runner.run("XPENDING s g")
            precondition(pending.hasPrefix("*4\r\n:6\r\n"), pending)
        }
    }

    @Test(
        "what there is nothing for waits as it is, unless it may not or doesn't want to",
        arguments: [
            ("XREAD BLOCK 0 STREAMS s 9", 0), ("XREAD BLOCK 9 STREAMS s +", 9),
            ("XREAD STREAMS s 9", nil), ("XREADGROUP GROUP g c BLOCK 5 STREAMS s >", 5),
            ("XREADGROUP GROUP g c BLOCK 5 CLAIM 9999 STREAMS s >", 5),
            ("XREADGROUP GROUP g c STREAMS s >", nil),
        ] as [(String, Int64?)])
    func waits(line: String, milliseconds: Int64?) throws {
        var runner = CommandRunner()
        _ = runner.run("XGROUP CREATE s g 0 MKSTREAM")
        expect(runner.run(line), equals: "*-1\r\n")
        let found = try run(line, on: &runner)
        expect(found.wait?.milliseconds, equals: milliseconds)
        expectNil(found.wait?.request)
        expect(found.reply, equals: (milliseconds == nil ? "*-1\r\n" : ""))
    }

    @Test("no new entry gets in front of one that is due and not in the stream yet")
    func dueEntries() {
        var runner = CommandRunner()
        func id(_ milliseconds: Int64, _ sequence: Int) -> String {
            "$15\r\n\(1_700_000_000_000 + milliseconds)-\(sequence)\r\n"
        }
        expect(runner.run("XADD s DELAY 10 * a 1"), equals: id(10, 0))
        expect(runner.run("XADD s DELAY 30 * a 1"), equals: id(30, 1))
        runner.now += 50
        expect(runner.run("XADD s * a 1"), equals: id(9, 0))
        expect(runner.run("XADD s * a 1"), equals: id(9, 1))
        expect(runner.run("XLEN s"), equals: ":2\r\n")
        runner.keyspace.expireStep(now: runner.now, limit: 1)
        expect(runner.run("XADD s * a 1"), equals: id(29, 0))
        runner.keyspace.expireStep(now: runner.now, limit: 1)
        expect(runner.run("XADD s * a 1"), equals: id(50, 0))
        expect(runner.run("XLEN s"), equals: ":6\r\n")
    }

    @Test("a consumer's history never waits") func history() throws {
        var runner = CommandRunner()
        _ = runner.run("XGROUP CREATE s g 0 MKSTREAM")
        let found = try run("XREADGROUP GROUP g c BLOCK 5 STREAMS s 0", on: &runner)
        expectNil(found.wait)
        expect(found.reply, equals: "*1\r\n*2\r\n$1\r\ns\r\n*0\r\n")
    }

    @Test("a consumer that asks again and again costs an entry of the log each second at most")
    func polling() {
        var runner = CommandRunner()
        _ = runner.run("XGROUP CREATE s g 0 MKSTREAM")
        for _ in 0..<100 {
            runner.now += 50
            expect(runner.run("XREADGROUP GROUP g c STREAMS s >"), equals: "*-1\r\n")
        }
        // The first makes the consumer; then one in 20 notes that it was seen.
        expect(runner.peekedCount, equals: 95)
    }

    // MARK: Keys

    @Test("the rows say that the keys are where the commands take them from")
    func keys() throws {
        for (name, command) in [
            ("xread", StreamReadOptions.Command.xread),
            ("xreadgroup", .xreadgroup),
        ] {
            let row = try CommandTable.standard.row(name).keys.positions
            expect(row.first, equals: command.keys.first)
            expect(row.token, equals: command.keys.token)
        }
    }

    @Test("a consumer's name that looks like the word before the keys can't lead to others")
    func misleadingName() {
        var runner = CommandRunner()
        _ = runner.run("XGROUP CREATE s g 0 MKSTREAM")
        expect(
            runner.run("XREADGROUP NOACK GROUP g streams STREAMS s >"),
            equals: "-ERR syntax error\r\n")
        expect(runner.run("XREADGROUP GROUP g streams NOACK STREAMS s >"), equals: "*-1\r\n")
    }

    // MARK: Trimming

    /// Adds entries with the IDs 1, 2, …
    private func runner(entryCount: Int) -> CommandRunner {
        var runner = CommandRunner()
        for id in 1...entryCount { _ = runner.run("XADD s \(id) a 1") }
        return runner
    }

    @Test(
        "an approximate trimming leaves what Redis leaves",
        arguments: [
            (["MAXLEN ~ 555"], [400]), (["MAXLEN ~ 0"], [1000]), (["MAXLEN ~ 901"], [0]),
            (
                ["MAXLEN = 666", "MAXLEN = 555", "MAXLEN ~ 444", "MAXLEN ~ 400"],
                [334, 111, 55, 100]
            ),
            (["MAXLEN ~ 0 LIMIT 250", "MAXLEN ~ 0 LIMIT 99"], [200, 0]),
            (["MINID ~ 350", "MINID ~ 401", "MINID ~ 2000"], [300, 100, 600]),
        ] as [([String], [Int])])
    func approximateTrimming(lines: [String], removed: [Int]) {
        var runner = runner(entryCount: 1000)
        for (line, count) in zip(lines, removed) {
            expect(runner.run("XTRIM s \(line)"), equals: ":\(count)\r\n", "\(line)")
        }
    }

    @Test("entries that a group needs stay, and the next ones go instead") func acked() {
        var runner = runner(entryCount: 5000)
        _ = runner.run("XGROUP CREATE s g 0")
        _ = runner.run("XREADGROUP GROUP g c COUNT 4000 STREAMS s >")
        for id in 1...4000 where id % 4 != 0 { _ = runner.run("XACK s g \(id)") }
        expect(runner.run("XTRIM s MAXLEN 3000 ACKED"), equals: ":2000\r\n")
        expect(runner.run("XTRIM s MAXLEN 0 ACKED"), equals: ":1000\r\n")
        expect(runner.run("XTRIM s MAXLEN 0 ACKED"), equals: ":0\r\n")
        expect(runner.run("XTRIM s MINID 4001 DELREF"), equals: ":1000\r\n")
        expect(runner.run("XPENDING s g"), equals: "*4\r\n:0\r\n$-1\r\n$-1\r\n*-1\r\n")
        expect(runner.run("XLEN s"), equals: ":1000\r\n")
    }

    @Test(
        "XSETID can't go below a deleted ID from feature version 15",
        arguments: [14, 15] as [UInt16])
    func deletedID(featureVersion: UInt16) {
        var runner = CommandRunner()
        runner.featureVersion = featureVersion
        _ = runner.run("XADD s 5-5 a 1")
        _ = runner.run("XDEL s 5-5")
        let refusal =
            "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n"
        expect(runner.run("XSETID s 5-4"), equals: (featureVersion < 15 ? "+OK\r\n" : refusal))
        expect(
            runner.run("XADD s 5-* a 1"),
            equals: (featureVersion < 15 ? "$3\r\n5-5\r\n" : "$3\r\n5-6\r\n"))
    }
}
