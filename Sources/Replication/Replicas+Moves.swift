import Consensus
import Primitives
import Sessions
import ShardState

/// Moves a shard's replicas to the nodes that the metadata wants. The leader does it step by step: a new
/// replica is a learner first; then one joint change makes it a voter and removes the leaving one. The next
/// leader sees in its log how far that is, and goes on.
extension Replicas {
    mutating func continueMoves(now: Moment, using services: inout LoopServices) {
        guard let elapsed = timers.takeMoves(now: now.boot) else { return }
        if splits.awaitsChildren { followMetadata(now: now, using: &services) }
        for index in roster.due where shards[index].isLeader {
            splits.sampleLoad(of: index, shards[index].machine, milliseconds: elapsed)
            guard let next = nextConfiguration(of: index, now: now, using: &services) else {
                continue
            }
            if handOver(index, before: next, now: now, using: &services) { continue }
            _ = shards[index].raft.proposeConfiguration(
                voters: next.voters, learners: next.learners, now: now, into: &raftEffects)
            handleRaftEffects(of: index, now: now, using: &services)
        }
    }

    /// A leader that is to leave hands over first. As a follower it still learns what has become of the writes that it
    /// has taken; once it is no member, nobody tells it.
    ///
    /// - Returns: Whether it has tried to. If it leads the same term afterwards, it leaves as it is.
    private mutating func handOver(
        _ index: ShardIndex, before next: Configuration, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        let raft = shards[index].raft
        guard !next.hasVote(shards[index].replica), shards[index].handOverTerm != raft.term else {
            return false
        }
        let heirs = raft.progress.filter { follower in
            !follower.isLearner && next.hasVote(follower.member.replica)
                && follower.impairment == .none && isClose(follower, to: raft, now: now)
        }
        let current = heirs.filter { !$0.hasApplyBacklog }
        guard let heir = (current.isEmpty ? heirs : current).max(by: { $0.match < $1.match }) else {
            return false
        }
        shards[index].handOverTerm = raft.term
        _ = shards[index].raft.transferLeadership(
            to: heir.member.replica, now: now, into: &raftEffects)
        handleRaftEffects(of: index, now: now, using: &services)
        return true
    }

    /// The next step, if one can be taken.
    private func nextConfiguration(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) -> Configuration? {
        let raft = shards[index].raft
        guard let target = services.cluster.metadata.shards[shards[index].group]?.target,
            !raft.isChangingConfiguration, raft.hasCommittedOwnTerm, !raft.isTransferring
        else { return nil }
        // A replica that this node's metadata has not made yet: its plan is an older one.
        let nextReplica = services.cluster.metadata.nextReplica
        guard raft.configuration.members.allSatisfy({ $0.replica.rawValue < nextReplica }) else {
            return nil
        }
        // Metadata that has lost entries can give a voter's ID to another node. No configuration can hold both.
        let voters = raft.configuration.voters
        guard target.allSatisfy({ voters.contains($0) || !raft.configuration.hasVote($0.replica) })
        else { return nil }
        let next = configuration(after: raft, toward: target, now: now, using: &services)
        return next == raft.configuration ? nil : next
    }

    private func configuration(
        after raft: RaftGroup, toward target: [Member], now: Moment,
        using services: inout LoopServices
    ) -> Configuration {
        let voters = raft.configuration.voters
        let coming = target.filter { !voters.contains($0) }
        let going = voters.filter { !target.contains($0) }
        if services.settings.fault == .replacementRemovesFirst, !coming.isEmpty,
            let first = going.first
        {
            return Configuration(voters: voters.filter { $0 != first })
        }
        guard !coming.isEmpty else {
            guard let first = going.first else { return Configuration(voters: voters) }
            return Configuration(voters: voters.filter { $0 != first })
        }
        let ready = coming.first { member in
            raft.progress.contains {
                $0.isLearner && $0.member == member && $0.hasCurrentTerm
                    && isClose($0, to: raft, now: now)
            }
        }
        guard let ready else { return Configuration(voters: voters, learners: coming) }
        if voters.count == 1 {
            // So that the only one can hand over before it leaves.
            return Configuration(voters: voters + [ready], learners: coming.filter { $0 != ready })
        }
        let leaving = going.first { $0.node == ready.node } ?? going.first
        return Configuration(
            voters: voters.filter { $0 != leaving } + [ready],
            learners: coming.filter { $0 != ready })
    }

    /// Whether a learner may become a voter, or a voter the leader. It must have acknowledged something: a learner
    /// that was only just added counts as heard from, though its node may not even know of it.
    private func isClose(
        _ follower: FollowerProgress, to leader: RaftGroup, now: Moment
    ) -> Bool {
        follower.match > .zero
            && follower.match >= leader.firstIndex.previous
            && leader.lastIndex - follower.match <= closeEntryCount
            && now.boot.milliseconds(since: follower.lastHeard) <= closeSilenceMilliseconds
    }
}

/// A learner may vote if it lacks no more than this many entries, and was heard within this time.
private let closeEntryCount = 256
let closeSilenceMilliseconds = 1000
