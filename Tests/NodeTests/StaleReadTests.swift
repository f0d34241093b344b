import Consensus
import Expectations
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import Node

/// Node 0 leads; `reader` is a client of node 1 that allows 200 ms.
@Suite struct StaleReadTests {
    private let rig: ClusterRig
    private let writer: ClusterRig.Client
    private let reader: ClusterRig.Client
    private let get = ["GET", "k"]

    init() throws {
        rig = try ClusterRig()
        rig.link()
        (writer, reader) = (rig.connect(0, .plain), rig.connect(1, .plain))
        set("a")
        expect(rig.run([["CLIENT", "MAX-STALENESS", "200"]], on: reader), equals: "+OK\r\n")
        rig.advance(milliseconds: 10)
        expect(rig.run([get], on: reader), equals: bulk("a"))
        rig.advance(milliseconds: 100)
    }

    private func bulk(_ value: String) -> String { "$\(value.utf8.count)\r\n\(value)\r\n" }

    private func set(_ words: String...) {
        expect(rig.run([["SET", "k"] + words], on: writer), equals: "+OK\r\n")
    }

    /// Node 1 hears nothing more of Raft, but can still forward requests.
    private func deafenFollower() { rig.delivers = { _, to, _ in to != 1 } }

    @Test func staysWithinTheBound() {
        deafenFollower()
        set("b")
        rig.advance(milliseconds: 100)
        expect(rig.run([get, get], on: reader), equals: bulk("a") + bulk("a"))
        expect(rig.counters(1).staleReads, equals: 2)
        rig.advance(milliseconds: 110)
        let early = rig.run([get], on: reader)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 300)
        expect(early + rig.take(reader), equals: bulk("b"))
    }

    @Test func aLateResponseProvesOnlyWhenItsProbeWasSent() {
        var held: [RaftMessage] = []
        rig.delivers = { _, to, message in
            if case .readIndexResponse = message.body, held.isEmpty { held.append(message) }
            return to != 1
        }
        rig.advance(milliseconds: 60)
        set("b")
        rig.advance(milliseconds: 210)
        expect(held.count, equals: 1)
        for message in held { rig.deliver(message) }
        expect(rig.run([get], on: reader), differsFrom: bulk("a"))
    }

    @Test(arguments: [
        [["SET", "k", "b"]], [["MULTI"], ["SET", "k", "b"], ["EXEC"]],
        [["EVAL", "redis.call('SET', 'k', 'b')", "0"]],
        [["CLIENT", "REPLY", "SKIP"], ["SET", "k", "b"]], [["GET", "k"], ["SET", "k", "b"]],
        // These writes are forwarded as a run, behind a read.
        [["EVAL_RO", "return 1", "0"]] + Array(repeating: ["SET", "k", "b"], count: 8),
    ])
    func ownWritesAreVisible(commands: [[String]]) {
        deafenFollower()
        _ = rig.run(commands, on: reader)
        let early = rig.run([get], on: reader)
        rig.advance(milliseconds: 150)
        expect(early + rig.take(reader), equals: bulk("b"))
    }

    @Test(arguments: [["CLIENT", "MAX-STALENESS", "0"], ["RESET"], ["WATCH", "k"]])
    func aPipelineTurnsLinearizableAt(command: [String]) {
        deafenFollower()
        set("b")
        let early = rig.run([get, command, get], on: reader)
        rig.advance(milliseconds: 150)
        let replies = early + rig.take(reader)
        expect(replies.hasPrefix(bulk("a")) && replies.hasSuffix(bulk("b")))
    }

    @Test func anExpiredKeyIsNotServed() {
        set("b", "PX", "150")
        rig.advance(milliseconds: 100)
        deafenFollower()
        expect(rig.run([get], on: reader), equals: bulk("b"))
        rig.advance(milliseconds: 70)
        expect(rig.run([get], on: reader), differsFrom: bulk("b"))
    }

    @Test func otherClientsStayLinearizable() {
        deafenFollower()
        set("b")
        let other = rig.connect(1, .plain)
        let early = rig.run([get], on: other)
        rig.advance(milliseconds: 150)
        expect(early + rig.take(other), equals: bulk("b"))
    }

    @Test func probesEndAMinuteAfterTheLastRead() {
        rig.advance(milliseconds: 60_100)
        let count = rig.counters(1).readIndexRequests
        rig.advance(milliseconds: 1000)
        expect(count > 1000 && rig.counters(1).readIndexRequests == count)
    }

    @Test(arguments: ["-1", "3600001", "1s"])
    func refusesABadBound(text: String) {
        expect(
            rig.run([["CLIENT", "MAX-STALENESS", text]], on: reader).hasPrefix(
                "-ERR the bound must be"))
    }
}
