import Consensus
import Expectations
import Gossip
import NodeProtocol
import Primitives
import RESP
import Testing
import Topology

@testable import Node
@testable import Sessions

/// Node 0 leads. Node 3 has no replica, and batches reads at any load.
@Suite struct ReadBatchTests {
    private let rig: ClusterRig
    private let writer: ClusterRig.Client
    private let readers: [ClusterRig.Client]
    private let get = ["GET", "k"]

    init() throws {
        let rig = try ClusterRig(count: 4, spareCount: 1) { $1.batchingLoad = (0, 1) }
        (self.rig, writer) = (rig, rig.connect(0, .plain))
        readers = (0..<3).map { _ in rig.connect(3, .plain) }
        rig.tell(3, .usersAreCurrent(rig.metadata(3)))
        let term = try require(rig.inspect(0)).term
        rig.tell(
            3,
            .leaderHints([LeaderHint(group: GroupID(1), term: term, leader: ClusterRig.nodeID(0))]))
    }

    /// Each reader sends `commands` in one turn, after a new value has been written. Many rounds reach every replica.
    private func read(_ commands: [[String]], rounds: Int = 30, expecting: (String) -> String) {
        for round in 0..<rounds {
            let value = "\(100 + round)"
            expect(rig.run([["SET", "k", value]], on: writer), equals: "+OK\r\n")
            for reader in readers { rig.receive(commands, on: reader) }
            rig.advance(milliseconds: 40)
            for reader in readers {
                expect(rig.take(reader), equals: expecting("$3\r\n\(value)\r\n"))
            }
        }
    }

    @Test(arguments: [2, 43, 4 * ReadBatch.countLimit + 1])
    func followersServePipelines(depth: Int) {
        rig.link()
        read(Array(repeating: get, count: depth)) { String(repeating: $0, count: depth) }
        let served = rig.counters(1).followerReads + rig.counters(2).followerReads
        expect(served > 0)
        expect(rig.counters(3).delegatedReads, equals: served)
    }

    @Test func singleReadsAreForwarded() {
        rig.link()
        read([get]) { $0 }
        expect(rig.counters(1).readIndexRequests + rig.counters(2).readIndexRequests, equals: 0)
        expect(rig.counters(3).delegatedReads, equals: 0)
    }

    @Test(arguments: [1, 2])
    func onlyPipelinesOfSpreadKeysAreBatched(depth: Int) throws {
        rig.link()
        rig.lead(1, group: 2)
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue(SpreadRules.parameter, "2 0 =cache:")])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 1000)
        let term = try require(rig.inspect(1, group: 2)).term
        rig.tell(
            3,
            .leaderHints([LeaderHint(group: GroupID(2), term: term, leader: ClusterRig.nodeID(1))]))
        let reads = Array(repeating: ["GET", "cache:{a}"], count: depth)
        read(reads) { _ in String(repeating: "$-1\r\n", count: depth) }
        expect(rig.counters(3).pooledReads > 0, equals: depth > 1)
    }

    @Test func followersServeReadsOfSeveralKeys() {
        rig.link()
        read([["MGET", "k", "none"], get]) { "*2\r\n" + $0 + "$-1\r\n" + $0 }
        expect(rig.counters(3).delegatedReads > 0)
    }

    @Test func aReplyThatIsTooLongComesFromTheLeader() {
        rig.link()
        let long = String(repeating: "x", count: ReadBatch.replyByteLimit)
        expect(rig.run([["SET", "long", long]], on: writer), equals: "+OK\r\n")
        read([get, ["GET", "long"], get]) { $0 + "$\(long.count)\r\n\(long)\r\n" + $0 }
        expect(rig.counters(3).delegatedReads > 0)
    }

    @Test func silentFollowersCostNoReply() {
        rig.link()
        read([get, get]) { $0 + $0 }
        let before = rig.counters(3).delegatedReads
        rig.deliversBulk = { from, to in from != 3 || to == 0 }
        read([get, get]) { $0 + $0 }
        expect(rig.counters(3).delegatedReads, equals: before)
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 2000)
        read([get, get], rounds: 60) { $0 + $0 }
        expect(rig.counters(3).delegatedReads > before)
    }

    @Test(arguments: [false, true])
    func aWaitingBatchIsServedUnlessItsSenderHasRestarted(restarts: Bool) throws {
        rig.link()
        read([get, get]) { $0 + $0 }
        var held: [RaftMessage] = []
        rig.delivers = { _, _, message in
            guard case .readIndexResponse = message.body else { return true }
            held.append(message)
            return false
        }
        for _ in 0..<10 where held.isEmpty { _ = rig.run([get, get], on: readers[0]) }
        let response = try require(held.first)
        if restarts {
            rig.crash(3)
            rig.unlink(3)
            try rig.start(3)
            rig.link(setsFeatureVersions: false)
            rig.settle()
        }
        let before = rig.counters(1).followerReads + rig.counters(2).followerReads
        rig.deliver(response)
        let served = rig.counters(1).followerReads + rig.counters(2).followerReads - before
        expect(served, equals: restarts ? 0 : 2)
    }

    @Test func olderFollowersGetNoBatch() {
        rig.link(featureVersion: FeatureVersion.followerBatches - 1)
        read([get, get]) { $0 + $0 }
        expect(rig.counters(1).readIndexRequests + rig.counters(2).readIndexRequests, equals: 0)
        expect(rig.counters(3).delegatedReads, equals: 0)
    }
}

@Suite struct ReadBatchFormatTests {
    @Test func batchesForLeadersKeepTheFormatOfVersion15() {
        let header = ReadBatch.Options(version: .three, touchesKeys: false).header(number: 5)
        expect(header, equals: [5, 0, 0, 0, 0, 0, 0, 128, 131])
        expect(ReadBatch.refusal(ofOldFormat: header.span) == nil)
    }

    @Test func batchesForFollowers() throws {
        var options = ReadBatch.Options(version: .two, touchesKeys: true)
        (options.database, options.isOfOneClient) = (.whole(3), true)
        options.staleness = ReadBatch.Staleness(boundMilliseconds: 200, ageNanoseconds: 7000)
        let header = options.header(number: 5)
        expect(header, equals: [5, 0, 0, 0, 0, 0, 0, 128, 58, 4, 200, 0, 0, 0, 7, 0, 0, 0])
        let decoded = try ReadBatch(decoding: header, in: 0..<header.count)
        expect(decoded.options == options)
    }

    @Test func theOldFormatForFollowersIsRefused() {
        let probe: [UInt8] = [5, 0, 0, 0, 0, 0, 0, 0, 1, 2]
        let refusal = ReadBatch.refusal(ofOldFormat: probe.span)
        expect(refusal == [5] + [UInt8](repeating: 0, count: 16))
    }
}
