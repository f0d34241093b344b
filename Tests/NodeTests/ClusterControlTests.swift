import Expectations
import Primitives
import Testing
import Topology

@testable import Node

/// Node 0 leads all shards; `admin` is a client of node 1, and `client` of node 2.
@Suite struct ClusterControlTests {
    private let rig: ClusterRig
    private let admin: ClusterRig.Client
    private let client: ClusterRig.Client
    private let noReplicas = "NOREPLICAS Not enough good replicas to write.\r\n"
    private let noWrites = ["EVAL", "#!lua flags=no-writes\nreturn 7", "0"]

    init() throws {
        rig = try ClusterRig(loops: 2) { _, settings in settings.unknownMilliseconds = 5000 }
        rig.link()
        (admin, client) = (rig.connect(1, loop: 1, .plain), rig.connect(2, .plain))
    }

    private func pause(_ words: String..., within milliseconds: Int = 20) -> String {
        let early = rig.run([["CLIENT", "PAUSE"] + words], on: admin)
        rig.advance(milliseconds: milliseconds)
        return early + rig.take(admin)
    }

    private func store(_ name: String, _ value: String, number: UInt64 = 1) {
        rig.propose(
            .setParameters(
                ParameterChange(
                    node: ClusterRig.nodeID(0),
                    mark: ParameterChangeMark(process: 1, number: number),
                    values: [ParameterValue(name, value)])))
        rig.advance(milliseconds: 200)
    }

    @Test("a pause holds writes and expiry on every node until its timeout") func timeout() {
        expect(rig.run([["SET", "volatile", "v", "PX", "300"]], on: client), equals: "+OK\r\n")
        expect(pause("1000", "WRITE"), equals: "+OK\r\n")
        let onLeader = rig.connect(0, loop: 1)
        expect(rig.run([["SET", "other", "v"]], on: onLeader), equals: "")
        expect(
            rig.run([["GET", "k"], noWrites, ["INCR", "k"]], on: client), equals: "$-1\r\n:7\r\n")
        let hash = rig.stateHash(0)
        rig.advance(milliseconds: 900)
        expect(rig.take(client) + rig.take(onLeader) == "" && rig.stateHash(0) == hash)
        rig.advance(milliseconds: 150)
        expect(rig.take(client) + rig.take(onLeader), equals: ":1\r\n+OK\r\n")
    }

    @Test("the reply waits for writes in flight, and the timeout starts then") func drain() {
        rig.delivers = { _, _, _ in false }
        expect(rig.run([["INCR", "k"]], on: client), equals: "")
        expect(pause("100", "WRITE", within: 300), equals: "")
        rig.delivers = { _, _, _ in true }
        var reply = ""
        for _ in 0..<100 where reply.isEmpty {
            rig.advance(milliseconds: 10)
            reply = rig.take(admin)
        }
        expect(reply == "+OK\r\n" && rig.take(client) == ":1\r\n")
        expect(rig.run([["INCR", "k"]], on: client), equals: "")
        rig.advance(milliseconds: 150)
        expect(rig.take(client), equals: ":2\r\n")
    }

    @Test(
        "a leader holds the write of a node that has missed the pause, beyond the forwarding timeout"
    )
    func missedPause() {
        expect(rig.run([["INCR", "k"]], on: client), equals: ":1\r\n")
        rig.deliversBulk = { _, to in to != 2 }
        expect(pause("60000", "WRITE", within: 1100), equals: "+OK\r\n")
        expect(rig.run([["INCR", "k"]], on: client), equals: "")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 7000)
        expect(rig.take(client), equals: "")
        expect(
            rig.run([["GET", "k"], ["CLIENT", "UNPAUSE"]], on: admin), equals: "$1\r\n1\r\n+OK\r\n")
        expect(rig.take(client), equals: ":2\r\n")
    }

    @Test("a node learns of a pause and of its cancellation once it is reachable again")
    func catchUp() {
        rig.deliversBulk = { _, to in to != 2 }
        expect(pause("60000", within: 1100), equals: "+OK\r\n")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 300)
        expect(rig.run([["PING"]], on: client), equals: "")
        rig.deliversBulk = { _, to in to != 2 }
        _ = rig.run([["CLIENT", "UNPAUSE"]], on: admin)
        rig.advance(milliseconds: 1100)
        expect(rig.take(admin) == "+OK\r\n" && rig.take(client) == "")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 300)
        expect(rig.take(client), equals: "+PONG\r\n")
    }

    @Test("a pause fails and has no effect if a leader doesn't confirm it") func silentLeader() {
        rig.deliversBulk = { from, to in from != 1 || to != 0 }
        expect(pause("60000", within: 6500).hasPrefix("-TRYAGAIN clients were not paused: shard "))
        expect(rig.run([["INCR", "k"]], on: client), equals: ":1\r\n")
    }

    @Test("commands that an older release would ignore are refused") func olderRelease() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.clusterWideControls - 1)
        let client = rig.connect(1, .plain)
        expect(rig.run([["CLIENT", "PAUSE", "100"]], on: client).contains("cluster port"))
        expect(rig.run([["CLIENT", "UNPAUSE"]], on: client), equals: "+OK\r\n")
        expect(
            rig.run([["CONFIG", "SET", "min-replicas-to-write", "1"]], on: client)
                .contains("level 15 is needed"))
    }

    @Test("CLIENT KILL reports a node that it could not reach") func kill() {
        let onLeader = rig.connect(0, .plain)
        rig.unlink(2)
        let reply = rig.run([["CLIENT", "KILL", "USER", "default"]], on: admin)
        expect(reply.hasPrefix("-ERR matching clients may remain"))
        expect(rig.isClosed(onLeader) && !rig.isClosed(client))
    }

    @Test("min-replicas-to-write counts the followers that the leader hears") func minReplicas() {
        store("enforced-min-replicas", "2")
        store("min-replicas-max-lag", "1", number: 2)
        rig.advance(milliseconds: 3000)
        let once = [["MULTI"], ["ONCE", "once", "PX", "60000"], ["INCR", "k"], ["EXEC"]]
        let done = rig.run(once, on: admin)
        rig.delivers = { from, to, _ in from != 2 && to != 2 }
        rig.advance(milliseconds: 1200)
        expect(rig.run([["SETNX", "k", "v"]], on: admin), equals: "-" + noReplicas)
        expect(rig.run([["FLUSHALL"]], on: rig.connect(0)), equals: "-" + noReplicas)
        expect(
            rig.run([["MULTI"], ["INCR", "k"], ["EXEC"]], on: admin)
                .hasSuffix("-EXECABORT Transaction discarded because of: " + noReplicas))
        expect(rig.run([["GET", "k"], noWrites], on: admin), equals: "$1\r\n1\r\n:7\r\n")
        expect(done.hasSuffix(":1\r\n") && rig.run(once, on: admin).hasSuffix(":1\r\n"))
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 500)
        expect(rig.run([["INCR", "k"]], on: admin), equals: ":2\r\n")
    }

    @Test("values that an older release has ignored stay ignored")
    func ignoredValues() {
        store("min-replicas-to-write", "99")
        store("maxmemory-clients", "5%", number: 2)
        expect(rig.run([["INCR", "k"]], on: client), equals: ":1\r\n")
        expect(
            rig.run([["CONFIG", "GET", "min-slaves-to-write"]], on: client).hasSuffix("\r\n0\r\n"))
        expect(
            rig.run([["CONFIG", "GET", "maxmemory-clients"]], on: client).hasSuffix("\r\nauto\r\n"))
    }
}
