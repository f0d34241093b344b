import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol

/// Node 0 leads. A script holds its shard on a worker thread for as long as the test wants, so every other request queues.
@Suite("An overload whose clients time out") struct OverloadGateTests {
    private static func cluster() throws -> ClusterRig {
        let rig = try ClusterRig(count: 2) { _, settings in settings.inlineWork = 0 }
        rig.link()
        rig.holdsJobs = true
        _ = rig.run(
            [["EVAL", "return redis.call('SET', KEYS[1], 0)", "1", "n"]], on: rig.connect(0, .plain)
        )
        rig.advance(milliseconds: 20)
        return rig
    }

    private static func send(_ rig: ClusterRig, count: Int, through node: Int) -> [ClusterRig
        .Client]
    {
        let clients = (0..<count).map { _ in rig.connect(node, .plain) }
        for client in clients { rig.receive([["INCR", "n"]], on: client) }
        rig.settle()
        return clients
    }

    private static func timeOut(_ rig: ClusterRig, count: Int, through node: Int) {
        let clients = send(rig, count: count, through: node)
        rig.advance(milliseconds: 1000)
        for client in clients { rig.end(client) }
        rig.settle()
    }

    private static func release(_ rig: ClusterRig) {
        rig.holdsJobs = false
        rig.finishJobs()
        rig.advance(milliseconds: 100)
    }

    private static func count(_ rig: ClusterRig) -> String {
        let client = rig.connect(0, .plain)
        let early = rig.run([["INCRBY", "n", "0"]], on: client)
        rig.advance(milliseconds: 50)
        return early + rig.take(client)
    }

    @Test("drops the requests of clients that have given up", arguments: [0, 1])
    func drops(node: Int) throws {
        let rig = try Self.cluster()
        Self.timeOut(rig, count: 100, through: node)
        Self.release(rig)
        expect(Self.count(rig), equals: ":15\r\n")
        expect(rig.counters(node).abandonedClients, equals: 85)
        expect(rig.log(node).count { $0.contains("overload: clients such as") }, equals: 1)
    }

    @Test("runs the requests of clients that never waited for a reply", arguments: [0, 1])
    func fireAndForget(node: Int) throws {
        let rig = try Self.cluster()
        Self.timeOut(rig, count: 100, through: node)
        let clients = Self.send(rig, count: 100, through: node)
        // The node sees the end of a paused client only when it reads again.
        let paused = clients.filter { rig.isPaused($0) }
        for client in clients where !rig.isPaused(client) { rig.end(client) }
        for client in paused {
            while rig.isPaused(client) { rig.advance(milliseconds: 10) }
            rig.end(client)
        }
        Self.release(rig)
        expect(Self.count(rig), equals: ":115\r\n")
    }

    @Test("serves the newest requests first, and the others in the end", arguments: [0, 1])
    func order(node: Int) throws {
        let rig = try Self.cluster()
        Self.timeOut(rig, count: 100, through: node)
        let clients = Self.send(rig, count: 200, through: node)
        Self.release(rig)
        let places = clients.compactMap { Int(rig.take($0).dropFirst().dropLast()) }
        expect(places.sorted(), equals: Array(16...215))
        expect(places.count == 200 && places[199] < places[100])
    }

    @Test("lets administration through, and ends by itself") func ends() throws {
        let rig = try Self.cluster()
        Self.timeOut(rig, count: 100, through: 1)
        _ = Self.send(rig, count: 200, through: 1)
        expect(rig.run([["PING"]], on: rig.connect(1, .plain)), equals: "+PONG\r\n")
        Self.release(rig)
        rig.advance(milliseconds: 3000)
        let places = Self.send(rig, count: 200, through: 1).map { client in
            rig.advance(milliseconds: 10)
            return Int(rig.take(client).dropFirst().dropLast())
        }
        expect(places, equals: Array(216...415))
    }
}
