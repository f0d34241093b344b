import Consensus
import Expectations
import Primitives
import Testing

/// A peer that runs on an old copy of its data breaks the rules of Raft. That must not end a healthy replica.
@Suite("A peer that breaks a rule") struct ContradictionTests {
    /// Replica 1 leads term 1 and has committed three entries everywhere.
    private static func led() -> ScriptCluster {
        var cluster = ScriptCluster(count: 3)
        cluster.campaign(1)
        cluster.settle()
        _ = cluster.propose(1, "a")
        _ = cluster.propose(1, "b")
        cluster.run(100)
        _ = cluster.takeLines()
        return cluster
    }

    private static func message(
        _ body: RaftMessage.Body, from: Int, to: Int, term: UInt64 = 1
    ) -> RaftMessage {
        RaftMessage(
            group: GroupID(1), from: ScriptCluster.member(from), to: ScriptCluster.member(to),
            term: Term(term), body: body)
    }

    private static let heartbeat = RaftMessage.Body.heartbeat(
        .init(commitIndex: .zero, clock: 0, round: 1))

    @Test("by forgetting acknowledged entries is repaired", arguments: [false, true])
    func forgottenEntries(isBusy: Bool) {
        var cluster = Self.led()
        cluster.seed(3, terms: [], term: 1)
        if isBusy { _ = cluster.propose(1, "c") }
        cluster.run(300)
        expect(cluster.group(3).commitIndex, equals: cluster.group(1).lastIndex)
    }

    @Test("by leading in the leader's own term is ignored") func secondLeader() {
        var cluster = Self.led()
        cluster.receive(Self.message(Self.heartbeat, from: 3, to: 1))
        expect(cluster.takeLines().contains { $0.hasPrefix("1 ignores 3: ") })
        expect(cluster.group(1).role, equals: .leader)
    }

    @Test("by leading beside the leader that is followed is ignored") func besideLeader() {
        var cluster = Self.led()
        cluster.receive(Self.message(Self.heartbeat, from: 3, to: 2))
        expect(cluster.takeLines().contains { $0.hasPrefix("2 ignores 3: ") })
        expect(cluster.group(2).leader, equals: ScriptCluster.member(1))
    }

    @Test("by acknowledging what was never sent is ignored") func tooMuchAcknowledged() {
        var cluster = Self.led()
        let commit = cluster.group(1).commitIndex
        cluster.receive(
            Self.message(.appendAccepted(match: LogIndex(99), session: 0), from: 3, to: 1))
        expect(cluster.takeLines().contains { $0.hasPrefix("1 ignores 3: ") })
        expect(cluster.group(1).commitIndex, equals: commit)
    }

    @Test("by sending another version of an entry is ignored") func replacedEntry() {
        var cluster = Self.led()
        // An entry that the follower has from this leader, but doesn't know to be committed.
        _ = cluster.propose(1, "c")
        cluster.deliver(1, 2)
        cluster.persistAll()
        _ = cluster.takeLines()
        let last = cluster.group(2).lastIndex
        let other = LogEntry(
            term: .zero, index: last, kind: .command, stamp: 0, payload: Array("other".utf8))
        let append = RaftMessage.Append(
            previousIndex: last.previous, previousTerm: Term(1), commitIndex: .zero, clock: 0,
            session: 0, nonce: 0, entries: [other])
        cluster.receive(Self.message(.append(append), from: 1, to: 2))
        expect(cluster.takeLines().contains { $0.hasPrefix("2 ignores 1: ") })
        expect(cluster.group(2).entry(at: last)?.payload.array, equals: Array("c".utf8))
    }

    @Test(
        "A learner that alone has a committed entry learns that it is lost", arguments: [0, 1, 5])
    func overruledLearner(laterWrites: Int) {
        var cluster = ScriptCluster(count: 4, voters: [1, 2, 3], learners: [4])
        cluster.campaign(1)
        cluster.settle()
        for text in ["a", "b"] { _ = cluster.propose(1, text) }
        cluster.run(100)
        expect(cluster.group(4).commitIndex, equals: LogIndex(3))
        // In `periodic` mode all voters can lose the last write.
        for number in 1...3 { cluster.restart(number, losingAfter: LogIndex(2)) }
        _ = cluster.takeLines()
        cluster.run(2_000)
        for _ in 0..<laterWrites { _ = cluster.leader.map { cluster.propose($0, "c") } }
        cluster.run(100)
        expect(cluster.takeLines().contains { $0.hasPrefix("4 is overruled by ") })
        expect(cluster.group(4).commitIndex, equals: LogIndex(3))
    }

    /// The voters have lost entries 3 to 6, which the learner has in its snapshot alone.
    private static func learnerAhead() -> ScriptCluster {
        var cluster = ScriptCluster(count: 4, voters: [1, 2, 3], learners: [4])
        cluster.campaign(1)
        cluster.settle()
        for text in ["a", "b", "c", "d", "e"] { _ = cluster.propose(1, text) }
        cluster.run(100)
        cluster.forget(4, LogIndex(6))
        for number in 1...3 { cluster.restart(number, losingAfter: LogIndex(2)) }
        _ = cluster.takeLines()
        cluster.run(2_000)
        return cluster
    }

    @Test("It learns that too when the entry is in its snapshot")
    func overruledInSnapshot() {
        var cluster = Self.learnerAhead()
        expect(cluster.takeLines().contains { $0.hasPrefix("4 is overruled by ") })
    }

    @Test("It learns that from the leader's snapshot, and acknowledges nothing")
    func overruledBySnapshot() throws {
        var cluster = Self.learnerAhead()
        _ = cluster.takeLines()
        let isTaken = cluster.restore(4, from: try require(cluster.leader))
        let lines = cluster.takeLines()
        expect(!isTaken && lines.count == 1)
        expect(lines.contains { $0.hasPrefix("4 is overruled by ") })
    }
}
