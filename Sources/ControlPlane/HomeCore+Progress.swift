import NodeProtocol
import Primitives
import Telemetry

/// How this node's replica of a group follows the log of its leader.
///
/// Time goes in rounds (Ongaro's dissertation, §4.2.1): one ends when the replica has applied all that the leader's log
/// had when the round began. So a replica that is always a little behind under load counts as caught up, and one that
/// has hours to catch up does not.
struct ReplicaProgress: Sendable {
    var replica: ReplicaID
    var term: Term
    /// The end of the leader's log when the round began.
    var goal: LogIndex
    var beganAt: Instant
    /// When the last round began that has ended: the replica has all that the leader had then.
    var currentAt: Instant?
}

/// Whether this node's replicas have caught up with their leaders: only then is the node ready.
extension HomeCore {
    /// Takes note of a new report of this node's replica or of its leader.
    mutating func noteProgress(of group: GroupID, now: Instant) {
        guard let own = ownReports[group]?.status, let report = leaderReports[group],
            isFresh(report, now), report.status.term >= own.term
        else { return }
        var progress =
            progresses[group].flatMap { $0.replica == own.replica ? $0 : nil }
            ?? ReplicaProgress(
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
        progresses[group] = progress
    }

    /// A replica that a split has just made is as far as its parent: the node stays ready.
    mutating func inheritProgress(_ child: GroupStatus, now: Instant) {
        guard child.group.isChild, child.appliedIndex > .zero,
            let currentAt = progresses.compactMap({ group, progress in
                group.family == child.group.family ? progress.currentAt : nil
            }).max()
        else { return }
        progresses[child.group] = ReplicaProgress(
            replica: child.replica, term: child.term, goal: child.appliedIndex, beganAt: currentAt,
            currentAt: currentAt)
    }

    /// Measures this node's catch-up; called once a second.
    mutating func sampleCatchUp(now: Instant) -> CatchUpProgress? {
        let work = catchUpWork(now: now)
        return catchUp.sample(work, now: now)
    }

    /// The latest sample of a node's catch-up; `nil` if it has caught up, or doesn't report any.
    func catchUpProgress(of node: NodeID, now: Instant) -> CatchUpProgress? {
        guard let progress = laggingNodes.progress(of: node), healthByGossip(of: node) == .alive,
            node != nodeID || !catchUpWork(now: now).isEmpty
        else { return nil }
        return progress
    }

    /// Unlike ``behindStatuses(now:)``, this includes learners, and replicas that have had no leader since the start.
    private func catchUpWork(now: Instant) -> [CatchUpTracker.Work] {
        if clusterID != nil, ownReports.isEmpty {
            return [.init(group: .directory, progress: CatchUpProgress(.waiting), isActive: false)]
        }
        return ownReports.compactMap { group, own in
            let status = own.status
            if let snapshot = status.snapshotProgress {
                return .init(group: group, progress: snapshot, isActive: snapshot.done > 0)
            }
            guard status.hindrance == .none else { return nil }
            let leader = leaderReports[group].flatMap { isFresh($0, now) ? $0.status : nil }
            if let progress = progresses[group], progress.replica == status.replica,
                let currentAt = progress.currentAt,
                leader == nil || now.milliseconds(since: currentAt) < settings.behindMilliseconds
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
    func behindStatuses(now: Instant) -> [ClusterStatus.BehindStatus] {
        ownReports.compactMap { group, own in
            let status = own.status
            // Right after its start a replica may not have heard the leader yet that others report.
            let hasLeader =
                status.leader != nil || leaderReports[group].map { isFresh($0, now) } ?? false
            guard hasLeader, status.hindrance != .halted,
                group == .directory
                    || status.configuration.hasVote(status.replica)
                        && directory.shards[group]?.replica(on: nodeID) == status.replica
            else { return nil }
            if let progress = progresses[group], progress.replica == status.replica,
                let currentAt = progress.currentAt,
                now.milliseconds(since: currentAt) < settings.behindMilliseconds
            {
                return nil
            }
            let last = leaderReports[group]?.status.lastIndex
            return ClusterStatus.BehindStatus(
                group: group, entryCount: last.map { UInt64(max(0, $0 - status.appliedIndex)) })
        }
    }
}
