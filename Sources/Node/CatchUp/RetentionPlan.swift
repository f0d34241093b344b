import Consensus
import Journal
import Primitives

/// Decides how much compacted log the leaders of an event loop keep.
///
/// For an absent follower that is about the size of a snapshot, beyond which a full copy is cheaper. One that is catching up
/// gets more, because a second copy would only leave it as far behind again.
struct RetentionPlan {
    static let intervalMilliseconds = 100
    private static let absenceMilliseconds = 10_000
    private static let leastSegmentCount = 2
    private static let factorWhileCatchingUp = 8

    private let now: Instant
    private var firstIndexes = SortedMap<GroupID, LogIndex>()
    private var snapshotByteCount = 0
    private var isCatchingUp = false

    init(now: Instant) { self.now = now }

    /// - Parameters:
    ///   - raft: A leader.
    ///   - snapshot: Its latest.
    ///   - transfers: The snapshots that are being sent.
    mutating func add(
        _ raft: borrowing RaftGroup, snapshot: StoredSnapshot?,
        transfers: [SnapshotTransfers.Outgoing]
    ) {
        let group = raft.group
        for follower in raft.progress {
            let transfer = transfers.first { $0.group == group && $0.member == follower.member }
            let next =
                transfer?.snapshot.metadata.index.next
                ?? (follower.state == .replicate
                    ? follower.match.next : follower.next)
            guard next >= raft.firstAvailableIndex else { continue }
            firstIndexes[group] = min(next, firstIndexes[group] ?? next)
            if next < raft.firstIndex, follower.hindrance != .halted,
                now.milliseconds(since: follower.lastHeard) < Self.absenceMilliseconds
            {
                isCatchingUp = true
            }
        }
        if firstIndexes[group] != nil { snapshotByteCount += snapshot?.byteCount ?? 0 }
    }

    func retention(_ settings: JournalSettings) -> LogRetention {
        var retention = LogRetention()
        retention.firstIndexes = firstIndexes
        retention.byteCount =
            max(snapshotByteCount, Self.leastSegmentCount * settings.segmentByteCount)
            * (isCatchingUp ? Self.factorWhileCatchingUp : 1)
        return retention
    }
}
