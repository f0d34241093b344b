import Consensus
import Expectations
import Primitives
import Testing
import Topology

@testable import Node

/// Node 0 leads; `reader` is a client of node 1.
@Suite struct FollowerReadTests {
    private let rig: ClusterRig
    private let writer: ClusterRig.Client
    private let reader: ClusterRig.Client
    private let get = ["GET", "k"]
    private var servedCount: Int { rig.counters(1).followerReads }

    init() throws {
        rig = try ClusterRig()
        rig.link()
        (writer, reader) = (rig.connect(0, .plain), rig.connect(1, .plain))
        set("a")
        // The first read probes the leader.
        expect(rig.run([get], on: reader), equals: bulk("a"))
    }

    private func bulk(_ value: String) -> String { "$\(value.utf8.count)\r\n\(value)\r\n" }

    private func set(_ words: String...) {
        expect(rig.run([["SET", "k"] + words], on: writer), equals: "+OK\r\n")
    }

    /// Runs `body` while read index responses are lost, and returns them.
    @discardableResult
    private func holdingResponses(_ body: () -> Void) -> [RaftMessage] {
        var held: [RaftMessage] = []
        rig.delivers = { _, _, message in
            guard case .readIndexResponse = message.body else { return true }
            held.append(message)
            return false
        }
        body()
        rig.delivers = { _, _, _ in true }
        return held
    }

    @Test func oneReadIndexServesAllClientsOfATurn() {
        set("b")
        let clients = (0..<10).map { _ in rig.connect(1, .plain) }
        let before = rig.counters(1)
        for client in clients { rig.receive(Array(repeating: get, count: 40), on: client) }
        rig.settle()
        for client in clients {
            expect(rig.take(client), equals: String(repeating: bulk("b"), count: 40))
        }
        expect(servedCount == 400 && rig.counters(1).forwards == before.forwards)
        expect(rig.counters(1).readIndexRequests, equals: before.readIndexRequests + 1)
    }

    @Test func pipelineReadsItsOwnWrites() {
        let gets = Array(repeating: get, count: 8)
        expect(
            rig.run(gets + [["SET", "k", "b"]] + gets, on: reader),
            equals: String(
                repeating: bulk("a"), count: 8) + "+OK\r\n" + String(repeating: bulk("b"), count: 8)
        )
        expect(servedCount, equals: 8)
    }

    @Test func laterInputNeedsALaterReadIndex() throws {
        let held = holdingResponses {
            expect(rig.run([get], on: reader), equals: "")
            set("b")
            expect(rig.run([get], on: reader), equals: "")
        }
        rig.deliver(try require(held.first))
        expect(rig.take(reader), equals: bulk("a") + bulk("b"))
        expect(servedCount, equals: 2)
    }

    @Test func readIndexFromBeforeTheClientsWriteIsNotUsed() throws {
        let held = holdingResponses {
            expect(rig.run([get], on: reader), equals: "")
            rig.advance(milliseconds: 10)
            // FLUSHALL holds back the read until it is done.
            expect(rig.run([["FLUSHALL"], get], on: reader), equals: "")
        }
        try require(held.count == 2)
        holdingResponses { held.forEach(rig.deliver) }
        rig.advance(milliseconds: 200)
        expect(rig.take(reader), equals: bulk("a") + "+OK\r\n$-1\r\n")
        expect(servedCount, equals: 1)
    }

    @Test func followerPastTheReadIndexForwards() throws {
        let held = holdingResponses { expect(rig.run([get], on: reader), equals: "") }
        for value in ["b", "c"] { set(value) }
        rig.deliver(try require(held.first))
        expect(rig.take(reader), equals: bulk("c"))
        expect(servedCount, equals: 0)
    }

