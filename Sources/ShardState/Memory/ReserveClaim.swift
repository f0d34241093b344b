import Commands

/// One way in which a write may enter the ``QueueReserve``. A ``ReserveDemand`` lists those that are open to it.
package struct ReserveClaim: Equatable, Sendable {
    package enum Depth: Sendable {
        case firstHalf
        /// While its keys have taken less of the reserve than is free (``ReserveShares``).
        case share
        /// All but the ``QueueReserve/keptByteCount``.
        case most
        case whole
    }

    /// The part of its connection's `RequeueCredit` that a push spends.
    package enum Credit: Sendable {
        case longQueue
        case shortQueue
    }

    package let depth: Depth
    /// Whether it holds only while the reserve is open.
    package var needsBacklog = false
    /// What the write's scripts may do.
    package var memory = ScriptTerms.Memory.available
    package var credit: Credit?

    package init(
        _ depth: Depth, needsBacklog: Bool = false, memory: ScriptTerms.Memory = .available,
        credit: Credit? = nil
    ) {
        (self.depth, self.needsBacklog) = (depth, needsBacklog)
        (self.memory, self.credit) = (memory, credit)
    }
}
