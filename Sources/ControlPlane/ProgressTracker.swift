import NodeProtocol
import Primitives
import Telemetry
import Topology

/// Tracks whether this node's replicas have caught up with their leaders. The node is ready only then.
///
/// Time goes in rounds (Ongaro's dissertation, §4.2.1): one ends when the replica has applied all that the leader's log
/// had when the round began. So a replica that is always a little behind under load counts as caught up, and one that
/// has hours to catch up does not.
///
/// Invariant: a round counts only for the replica that began it, so a rebuilt replica starts over.
struct ProgressTracker: Sendable {
    private struct Round: Sendable {
        var replica: ReplicaID
        var term: Term
        /// The end of the leader's log when the round began.
        var goal: LogIndex
        var beganAt: Instant
        /// When the last round began that has ended: the replica has all that the leader had then.
        var currentAt: Instant?
    }

    private let behindMilliseconds: Int
    private var rounds = SortedMap<GroupID, Round>()
    private var catchUp = CatchUpTracker()

    init(behindMilliseconds: Int) { self.behindMilliseconds = behindMilliseconds }

    /// The last time at which the local metadata is known to have been current.
    var metadataCurrentAt: Instant? { rounds[.metadata]?.currentAt }
    var hasCaughtUpMetadata: Bool { metadataCurrentAt != nil }

    mutating func forget(_ group: GroupID) { rounds[group] = nil }

    /// Called after each report of the group's local replica or of its leader.
    mutating func update(_ group: GroupID, from groups: GroupReports, now: Instant) {
        guard let own = groups.own[group]?.status, let report = groups.fresh(group, now: now),
            report.status.term >= own.term
        else { return }
        var progress =
            rounds[group].flatMap { $0.replica == own.replica ? $0 : nil }
            ?? Round(
                replica: own.replica, term: report.status.term, goal: report.status.lastIndex,
                beganAt: report.at)
        if progress.term != report.status.term {
            // The former leader's last entries may never come.
            progress.term = report.status.term
            progress.goal = report.status.lastIndex
            progress.beganAt = report.at
        }
        // A long command holds up all replicas alike: one that had caught up stays so while its log does.
        let isOnlyBusy = own.isBusy && progress.currentAt != nil
        // The applied index is that of the snapshot even before it is loaded.
        let isLoading = own.snapshotProgress?.phase == .loadingSnapshots
        if !isLoading, (isOnlyBusy ? own.commitIndex : own.appliedIndex) >= progress.goal {
            progress.currentAt = progress.beganAt
            progress.goal = report.status.lastIndex
            progress.beganAt = report.at
        }
        assert(progress.replica == own.replica, "a round of replica \(progress.replica)")
        rounds[group] = progress
    }

    /// A replica that a split has just made is as far as its parent: the node stays ready.
    mutating func inherit(_ child: GroupStatus) {
        guard child.group.isChild, child.appliedIndex > .zero,
            let currentAt = rounds.compactMap({ group, progress in
                group.family == child.group.family ? progress.currentAt : nil
            }).max()
        else { return }
        rounds[child.group] = Round(
            replica: child.replica, term: child.term, goal: child.appliedIndex, beganAt: currentAt,
            currentAt: currentAt)
    }

    /// Measures this node's catch-up; called once a second.
    mutating func sample(_ groups: GroupReports, isMember: Bool, now: Instant) -> CatchUpProgress? {
        let work = work(groups, isMember: isMember, now: now)
        return catchUp.sample(work, now: now)
    }

    /// Unlike ``behind(_:on:in:now:)``, this includes learners, and replicas that have had no leader since the start.
    func work(_ groups: GroupReports, isMember: Bool, now: Instant) -> [CatchUpTracker.Work] {
        if isMember, groups.own.isEmpty {
            return [.init(group: .metadata, progress: CatchUpProgress(.waiting), isActive: false)]
        }
        return groups.own.compactMap { group, own in
            let status = own.status
            if let snapshot = status.snapshotProgress {
                return .init(group: group, progress: snapshot, isActive: snapshot.done > 0)
            }
            guard status.impairment == .none else { return nil }
            let leader = groups.fresh(group, now: now)?.status
            if let lag = lagMilliseconds(of: status, now: now),
                leader == nil || lag < behindMilliseconds
            {
                return nil
            }
            let last = max(status.commitIndex, leader?.lastIndex ?? status.lastIndex)
            let entries = CatchUpProgress(
                .applyingLog, done: Int(clamping: status.appliedIndex.rawValue),
                total: Int(clamping: last.rawValue))
            return .init(
                group: group, progress: entries, isActive: status.appliedIndex < status.commitIndex)
        }
    }

    /// This node's replicas that lack what their leaders have had for a while. One that has no vote yet is still
    /// being built, and one that is halted is reported as such.
    func behind(_ groups: GroupReports, on node: NodeID, in metadata: ClusterMetadata, now: Instant)
        -> [ClusterStatus.BehindStatus]
    {
        groups.own.compactMap { group, own in
            let status = own.status
            // Right after its start a replica may not have heard the leader yet that others report.
            guard status.leader != nil || groups.hasLeader(group, now: now),
                status.impairment != .halted,
                group == .metadata
                    || status.configuration.hasVote(status.replica)
                        && metadata.shards[group]?.replica(on: node) == status.replica
            else { return nil }
            if let lag = lagMilliseconds(of: status, now: now), lag < behindMilliseconds {
                return nil
            }
            let last = groups.leaders[group]?.status.lastIndex
            return ClusterStatus.BehindStatus(
                group: group, entryCount: last.map { UInt64(max(0, $0 - status.appliedIndex)) })
        }
    }

    /// The time since the replica was last current; `nil` if it never was.
    private func lagMilliseconds(of own: GroupStatus, now: Instant) -> Int? {
        guard let round = rounds[own.group], round.replica == own.replica else { return nil }
        return round.currentAt.map { now.milliseconds(since: $0) }
    }
}
