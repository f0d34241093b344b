import DequeModule
import Primitives

/// Bounds the memory of entries that lagging replicas have received and not yet applied: a leader's disk is faster than they are,
/// above all while they load their snapshots.
struct CatchUpWindow: Sendable {
    private var received = SortedMap<GroupID, Deque<(last: LogIndex, byteCount: Int)>>()
    private var byteCount = 0
    private var isFull = false

    var groups: [GroupID] { received.keys }

    /// Whether appends of committed entries are to be dropped. The leader then probes with each heartbeat, and sends no data.
    func isClosed(for group: GroupID) -> Bool { isFull && received[group] != nil }

    mutating func add(byteCount: Int, through last: LogIndex, of group: GroupID, limit: Int) {
        received[group, default: []].append((last, byteCount))
        self.byteCount += byteCount
        if self.byteCount > limit { isFull = true }
    }

    /// Reopens at half the limit, since each closing wastes what is in flight. With `nil`, the group has nothing left to apply.
    mutating func release(through applied: LogIndex?, of group: GroupID, limit: Int) {
        guard var appends = received[group] else { return }
        while let first = appends.first, first.last <= applied ?? first.last {
            byteCount -= appends.removeFirst().byteCount
        }
        received[group] = appends.isEmpty ? nil : appends
        if byteCount <= limit / 2 { isFull = false }
    }
}
