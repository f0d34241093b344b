import Expectations
import Keyspace
import Primitives
import Testing

@Suite("BACKUP.WRITE NX") struct ConditionalRestoreTests {
    private static let large = "SETRANGE k 70000 x"

    private static func runner() -> CommandRunner {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.conditionalRestore
        return runner
    }

    /// The requests that restore the key `k` as `command` leaves it.
    private static func requests(after command: String) throws -> [[[UInt8]]] {
        var source = runner()
        _ = source.run(command)
        source.keyspace.beginSnapshot()
        while !source.keyspace.continueSnapshot(byteBudget: 1 << 20) {}
        let records = source.keyspace.takeSnapshotOutput()
        var (pieces, offset) = (SnapshotPieces(), 0)
        return try pieces.take(records, in: records.indices).map { piece in
            defer { offset += piece.records.count }
            return try CommandRunner.words("BACKUP.WRITE sharded k \(offset)") + [piece.records]
                + CommandRunner.words(piece.isLast ? "LAST NX 7" : "NX 7")
        }
    }

    @Test("hides a value until its last part, and tolerates repeated parts") func hidden() throws {
        var target = Self.runner()
        for request in try Self.requests(after: Self.large) {
            expect(target.run("EXISTS k"), equals: ":0\r\n")
            expect(target.keyspace.shownKeyCount, equals: 0)
            expect(target.run(words: request), equals: "+OK\r\n")
            expect(target.run(words: request).first, differsFrom: "-")
        }
        expect(target.run("STRLEN k"), equals: ":70001\r\n")
        expect(target.run("TTL k"), equals: ":-1\r\n")
        expect(target.keyspace.keyCount, equals: 1)
    }

    @Test("yields to a write before any part") func yields() throws {
        let requests = try Self.requests(after: Self.large)
        try require(requests.count > 2)
        for position in requests.indices {
            var target = Self.runner()
            for request in requests[..<position] { _ = target.run(words: request) }
            expect(target.run("APPEND k new"), equals: ":3\r\n")
            expect(target.run(words: requests[position]), equals: "$6\r\nEXISTS\r\n")
            expect(target.run("GET k"), equals: "$3\r\nnew\r\n")
            expect(target.keyspace.keyCount, equals: 1)
        }
    }

    @Test("lets abandoned parts expire") func abandoned() throws {
        let requests = try Self.requests(after: Self.large)
        var target = Self.runner()
        expect(target.run(words: requests[0]), equals: "+OK\r\n")
        target.now += 300_000
        target.keyspace.expireStep(now: target.now, limit: 10)
        expect(target.keyspace.keyCount, equals: 0)
        expect(target.run(words: requests[1]).hasPrefix("-NOPARTS"), equals: true)
    }

    @Test("revives no token", arguments: ["LOCK.ACQUIRE k owner PX 60000", "CACHE.FETCH k 60000"])
    func tokens(command: String) throws {
        let request = try require(Self.requests(after: command).first)
        var target = Self.runner()
        expect(target.run(words: request), equals: "$7\r\nEXPIRED\r\n")
        expect(target.keyspace.keyCount, equals: 0)
    }

    @Test("is a syntax error at earlier feature versions") func earlier() throws {
        let request = try require(Self.requests(after: "SET k v").first)
        var target = Self.runner()
        target.featureVersion -= 1
        expect(target.run(words: request), equals: "-ERR syntax error\r\n")
    }
}
