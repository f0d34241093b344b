import Expectations
import Gossip
import Primitives
import Testing

@testable import Node

/// Node 0 leads. No time passes unless a test says so: a cancellation must not depend on a tick.
@Suite("Cancelled blocking requests") struct CancelledWaitTests {
    private static let pop = ["BLPOP", "q", "0"]
    private static let push = ["RPUSH", "q", "job"]
    private static let job = "*2\r\n$1\r\nq\r\n$3\r\njob\r\n"

    private static func cluster(loops: Int = 1, featureVersion: UInt16 = FeatureVersion.newest)
        throws
        -> ClusterRig
    {
        let rig = try ClusterRig(count: 4, spareCount: 1, loops: loops)
        rig.link(featureVersion: featureVersion)
        return rig
    }

    private static func length(in rig: ClusterRig) -> String {
        rig.run([["LLEN", "q"]], on: rig.connect(0, .plain))
    }

    @Test("a push right behind the disconnection stays", arguments: [0, 1], [false, true])
    func disconnection(node: Int, isApplied: Bool) throws {
        let rig = try Self.cluster()
        let producer = rig.connect(node, .plain)
        for isReset in [false, true] {
            let workers = (0..<3).map { _ in rig.connect(node, .plain) }
            for worker in workers { rig.receive([Self.pop], on: worker) }
            if isApplied { rig.settle() }
            for worker in workers { rig.end(worker, isReset: isReset) }
            expect(rig.run([Self.push, ["DEL", "q"]], on: producer), equals: ":1\r\n:1\r\n")
            rig.advance(milliseconds: 100)
            expect(isReset || workers.allSatisfy { rig.isClosed($0) && rig.take($0) == "" })
        }
    }

    @Test(
        "a push doesn't overtake the cancellation of a long request, or of one behind a long write",
        arguments: [0, 1], [false, true])
    func longRequest(node: Int, isBehindWrite: Bool) throws {
        let rig = try ClusterRig { $1.partByteCount = 100 }
        rig.link()
        let long = String(repeating: "x", count: 2000)
        let (worker, producer) = (rig.connect(node, .plain), rig.connect(node, .plain))
        rig.receive([["SET", "k", long]], on: worker)
        try require(
            rig.run([["SETNX", "k", "1"]], on: producer) == ":1\r\n",
            "other writes overtake a request of this length")
        // This write is forwarded in parts but logged whole, so the leader doesn't delay the pop behind it.
        rig.receive(
            isBehindWrite
                ? [["SET", "k", String(long.prefix(170))], Self.pop] : [["BLPOP", long, "q", "0"]],
            on: worker
        )
        rig.end(worker)
        expect(rig.run([Self.push], on: producer), equals: ":1\r\n")
        rig.advance(milliseconds: 100)
        expect(Self.length(in: rig), equals: ":1\r\n")
    }

    @Test("a request that CLIENT PAUSE holds takes nothing once its client has left") func paused()
        throws
    {
        let rig = try Self.cluster()
        let (worker, producer) = (rig.connect(0, .plain), rig.connect(0, .plain))
        expect(rig.run([["CLIENT", "PAUSE", "100", "WRITE"]], on: producer), equals: "")
        rig.advance(milliseconds: 10)
        expect(rig.take(producer), equals: "+OK\r\n")
        expect(rig.run([Self.pop], on: worker) == "" && !rig.isPaused(worker))
        rig.end(worker)
        rig.receive([Self.push], on: producer)
        rig.advance(milliseconds: 200)
        expect(Self.length(in: rig) == ":1\r\n" && rig.isClosed(worker))
    }

    @Test("a half-closed client gets the elements that were there", arguments: [0, 1])
    func servedFirst(node: Int) throws {
        let rig = try Self.cluster()
        let client = rig.connect(node, .plain)
        rig.receive(
            [Self.push + ["job"], Self.pop, Self.pop, ["INCR", "n"], Self.pop], on: client)
        rig.end(client)
        rig.advance(milliseconds: 100)
        expect(
            rig.take(client) == ":2\r\n" + Self.job + Self.job + ":1\r\n" && rig.isClosed(client))
    }

