import Consensus
import Expectations
import Primitives
import Testing

@Suite("A replica that was rolled back by a moment, and vouched for") struct VouchedVoteTests {
    /// Replicas 1 and 2 have committed an entry that 3 lacks. All restart, and 2 has forgotten it.
    private static func restarted(awaitsVoters: Bool) -> ScriptCluster {
        var cluster = ScriptCluster(count: 3, settings: RaftSettings())
        cluster.campaign(1)
        cluster.settle()
        _ = cluster.propose(1, "acknowledged")
        cluster.settle(cut: [3])
        cluster.restart(1)
        cluster.restartVouched(2, awaitsVoters: awaitsVoters)
        cluster.restart(3)
        return cluster
    }

    private static func leaders(_ cluster: ScriptCluster) -> [Int] {
        (1...3).filter { cluster.group($0).role == .leader }
    }

    @Test("leaves the election to a slow replica that has the entry", arguments: [true, false])
    func slowHolder(awaitsVoters: Bool) {
        var cluster = Self.restarted(awaitsVoters: awaitsVoters)
        cluster.run(1_500, cut: [1])
        cluster.run(1_500)
        let kept = cluster.group(2).entry(at: LogIndex(2))?.payload.array
        expect(kept == Array("acknowledged".utf8), equals: awaitsVoters)
        expect(!cluster.group(2).marksVotes && Self.leaders(cluster).count == 1)
    }

    @Test("completes a quorum when that replica stays away") func absentHolder() {
        var cluster = Self.restarted(awaitsVoters: true)
        cluster.run(2_000, cut: [1])
        expect(Self.leaders(cluster), equals: [])
        cluster.run(3_000, cut: [1])
        expect(Self.leaders(cluster).count, equals: 1)
    }
}