    @Test func laggingFollowerForwardsUntilItHasCaughtUp() {
        rig.delivers = { _, to, message in if case .append = message.body { to != 1 } else { true }
        }
        set("b")
        expect(rig.run([get], on: reader), equals: bulk("b"))
        expect(servedCount, equals: 0)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 300)
        for _ in 0..<2 { expect(rig.run([get], on: reader), equals: bulk("b")) }
        expect(servedCount, equals: 1)
    }

    @Test func lostResponsesDelayOnlyTheFirstRead() {
        holdingResponses {
            expect(rig.run([get], on: reader), equals: "")
            rig.advance(milliseconds: 100)
            expect(rig.take(reader), equals: bulk("a"))
            for _ in 0..<10 {
                expect(rig.run([get], on: reader), equals: bulk("a"))
                rig.advance(milliseconds: 30)
            }
        }
    }

    @Test func waitingReadSurvivesTheLeader() {
        rig.crash(0)
        rig.unlink(0)
        expect(rig.run([get], on: reader), equals: "")
        rig.advance(milliseconds: 1500)
        expect(rig.take(reader), equals: bulk("a"))
    }

    @Test func readThatWasSentToAHungLeaderWaitsOnlyOnce() throws {
        let rig = try ClusterRig { _, settings in settings.unknownMilliseconds = 5000 }
        rig.link()
        let reader = rig.connect(1, .plain)
        for node in [0, 2] { rig.crash(node) }
        expect(rig.run([get], on: reader), equals: "")
        rig.advance(milliseconds: 4500)
        expect(rig.take(reader), equals: "")
        rig.advance(milliseconds: 1000)
        expect(rig.take(reader), equals: "-CLUSTERDOWN The cluster is down\r\n")
    }

    @Test func writeBehindAWaitingReadSurvivesItsConnection() {
        holdingResponses {
            expect(rig.run([get, ["SET", "k", "b"]], on: reader), equals: "")
            rig.disconnect(reader)
        }
        expect(rig.run([get], on: writer), equals: bulk("b"))
    }

    @Test func expiryGoesByTheLeadersClock() {
        set("b", "PX", "25")
        rig.advance(milliseconds: 20)
        expect(rig.run([["PTTL", "k"]], on: reader), equals: ":5\r\n")
        expect(servedCount, equals: 1)
        rig.advance(milliseconds: 10)
        expect(rig.run([get], on: reader), equals: "$-1\r\n")
    }

    @Test(
        arguments: [
            (["GET", "k"], true), (["MGET", "k", "none", "other"], true),
            (["MGET", "k", "none"], true), (["TTL", "k"], false),
        ], [1, 20])
    func leaderLearnsOfAccesses(example: ([String], isUse: Bool), count: Int) {
        _ = rig.run([["SET", "other", "x"]], on: writer)
        rig.advance(milliseconds: 5000)
        _ = rig.run(Array(repeating: example.0, count: count), on: reader)
        expect(servedCount, equals: count)
        expect(
            rig.run([["OBJECT", "IDLETIME", "k"]], on: reader),
            equals: (example.isUse ? ":0\r\n" : ":5\r\n"))
    }

    /// The simulator's second run relies on equal frames without the fast paths.
    @Test func fastPathsReportAccessesAsGeneralRoutingDoes() throws {
        let idleTimes = try [true, false].map { takesFastPath in
            let rig = try ClusterRig { _, settings in settings.takesFastPath = takesFastPath }
            rig.link()
            let client = rig.connect(1, .plain)
            _ = rig.run([["SET", "k", "a"]], on: client)
            _ = rig.run([get], on: client)
            rig.advance(milliseconds: 5000)
            let before = rig.counters(1).followerReads
            _ = rig.run([get], on: client)
            expect(rig.counters(1).followerReads, equals: before + 1)
            let scans = Array(repeating: ["SSCAN", "set", "0"], count: 10)
            _ = rig.run([["SET", "other", "b"]] + scans, on: client)
            return rig.run([["OBJECT", "IDLETIME", "k"]], on: rig.connect(0, .plain))
        }
        expect(idleTimes[0], equals: idleTimes[1])
    }

    @Test func olderClusterIsNotAsked() throws {
        let rig = try ClusterRig()
        rig.link(featureVersion: FeatureVersion.followerReads - 1)
        expect(rig.run([get], on: rig.connect(1, .plain)), equals: "$-1\r\n")
        expect(rig.counters(1).readIndexRequests, equals: 0)
    }

    @Test func responseToAnEarlierProcessIsIgnored() throws {
        var (former, queue) = (
            ReadIndexQueue<Int>(seed: 1 << 40), ReadIndexQueue<Int>(seed: 1 << 50)
        )
        _ = (former.add(1, now: .zero), queue.add(1, now: .zero))
        let numbers = [former.takeRequest(now: .zero), queue.takeRequest(now: .zero)]
        let response = RaftMessage.ReadIndex(index: LogIndex(3), entryTerm: Term(1), clock: 0)
        queue.receive(response, number: try require(numbers[0]), now: .zero)
        expectNil(queue.readIndex)
        queue.receive(response, number: try require(numbers[1]), now: .zero)
        expect(queue.readIndex, equals: response)
    }
}