    @Test(
        "a silent node's worker takes nothing, and is served once its node is back",
        arguments: [1, 3], [1, 2])
    func silentNode(node: Int, loops: Int) throws {
        let rig = try Self.cluster(loops: loops)
        rig.tell(
            node,
            .leaderHints([
                .init(
                    group: GroupID(1), term: rig.inspect(0)?.term ?? .zero,
                    leader: ClusterRig.nodeID(0))
            ]))
        let worker = rig.connect(node, .plain)
        expect(rig.run([Self.pop], on: worker), equals: "")
        let index = rig.inspect(0)?.appliedIndex
        rig.advance(milliseconds: 1500)
        expect(rig.inspect(0)?.appliedIndex, equals: index, "keepalives hold its place")
        rig.deliversBulk = { from, to in from != node && to != node }
        rig.advance(milliseconds: 600)
        expect(rig.run([Self.push], on: rig.connect(0, .plain)), equals: ":1\r\n")
        expect(Self.length(in: rig), equals: ":1\r\n")
        // The refusal is lost, and only the leader's link has broken.
        rig.deliversBulk = { _, _ in true }
        rig.link()
        rig.advance(milliseconds: 1500)
        expect(rig.take(worker), equals: Self.job)
    }

    @Test("a disconnection that is lost with a link takes effect with the next link")
    func lostClose() throws {
        let rig = try Self.cluster()
        let (gone, other) = (rig.connect(1, .plain), rig.connect(1, .plain))
        expect(rig.run([Self.pop], on: gone) + rig.run([Self.pop], on: other), equals: "")
        rig.deliversBulk = { _, _ in false }
        rig.disconnect(gone)
        rig.deliversBulk = { _, _ in true }
        rig.link()
        expect(rig.run([Self.push], on: rig.connect(0, .plain)), equals: ":1\r\n")
        expect(rig.take(other), equals: Self.job)
    }

    @Test("a request that was answered -UNCERTAIN doesn't block later") func uncertain() throws {
        let rig = try ClusterRig(count: 1) { $1.unknownMilliseconds = 100 }
        rig.link()
        let client = rig.connect(0, .plain)
        rig.setDisk(of: 0, isHung: true)
        expect(rig.run([Self.pop], on: client), equals: "")
        rig.advance(milliseconds: 200)
        expect(rig.take(client).hasPrefix("-UNCERTAIN"))
        rig.setDisk(of: 0)
        rig.settle()
        expect(rig.run([Self.push, ["LLEN", "q"]], on: client), equals: ":1\r\n:1\r\n")
    }

    @Test("a leader that was deposed during a cancellation takes writes when it leads again")
    func deposed() throws {
        let rig = try Self.cluster()
        let (writer, worker) = (rig.connect(0, .plain), rig.connect(0, .plain))
        // The followers get the first write. The pop stays in the open batch, and fails before that write commits.
        rig.setDisk(of: 0, isHung: true)
        rig.delivers = { _, to, _ in to != 0 }
        expect(rig.run([["INCR", "n"]], on: writer) + rig.run([Self.pop], on: worker), equals: "")
        rig.disconnect(worker)
        rig.advance(milliseconds: 2000)
        rig.setDisk(of: 0)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 2000)
        expect(rig.take(writer), equals: ":1\r\n")
        rig.lead(0)
        expect(rig.leader(of: 1) == 0 && rig.run([["INCR", "n"]], on: writer) == ":2\r\n")
    }

    @Test("nodes of an earlier release send no keepalives, and keep their waits")
    func earlierRelease() throws {
        let rig = try Self.cluster(featureVersion: FeatureVersion.users)
        expect(rig.run([Self.pop], on: rig.connect(1, .plain)), equals: "")
        let (index, byteCount) = (rig.inspect(0)?.appliedIndex, rig.bulkByteCount)
        rig.advance(milliseconds: 1500)
        expect(rig.inspect(0)?.appliedIndex == index && rig.bulkByteCount == byteCount)
    }
}
