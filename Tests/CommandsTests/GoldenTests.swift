import Commands
import Expectations
import Foundation
import Primitives
import RESP
import Testing

/// What a feature version does, for ever: a command's reply and effect must not change within a feature version,
/// or replicas of two versions would part.
@Suite("Golden corpus") struct GoldenTests {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()

    /// Lines are `now MS`, `resp 2|3`, `flush`, `expire LIMIT`, a command, `= reply` after it, and `state HASH` after that
    /// for the state that the command left. `ONCE … : COMMAND` is a transaction of two.
    private static func replay(_ script: String) -> String {
        var runner = CommandRunner(hashSecret: 1)
        var output: [String] = []
        for line in script.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        {
            if line.hasPrefix("= ") || line.hasPrefix("state ") { continue }
            output.append(line)
            if line.isEmpty || line.hasPrefix("#") { continue }
            if line.hasPrefix("now ") {
                runner.now = Int64(line.dropFirst(4)) ?? 0
            } else if line.hasPrefix("resp ") {
                runner.version = line == "resp 3" ? .three : .two
            } else if line == "flush" {
                runner.keyspace.removeAll()
            } else if line.hasPrefix("expire ") {
                runner.keyspace.expireStep(now: runner.now, limit: Int(line.dropFirst(7)) ?? 0)
                output.append("state " + hexadecimal(runner.keyspace.stateHash(), digitCount: 16))
            } else {
                let reply = run(line, &runner).replacingOccurrences(of: "\r", with: "\\r")
                    .replacingOccurrences(of: "\n", with: "\\n")
                output.append("= " + reply)
                output.append("state " + hexadecimal(runner.keyspace.stateHash(), digitCount: 16))
            }
        }
        return output.joined(separator: "\n")
    }

    private static func run(_ line: String, _ runner: inout CommandRunner) -> String {
        let parts = line.split(separator: " : ").map(String.init)
        guard parts.count == 2, line.hasPrefix("ONCE ") else { return runner.run(line) }
        var bytes: [UInt8] = []
        bytes.append(.write, slot: SlotID(0), watchedCount: 0, queuedCount: 2)
        for (part, kind) in zip(parts, [.once(.two), .command] as [TransactionRequest.Queued]) {
            let words = part.split(separator: " ")
            let request = words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
            bytes.append(kind, [UInt8]("*\(words.count)\r\n\(request)".utf8).span)
        }
        var frame = RequestFrame()
        var reply = ReplyWriter()
        do throws(CommandError) {
            _ = try? RequestParser().parse(bytes.span, into: &frame)
            let transaction = Request(bytes: bytes.span, frame: frame)
            var context = ExecutionContext(now: runner.now)
            guard let once = try OnceCommand(of: transaction) else { return "no ONCE" }
            if try !once.answerAgain(transaction, runner.keyspace, &context, &reply) {
                reply.raw([UInt8](runner.run(parts[1]).utf8))
                once.keep(reply.buffer.span, to: transaction, in: &runner.keyspace, &context)
            }
        } catch {
            reply.error(error.text)
        }
        return String(decoding: reply.bytes, as: UTF8.self)
    }

    @Test("a level does what it always did", arguments: [1, 3]) func featureVersion(number: Int)
        throws
    {
        let file = Self.directory.appending(path: "Golden/level\(number).txt")
        let recorded = try String(contentsOf: file, encoding: .utf8)
        let replayed = Self.replay(recorded)
        if ProcessInfo.processInfo.environment["MARTLET_REWRITE"] == "1" {
            try replayed.write(to: file, atomically: true, encoding: .utf8)
        } else {
            let pairs = zip(replayed.split(separator: "\n"), recorded.split(separator: "\n"))
            for (now, then) in pairs where now != then {
                Issue.record("\(then) has become \(now)")
                return
            }
            expect(replayed, equals: recorded)
        }
    }
}
