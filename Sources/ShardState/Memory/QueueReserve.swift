import Primitives

/// Memory above a node's limit or a database's quota that lets a full queue drain (docs/internals/memory.md).
///
/// Invariant: it is closed unless a backlog exists or has just left the memory nearly full. A closed one admits only the writes that
/// would otherwise lose or strand a job.
package struct QueueReserve: Sendable {
    /// The bytes that are free, including those below the limit.
    package struct Room: Equatable, Sendable {
        package let inFirstHalf: Int
        package let inWhole: Int
        package let isOpen: Bool

        package init(inFirstHalf: Int = 0, inWhole: Int = 0, isOpen: Bool = true) {
            (self.inFirstHalf, self.inWhole, self.isOpen) = (inFirstHalf, inWhole, isOpen)
        }

        /// `taken` is what must remain free in the second half.
        package func free(for claim: ReserveClaim, taken: Int) -> Int {
            guard isOpen || !claim.needsBacklog else { return 0 }
            switch claim.depth {
            case .firstHalf: return inFirstHalf
            case .share, .most: return max(inFirstHalf, inWhole - taken)
            case .whole: return inWhole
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
    package var byteCount: Int { isOpen ? size : 0 }

    /// What no prefix's share includes, so that a job which is under way always has room.
    package var keptByteCount: Int { size / 8 }

    private var size: Int { max(limit / 16, min(8 << 20, limit / 2)) }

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
        Room(
            inFirstHalf: max(0, limit + size / 2 - used), inWhole: max(0, limit + size - used),
            isOpen: isOpen)
    }
}
