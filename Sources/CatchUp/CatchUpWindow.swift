import DequeModule
import Primitives

/// Bounds the memory of entries that lagging replicas have received and not yet applied: a leader's disk is faster than they are,
/// above all while they load their snapshots.
package struct CatchUpWindow: Sendable {
    private struct Backlog {
        var appends = Deque<(last: LogIndex, byteCount: Int)>()
        var byteCount = 0
    }

    private let limit: Int
    private let leastByteCount: Int
    private var backlogs = SortedMap<GroupID, Backlog>()
    private var byteCount = 0
    private var isFull = false

    /// - Parameters:
    ///   - limit: For all groups together.
    ///   - leastByteCount: What each may hold regardless, so that one that can't apply doesn't starve one that it waits for.
    package init(limit: Int, leastByteCount: Int) {
        (self.limit, self.leastByteCount) = (limit, leastByteCount)
    }

    package var groups: [GroupID] { backlogs.keys }

    /// Whether appends of committed entries are to be dropped. The leader then probes with each heartbeat, and sends no data.
    package func isClosed(for group: GroupID) -> Bool {
        isFull && backlogs[group]?.byteCount ?? 0 > leastByteCount
    }

    package mutating func add(byteCount: Int, through last: LogIndex, of group: GroupID) {
        backlogs[group, default: Backlog()].appends.append((last, byteCount))
        backlogs[group, default: Backlog()].byteCount += byteCount
        self.byteCount += byteCount
        if self.byteCount > limit { isFull = true }
    }

    /// Reopens at half the limit, since each closing wastes what is in flight. With `nil`, the group has nothing left to apply.
    package mutating func release(through applied: LogIndex?, of group: GroupID) {
        guard var backlog = backlogs[group] else { return }
        while let first = backlog.appends.first, first.last <= applied ?? first.last {
            backlog.appends.removeFirst()
            backlog.byteCount -= first.byteCount
            byteCount -= first.byteCount
        }
        backlogs[group] = backlog.appends.isEmpty ? nil : backlog
        if byteCount <= limit / 2 { isFull = false }
    }
}
