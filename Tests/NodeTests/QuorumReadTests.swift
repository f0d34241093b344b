import Consensus
import Expectations
import Gossip
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import Sessions

/// The rig's clock stands still unless a test advances it, like that of a paused machine. Node 0 leads, and `{b}` is in group 1.
@Suite("Reads are confirmed by a quorum") struct QuorumReadTests {
    private static let poll = ["EVAL", "return redis.call('lpop', KEYS[1])", "1", "{b}jobs"]
    /// Requests that change nothing, with their replies.
    private static let unlogged: [([String], String)] = [
        (["GET", "{b}"], "$1\r\n1\r\n"), (["DEL", "{b}session"], ":0\r\n"),
        (["SET", "{b}", "2", "NX"], "$-1\r\n"), (poll, "$-1\r\n"), (["DBSIZE"], ":1\r\n"),
        (["KEYS", "*"], "*1\r\n$3\r\n{b}\r\n"),
    ]
    private let get = ["GET", "{b}"]

    private func started(count: Int = 3, _ listener: ListenerKind = .cluster) throws -> ClusterRig {
        let rig = try ClusterRig(count: count)
        rig.link()
        let client = rig.connect(0, listener)
        expect(rig.run([["SET", "{b}", "1"]], on: client), equals: "+OK\r\n")
        // This stores the script.
        expect(rig.run([Self.poll], on: client), equals: "$-1\r\n")
        return rig
    }

    private func isHeartbeatResponse(_ message: RaftMessage) -> Bool {
        if case .heartbeatResponse = message.body { true } else { false }
    }

