/// Memory that is set aside for writes in flight whose growth is only a forecast (docs/decisions/0030).
///
/// A forecast never refuses a write. While the reservations fill their window, further such writes wait until the earlier ones are
/// applied and memory is counted again.
package struct GrowthReservations: Sendable {
    private static let leastWindow = 1 << 20

    /// Of all shards that this loop leads.
    package private(set) var byteCount = 0
    /// Whether memory should be counted before the next tick, since reservations can be released.
    package private(set) var isCountDue = false
    private var hasAdmittedOverdue = false

    package init() {}

    /// How much may be reserved. Other loops and leaders draw on the same free memory, and a full cache has none.
    package static func window(free: Int, limit: Int) -> Int {
        max(free / 4, limit / 16, leastWindow)
    }

    package mutating func add(_ byteCount: Int) { self.byteCount += byteCount }

    package mutating func noteApplied() { isCountDue = byteCount >= Self.leastWindow / 2 }

    /// Lets one write for each count of memory exceed the window, so that a busy client can't starve the others.
    package mutating func admitOverdue(waitedMilliseconds: Int) -> Bool {
        guard waitedMilliseconds >= 1000, !hasAdmittedOverdue else { return false }
        hasAdmittedOverdue = true
        return true
    }
}

/// One shard's part of the ``GrowthReservations``.
package struct ShardReservations {
    private var scripts = ComingBytes()
    private var copies = ComingBytes()

    package var byteCount: Int { scripts.total + copies.total }

    /// Reserves for a write. Each of its copies may duplicate all that is in flight: `pendingByteCount`, and what scripts write.
    ///
    /// - Returns: The reserved bytes.
    package mutating func reserve(for estimate: GrowthEstimate, pendingByteCount: Int) -> Int {
        scripts.add(estimate.scriptByteCount)
        let copied = estimate.copyCount * min(pendingByteCount + scripts.total, 1 << 30)
        copies.add(copied)
        return estimate.scriptByteCount + copied
    }

    /// See ``ComingBytes/forget(through:last:)``.
    package mutating func release(through resolved: UInt64, last: UInt64) {
        scripts.forget(through: resolved, last: last)
        copies.forget(through: resolved, last: last)
    }
}
