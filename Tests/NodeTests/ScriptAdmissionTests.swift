import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol

/// Database 0 is in shard 1, which node 0 leads. Database 8 is in shard 2.
@Suite("Scripts that outgrow their allowance wait for a grant") struct ScriptAdmissionTests {
    /// Stores 1 KB per round, and counts its runs.
    private static let load = """
        for i = 1, ARGV[1] do redis.call('SET', 'item:' .. i, string.rep('x', 1000)) end
        return redis.call('INCR', 'runs')
        """

    private func makeRig(
        loops: Int = 1, _ adjust: @escaping (Int, inout LoopSettings) -> Void = { _, _ in }
    ) throws -> ClusterRig {
        let rig = try ClusterRig(loops: loops) { node, settings in
            settings.scriptAllowance = 4096
            settings.inlineWork = [20_000, 0, .max][node]
            adjust(node, &settings)
        }
        rig.link()
        return rig
    }

    private func connect(_ rig: ClusterRig, node: Int, database: Int) -> ClusterRig.Client {
        let client = rig.connect(node, .plain)
        expect(rig.run([["SELECT", "\(database)"]], on: client), equals: "+OK\r\n")
        return client
    }

    private func ask(_ rig: ClusterRig, _ commands: [String]..., on client: ClusterRig.Client)
        -> String
    {
        let first = rig.run(commands, on: client)
        rig.advance(milliseconds: 300)
        return first + rig.take(client)
    }

    /// Starts a load in database 0 whose grant no leader can log, because the offers are lost.
    private func startWaitingLoad(_ rig: ClusterRig) -> ClusterRig.Client {
        let client = connect(rig, node: 0, database: 0)
        rig.deliversBulk = { _, _ in false }
        expect(ask(rig, ["EVAL", Self.load, "0", "50"], on: client), equals: "")
        return client
    }

    private func expectEqualStates(_ rig: ClusterRig) {
        rig.advance(milliseconds: 500)
        for group: UInt32 in [1, 2] {
            let hashes = (0..<3).map { rig.stateHash($0, group: group) }
            expect(hashes[0] != nil && hashes.allSatisfy { $0 == hashes[0] }, "group \(group)")
        }
    }

    @Test("one script passes maxmemory, whoever leads", arguments: [0, 2], [1, 2])
    func oneBeyondLimit(secondLeader: Int, loops: Int) throws {
        let rig = try makeRig(loops: loops) { $1.limits.memoryByteCount = 100 << 20 }
        rig.lead(secondLeader, group: 2)
        let clients = [
            connect(rig, node: 0, database: 0), connect(rig, node: secondLeader, database: 8),
        ]
        let script = "return redis.call('SETRANGE', 'k', ARGV[1], 'x')"
        let filler = connect(rig, node: 0, database: 1)
        expect(ask(rig, ["SETRANGE", "k", "90000000", "x"], on: filler), equals: ":90000001\r\n")
        // The forecast expects a small script.
        for client in clients {
            expect(ask(rig, ["EVAL", script, "0", "0"], on: client), equals: ":1\r\n")
        }
        for client in clients { rig.receive([["EVAL", script, "0", "20000000"]], on: client) }
        rig.advance(milliseconds: 2000)
        let replies = clients.map { String(rig.take($0).prefix(4)) }.sorted()
        expect(replies, equals: ["-OOM", ":200"])
        expectEqualStates(rig)
    }

    @Test("a pipeline and a transaction keep their order, and each script counts once")
    func order() throws {
        let rig = try makeRig()
        let load = ["EVAL", Self.load, "0", "50"]
        let reply = ask(
            rig, ["INCR", "runs"], load, ["GET", "runs"], ["MULTI"], ["INCR", "runs"], load,
            ["INCR", "runs"], ["EXEC"], ["INCR", "runs"], on: connect(rig, node: 1, database: 0))
        expect(
            reply,
            equals: ":1\r\n:2\r\n$1\r\n2\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
                + "*3\r\n:3\r\n:4\r\n:5\r\n:6\r\n")
        expectEqualStates(rig)
    }

