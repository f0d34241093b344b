import Primitives

/// Finds the moment after a large backlog has drained, at which its memory is worth returning to the system.
package struct DrainWatch: Sendable {
    private static var leastByteCount: Int { 64 << 20 }
    /// A queue that fills again sooner would only take the memory back.
    private static var quietMilliseconds: Int { 10_000 }

    private var peakByteCount = 0
    private var drainedAt: Instant?

    package init() {}

    /// - Returns: `true` once for each backlog that has left the node with at most half of its data.
    package mutating func isReleaseDue(used: Int, hasLongQueue: Bool, now: Instant) -> Bool {
        if hasLongQueue { peakByteCount = max(peakByteCount, used) }
        guard peakByteCount - used >= max(Self.leastByteCount, peakByteCount / 2) else {
            drainedAt = nil
            return false
        }
        let since = drainedAt ?? now
        drainedAt = since
        guard now.milliseconds(since: since) >= Self.quietMilliseconds else { return false }
        self = DrainWatch()
        return true
    }
}
