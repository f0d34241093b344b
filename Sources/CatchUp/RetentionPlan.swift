import Consensus
import Journal
import Primitives
import ShardState

/// Decides how much compacted log the replicas of an event loop keep.
///
/// For an absent follower the whole log may reach the size of a snapshot, beyond which a full copy is cheaper. One that is catching up
/// gets more, because a second copy would only leave it as far behind again.
package struct RetentionPlan {
    package static let intervalMilliseconds = 100
    private static let absenceMilliseconds = 10_000
    private static let leastSegmentCount = 2
    private static let factorWhileCatchingUp = 8

    private let now: Instant
    private var firstIndexes = SortedMap<GroupID, LogIndex>()
    private var snapshotByteCount = 0
    private var isCatchingUp = false

    package init(now: Instant) { self.now = now }

    /// - Parameters:
    ///   - raft: A leader.
    ///   - snapshot: Its latest.
    ///   - sender: The snapshots that are being sent.
    package mutating func add(
        _ raft: borrowing RaftGroup, snapshot: StoredSnapshot?,
        sender: SnapshotSender
    ) {
        let (group, available) = (raft.group, raft.firstAvailableIndex)
        for follower in raft.progress {
            let next =
                sender.progress(of: group, to: follower.member)?.index.next
                ?? (follower.state == .replicate ? follower.match.next : follower.next)
            guard next >= available else { continue }
            // Without an answer in this term, its log may end anywhere.
            let first = follower.state == .probe && follower.match == .zero ? .zero : next
            firstIndexes[group] = min(first, firstIndexes[group] ?? first)
            if next < raft.firstIndex, follower.impairment != .halted,
                now.milliseconds(since: follower.lastHeard) < Self.absenceMilliseconds
            {
                isCatchingUp = true
            }
        }
        if firstIndexes[group] != nil { snapshotByteCount += snapshot?.byteCount ?? 0 }
    }

    /// A follower, while another member is down: it may be the leader when that one returns.
    package mutating func addStandby(_ group: GroupID, snapshot: StoredSnapshot?) {
        firstIndexes[group] = .zero
        snapshotByteCount += snapshot?.byteCount ?? 0
    }

    package func retention(in wal: borrowing WriteAheadLog) -> LogRetention {
        var retention = LogRetention()
        retention.firstIndexes = firstIndexes
        let least = Self.leastSegmentCount * wal.settings.segmentByteCount
        var live = 0
        for group in firstIndexes.keys { live += wal.logByteCount(of: group) }
        retention.byteCount =
            isCatchingUp
            ? max(least, snapshotByteCount) * Self.factorWhileCatchingUp
            : max(least, snapshotByteCount - live)
        return retention
    }
}