    @Test(
        "a transaction runs whole or not at all when its grant finds memory full",
        arguments: [false, true])
    func wholeTransaction(beginsWithScript: Bool) throws {
        let rig = try makeRig { $1.limits.memoryByteCount = 4 << 20 }
        let client = connect(rig, node: 0, database: 0)
        let filler = connect(rig, node: 0, database: 8)
        let (count, load) = (["INCR", "runs"], ["EVAL", Self.load, "0", "50"])
        expect(ask(rig, ["EVAL", Self.load, "0", "0"], on: client), equals: ":1\r\n")
        let fill = ["EVAL", "return redis.call('SETRANGE', 'k', ARGV[1], 'x')", "0"]
        expect(ask(rig, fill + ["0"], on: filler), equals: ":1\r\n")
        rig.deliversBulk = { _, _ in false }
        _ = ask(rig, fill + ["5000000"], on: filler)
        _ = ask(rig, ["MULTI"], beginsWithScript ? load : count, load, count, ["EXEC"], on: client)
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 2000)
        expect(rig.take(filler), equals: ":5000001\r\n")
        let reply = rig.take(client)
        expect(reply.hasPrefix(beginsWithScript ? "-EXECABORT" : "*3\r\n:2\r\n:3\r\n:4\r\n"))
        expect(
            ask(rig, ["GET", "runs"], on: client), equals: "$1\r\n\(beginsWithScript ? 1 : 4)\r\n")
        expectEqualStates(rig)
    }

    @Test("the wait for a grant doesn't count toward BUSY") func notBusy() throws {
        let rig = try makeRig()
        let reader = connect(rig, node: 0, database: 0)
        _ = startWaitingLoad(rig)
        rig.advance(milliseconds: 5500)
        expect(ask(rig, ["GET", "runs"], on: reader), equals: "")
        (rig.holdsJobs, rig.deliversBulk) = (true, { _, _ in true })
        rig.advance(milliseconds: 500)
        rig.holdsJobs = false
        rig.finishJobs()
        rig.advance(milliseconds: 300)
        expect(rig.take(reader), equals: "$1\r\n1\r\n")
    }

    @Test("a transaction that waits in its middle shows nothing meanwhile") func isolation() throws
    {
        let rig = try makeRig()
        let (writer, reader) = (
            connect(rig, node: 0, database: 0), connect(rig, node: 0, database: 0)
        )
        rig.deliversBulk = { _, _ in false }
        _ = ask(
            rig, ["MULTI"], ["INCR", "runs"], ["EVAL", Self.load, "0", "50"], ["EXEC"], on: writer)
        expect(ask(rig, ["GET", "runs"], on: reader), equals: "")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 500)
        expect(rig.take(writer) == "*2\r\n:1\r\n:2\r\n" && rig.take(reader) == "$1\r\n2\r\n")
    }

    @Test("the next leader logs the grant, and a restart replays it") func failover() throws {
        let rig = try makeRig()
        _ = startWaitingLoad(rig)
        rig.crash(0)
        rig.unlink(0)
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 3000)
        let client = connect(rig, node: 1, database: 0)
        expect(ask(rig, ["GET", "runs"], ["DBSIZE"], on: client), equals: "$1\r\n1\r\n:51\r\n")
        try rig.start(0)
        rig.crash(2)
        try rig.start(2)
        rig.advance(milliseconds: 3000)
        expectEqualStates(rig)
    }

    @Test("a replica loads its WAL as far as the grant, whatever its entry cache holds")
    func distantGrant() throws {
        let rig = try makeRig { $1.limits.entryCacheByteCount = 4096 }
        let writers = (0..<20).map { _ in connect(rig, node: 0, database: 0) }
        let loader = connect(rig, node: 0, database: 0)
        rig.delivers = { _, _, _ in false }
        _ = rig.run([["EVAL", Self.load, "0", "50"]], on: loader)
        for writer in writers {
            _ = rig.run([["APPEND", "log", String(repeating: "y", count: 2000)]], on: writer)
        }
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        expect(rig.take(loader), equals: ":1\r\n")
        rig.crash(1)
        try rig.start(1)
        rig.advance(milliseconds: 2000)
        expectEqualStates(rig)
    }

    @Test("a follower that needs a snapshot gets the stored one, and completes the majority")
    func laggingFollower() throws {
        let rig = try ClusterRig(segmentByteCount: 32 << 10) { _, settings in
            settings.scriptAllowance = 4096
            settings.limits.entryCacheByteCount = 4096
            settings.limits.snapshotLogByteCount = 64 << 10
        }
        rig.link()
        rig.crash(2)
        // After this long, little WAL is retained for it.
        rig.advance(milliseconds: 11_000)
        let client = connect(rig, node: 0, database: 0)
        func write() {
            _ = rig.run([["SET", "k", String(repeating: "y", count: 2000)]], on: client)
            rig.advance(milliseconds: 10)
        }
        for _ in 0..<150 { write() }
        let snapshotCount = rig.counters(0).snapshotsTaken
        for _ in 0..<100 where rig.counters(0).snapshotsTaken == snapshotCount { write() }
        // These push the snapshot's index out of the entry cache.
        for _ in 0..<5 { write() }
        let loader = startWaitingLoad(rig)
        rig.crash(1)
        rig.deliversBulk = { _, _ in true }
        try rig.start(2)
        rig.advance(milliseconds: 5000)
        expect(rig.counters(2).snapshotsInstalled, above: 0)
        expect(rig.take(loader), equals: ":1\r\n")
    }

    @Test("a shard that can't get its grant holds up no other") func lapse() throws {
        let rig = try makeRig()
        rig.lead(1, group: 2)
        _ = startWaitingLoad(rig)
        rig.delivers = { _, _, message in message.group != GroupID(1) }
        rig.advance(milliseconds: 1000)
        rig.deliversBulk = { _, _ in true }
        let client = connect(rig, node: 1, database: 8)
        _ = rig.run([["EVAL", Self.load, "0", "50"]], on: client)
        rig.advance(milliseconds: 3000)
        expect(rig.take(client), equals: ":1\r\n")
    }

    @Test("running scripts don't lower another script's limit") func undividedLimit() throws {
        let rig = try makeRig { _, settings in
            (settings.processByteLimit, settings.inlineWork) = (480 << 20, 0)
        }
        rig.advance(milliseconds: 1200)
        rig.holdsJobs = true
        _ = rig.run([["EVAL", "return 1", "0"]], on: connect(rig, node: 0, database: 8))
        rig.advance(milliseconds: 300)
        let client = connect(rig, node: 0, database: 0)
        _ = rig.run([["EVAL", "return redis.call('SETRANGE', 'k', 1.1e8, 'x')", "0"]], on: client)
        rig.holdsJobs = false
        rig.finishJobs()
        rig.advance(milliseconds: 300)
        expect(rig.take(client), equals: ":110000001\r\n")
    }
}