    @Test("a leader answers nothing that its followers haven't confirmed", arguments: unlogged)
    func isolatedLeader(request: [String], reply: String) throws {
        let rig = try started()
        let (client, commitIndex) = (rig.connect(0), rig.inspect(0)?.commitIndex)
        expect(rig.run([request], on: client), equals: reply)
        rig.delivers = { _, _, _ in false }
        expect(rig.run([request], on: client), equals: "")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 30)
        expect(rig.take(client), equals: reply)
        expect(rig.inspect(0)?.commitIndex, equals: commitIndex, "no log entry")
    }

    @Test("a pipeline waits for one round, and what follows it for another") func pipeline() throws
    {
        let rig = try started(.plain)
        let (client, rounds) = (rig.connect(0, .plain), rig.counters(0).roundReads)
        let (pipeline, replies) = (
            [[String]](repeating: get, count: 40), String(repeating: "$1\r\n1\r\n", count: 40)
        )
        expect(rig.run(pipeline, on: client), equals: replies)
        expect(rig.counters(0).roundReads, equals: rounds + 1)
        rig.delivers = { _, _, _ in false }
        expect(rig.run(pipeline, on: client), equals: "")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 30)
        expect(rig.take(client), equals: replies)
    }

    @Test("a clock that has gone back is no lease", arguments: unlogged.map(\.0))
    func rewoundClock(request: [String]) throws {
        let rig = try started()
        let client = rig.connect(0)
        rig.advance(milliseconds: 100)
        expect(!rig.run([request], on: client).isEmpty)
        rig.delivers = { _, _, _ in false }
        rig.rewindClock(milliseconds: 30)
        expect(rig.run([request], on: client), equals: "")
    }

    @Test("a deposed leader redirects what has waited", arguments: unlogged.prefix(4).map(\.0))
    func deposedLeader(request: [String]) throws {
        let rig = try started()
        let client = rig.connect(0)
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        expect(rig.run([request], on: client), equals: "")
        rig.advance(milliseconds: 900)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 200)
        let reply = rig.take(client)
        expect(reply.hasPrefix("-MOVED "), "\(reply)")
    }

    @Test("a round confirms no request that arrived after it was sent") func laterInput() throws {
        let rig = try started()
        let (client, other) = (rig.connect(0), rig.connect(0))
        var held: [RaftMessage] = []
        rig.delivers = { _, to, message in
            if to == 0 { held.append(message) }
            return to != 0
        }
        expect(rig.run([get, get], on: client), equals: "")
        expect(rig.run([get], on: client) == "" && rig.run([get], on: other) == "")
        for message in exchange(&held, with: []) { rig.deliver(message) }
        expect(rig.take(client), equals: "$1\r\n1\r\n$1\r\n1\r\n")
        expect(rig.take(other), equals: "")
    }

    @Test("concurrent reads share one heartbeat to one follower") func sharedRound() throws {
        let rig = try started()
        let clients = (0..<10).map { _ in rig.connect(0) }
        var heartbeatCount = 0
        rig.delivers = { _, _, message in
            if case .heartbeat = message.body { heartbeatCount += 1 }
            return true
        }
        for client in clients { rig.receive([get, get], on: client) }
        rig.settle()
        for client in clients { expect(rig.take(client), equals: "$1\r\n1\r\n$1\r\n1\r\n") }
        expect(heartbeatCount, equals: 1)
    }

    @Test("a silent follower delays one read by two ticks", arguments: [1, 2])
    func silentFollower(node: Int) throws {
        let rig = try started()
        let client = rig.connect(0)
        rig.delivers = { from, _, _ in from != node }
        let early = rig.run([get], on: client)
        rig.advance(milliseconds: 20)
        expect(early + rig.take(client), equals: "$1\r\n1\r\n")
        expect(rig.run([get], on: client), equals: "$1\r\n1\r\n")
    }

    @Test("a write that changes something waits for no round") func write() throws {
        let rig = try started()
        rig.delivers = { _, _, message in !isHeartbeatResponse(message) }
        expect(rig.run([["DEL", "{b}"]], on: rig.connect(0)), equals: ":1\r\n")
    }

    @Test("a read behind a proposed write joins that write's entry") func behindWrite() throws {
        let rig = try started()
        let client = rig.connect(0)
        let commitIndex = try require(rig.inspect(0)).commitIndex
        for node in 0..<3 { rig.setDisk(of: node, isHung: true) }
        expect(rig.run([["INCR", "{b}"]], on: client) == "" && rig.run([get], on: client) == "")
        for node in 0..<3 { rig.setDisk(of: node) }
        rig.settle()
        expect(rig.take(client), equals: ":2\r\n$1\r\n2\r\n")
        expect(rig.inspect(0)?.commitIndex, equals: commitIndex.next)
    }

    @Test(
        "a follower's request is a vote, which suffices for three voters only", arguments: [3, 5])
    func followerVotes(count: Int) throws {
        let rig = try started(count: count, .plain)
        let clients = (0..<2).map { _ in rig.connect(1, .plain) }
        for _ in 0..<2 { expect(rig.run([get], on: clients[0]), equals: "$1\r\n1\r\n") }
        let followerReadCount = rig.counters(1).followerReads
        rig.delivers = { _, _, message in !isHeartbeatResponse(message) }
        expect(rig.run([get], on: clients[0]), equals: count == 3 ? "$1\r\n1\r\n" : "")
        expect(rig.run([Self.poll], on: clients[1]), equals: count == 3 ? "$-1\r\n" : "")
        expect(rig.counters(1).followerReads - followerReadCount, equals: count == 3 ? 1 : 0)
    }

    @Test("a node without a replica has no vote") func spareNode() throws {
        let rig = try ClusterRig(count: 4, spareCount: 1)
        rig.link()
        let hint = LeaderHint(
            group: GroupID(1), term: try require(rig.inspect(0)).term, leader: ClusterRig.nodeID(0))
        rig.tell(3, .leaderHints([hint]))
        let client = rig.connect(3, .plain)
        expect(rig.run([get], on: client), equals: "$-1\r\n")
        rig.delivers = { _, _, message in !isHeartbeatResponse(message) }
        expect(rig.run([get], on: client), equals: "")
    }
}
