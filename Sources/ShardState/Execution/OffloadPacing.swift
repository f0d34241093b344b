import Primitives

/// Keeps a stream of long commands from starving a shard's expiry, eviction and snapshots, which need its state on the event loop
/// between two entries. After a busy period the shard rests there: for one tick, or longer if it has background work.
package struct OffloadPacing {
    private static let busyMilliseconds = 100
    private static let longestRestMilliseconds = 200

    /// When the state was last seen with a worker.
    package private(set) var lastOffloadedAt: Instant?
    /// Since when no tick has found the shard between two entries.
    private var busySince: Instant?
    private var restEnd = Instant.zero

    package var isIdle: Bool { busySince == nil }

    package mutating func noteOffloaded(now: Instant) {
        (lastOffloadedAt, busySince) = (now, busySince ?? now)
    }

    /// - Returns: Whether the shard must rest before its next entry.
    package mutating func noteReturn(now: Instant) -> Bool {
        let busy = now.milliseconds(since: busySince ?? now)
        noteOffloaded(now: now)
        restEnd = now.advanced(milliseconds: min(busy / 4, Self.longestRestMilliseconds))
        return busy >= Self.busyMilliseconds
    }

    /// A tick has found the shard between two entries.
    ///
    /// - Returns: Whether a rest is over.
    package mutating func noteTick(hasBackgroundWork: Bool, now: Instant) -> Bool {
        if hasBackgroundWork, now < restEnd { return false }
        busySince = nil
        return true
    }
}
