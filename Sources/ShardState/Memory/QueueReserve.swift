import Primitives

/// Memory above a node's limit or a database's quota that lets a full queue drain (docs/internals/memory.md).
///
/// Invariant: it is closed, and has no room, unless a backlog exists or has just left the memory nearly full.
package struct QueueReserve: Sendable {
    /// The bytes that are free for each ``ReserveClaim``, including those below the limit.
    package struct Room: Equatable, Sendable {
        package let forOthers: Int
        package let forWorkers: Int

        package init(forOthers: Int = 0, forWorkers: Int = 0) {
            (self.forOthers, self.forWorkers) = (forOthers, forWorkers)
        }

        package subscript(claim: ReserveClaim) -> Int {
            switch claim {
            case .producer: 0
            case .other: forOthers
            case .worker: forWorkers
            }
        }
    }

    /// How long the last jobs of a drained queue may take to be recorded.
    private static var graceMilliseconds: Int { 60_000 }

    private var limit = 0
    private var backlogSeenAt: Instant?

    package init() {}

    package var isOpen: Bool { backlogSeenAt != nil }

    /// 0 while it is closed.
    package var byteCount: Int { isOpen ? max(limit / 16, min(8 << 20, limit / 2)) : 0 }

    /// Opens or closes it. A `limit` of 0 is none.
    package mutating func measure(limit: Int, used: Int, hasBacklog: Bool, now: Instant) {
        self.limit = min(limit, largestQuantity / 2)
        if hasBacklog, limit > 0 {
            backlogSeenAt = now
        } else if let seenAt = backlogSeenAt,
            limit == 0 || used < limit - limit / 16
                || now.milliseconds(since: seenAt) >= Self.graceMilliseconds
        {
            backlogSeenAt = nil
        }
    }

    package func room(used: Int) -> Room {
        guard isOpen else { return Room() }
        return Room(
            forOthers: max(0, limit + byteCount / 2 - used),
            forWorkers: max(0, limit + byteCount - used))
    }
}
