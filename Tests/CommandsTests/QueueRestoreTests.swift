import Expectations
import Keyspace
import Primitives
import Testing

@Suite("BACKUP.WRITE MODE") struct QueueRestoreTests {
    private static func runner(after commands: String...) -> CommandRunner {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.queueRestore
        for command in commands {
            expect(runner.run(command).first, differsFrom: "-", "\(command)")
        }
        return runner
    }

    private static func pieces(of runner: inout CommandRunner) throws -> [SnapshotPieces.Piece] {
        runner.keyspace.beginSnapshot()
        while !runner.keyspace.continueSnapshot(byteBudget: 1 << 20) {}
        let records = runner.keyspace.takeSnapshotOutput()
        var pieces = SnapshotPieces()
        return try pieces.take(records, in: records.indices).filter { $0.key == Array("q".utf8) }
    }

    /// Returns the word of the last reply.
    private static func restore(
        _ pieces: [SnapshotPieces.Piece], _ mode: String, into runner: inout CommandRunner
    ) throws -> String {
        var (offset, reply) = (0, "")
        for piece in pieces where reply.isEmpty || reply == "+OK\r\n" {
            reply = runner.run(
                words: try CommandRunner.words("BACKUP.WRITE sharded q \(offset)") + [piece.records]
                    + CommandRunner.words("\(piece.isLast ? "LAST" : "") NX 7 MODE \(mode) -9"))
            offset += piece.records.count
        }
        return String(try require(reply.split(separator: "\r\n").last))
    }

    private static func jobs(in reply: String) -> [String] {
        reply.split(separator: "\r\n").filter { $0.hasPrefix("job") }.map(String.init)
    }

    @Test("is unknown to an earlier feature version") func featureVersion() throws {
        var source = Self.runner(after: "RPUSH q job1")
        var target = Self.runner()
        target.featureVersion = FeatureVersion.conditionalRestore
        expect(
            try Self.restore(Self.pieces(of: &source), "KEEP", into: &target),
            equals: "-ERR syntax error")
    }

    @Test(
        "merges a list once, at the end where consumers pop",
        arguments: [("LEFT", "job1 job2 job3"), ("RIGHT", "job3 job1 job2")])
    func list(mode: String, expected: String) throws {
        var source = Self.runner(after: "RPUSH q job1 job2")
        let old = try Self.pieces(of: &source)
        var target = Self.runner(after: "RPUSH q job3")
        expect(try Self.restore(old, "KEEP", into: &target), equals: "EXISTS")
        expect(try Self.restore(old, mode, into: &target), equals: "MERGED")
        expect(Self.jobs(in: target.run("LPOP q 9")).joined(separator: " "), equals: expected)
        for again in [mode, "KEEP"] {
            expect(try Self.restore(old, again, into: &target), equals: "SKIPPED")
        }
        expect(target.keyspace.shownKeyCount + target.keyspace.expiringKeyCount, equals: 0)
    }

    @Test("does not merge a queue that was never lost") func overlap() throws {
        var list = Self.runner(after: "LPUSH q job1 job2 job3")
        var stream = Self.runner(after: "XADD q * f job1", "XADD q * f job2")
        let (oldList, oldStream) = (try Self.pieces(of: &list), try Self.pieces(of: &stream))
        for command in ["RPOP q", "LPUSH q job4"] { _ = list.run(command) }
        for command in ["XTRIM q MAXLEN 1", "XADD q * f job3"] { _ = stream.run(command) }
        expect(try Self.restore(oldList, "RIGHT", into: &list), equals: "OVERLAP")
        expect(try Self.restore(oldStream, "LEFT", into: &stream), equals: "OVERLAP")
    }

    @Test("leaves a stream alone whose consumers read with NOACK") func noAcknowledgements() throws
    {
        var source = Self.runner(after: "XADD q 1 f job1", "XGROUP CREATE q g 0")
        var target = Self.runner(
            after: "XADD q 2 f job2", "XGROUP CREATE q g 0",
            "XREADGROUP GROUP g c NOACK STREAMS q >")
        let before = target.keyspace.stateHash()
        expect(
            try Self.restore(Self.pieces(of: &source), "LEFT", into: &target), equals: "CONFLICT")
        expect(target.keyspace.stateHash(), equals: before)
    }

    /// Random traffic of producers and two groups. It records which jobs each group has got.
    private struct Traffic {
        var generator: SeededGenerator
        var added: [String] = []
        var delivered: [String: [String]] = [:]

        mutating func run(on runner: inout CommandRunner) {
            for group in ["a", "b"] {
                let options = ["", "", " FAIR t", " PERKEY t 1000"][Int(generator.next() % 4)]
                _ = runner.run("XGROUP CREATE q \(group) 0 MKSTREAM")
                guard generator.next() % 2 == 0 else { continue }
                _ = runner.run("STREAM.SET q GROUP \(group) ACKWAIT 0\(options)")
            }
            for _ in 0..<generator.next() % 150 {
                let choice = generator.next() % 10
                if choice < 6 {
                    added.append("job\(added.count)")
                    let delay = choice == 0 ? "DELAY \(1 + generator.next() % 200)" : ""
                    _ = runner.run("XADD q \(delay) * t \(choice % 3) f job\(added.count - 1)")
                } else if choice < 8 {
                    read(choice == 6 ? "a" : "b", count: 1 + Int(generator.next() % 3), &runner)
                } else {
                    runner.pass(Int64(generator.next() % 8))
                }
            }
        }

        mutating func read(_ group: String, count: Int, _ runner: inout CommandRunner) {
            let consumer = "c\(generator.next() % 3)"
            let reply = runner.run(
                "XREADGROUP GROUP \(group) \(consumer) COUNT \(count) STREAMS q >")
            delivered[group, default: []] += QueueRestoreTests.jobs(in: reply)
        }
    }

    @Test("gives each group every old and new entry exactly once", arguments: 1...UInt64(150))
    func streams(seed: UInt64) throws {
        var traffic = Traffic(generator: SeededGenerator(seed: seed))
        var source = Self.runner()
        var target = Self.runner()
        traffic.run(on: &source)
        target.now = source.now + 1
        traffic.run(on: &target)
        let result = try Self.restore(Self.pieces(of: &source), "LEFT", into: &target)
        expect(["MERGED", "QUEUED", "UNCHANGED"].contains(result), equals: true, "\(result)")

        // A replica that loads a snapshot must get the same stream.
        var copy = Self.runner()
        copy.now = target.now
        let merged = try Self.pieces(of: &target)
        expect(try Self.restore(merged, "KEEP", into: &copy), equals: "+OK")
        expect(copy.run("XINFO STREAM q FULL"), equals: target.run("XINFO STREAM q FULL"))

        target.pass(1000)
        for group in ["a", "b"] {
            traffic.read(group, count: 1000, &target)
            expect(traffic.delivered[group]?.sorted(), equals: traffic.added.sorted(), "\(group)")
            let pending = target.run("XPENDING q \(group)").split(separator: "\r\n")[1]
            expect(String(pending), equals: ":\(traffic.added.count)")
        }
    }
}
