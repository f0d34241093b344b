import Primitives

/// How far the home shard's clock is ahead of each owner's, as the round trips of loans have shown. It replaces a fixed tolerance of 20 ms.
///
/// One round trip only bounds the difference, so the bounds of recent ones are intersected. Deadlines are shifted once these exclude zero.
///
/// Invariant: an owner's bounds are within those of its last round trip.
struct OwnerClocks {
    enum Finding: Equatable {
        /// The clocks may be equal, and differ by less than a request takes to commit.
        case equal
        case different
        /// A quicker round trip could tell.
        case uncertain
    }

    /// Clocks are read in milliseconds.
    private static let rounding: Int64 = 1
    private static let tolerance: Int64 = 3
    /// Each of two shard clocks may be slewed by 0.5 %.
    private static let millisecondsPerDrift = 100

    private var known = SortedMap<GroupID, (bounds: ClosedRange<Int64>, at: Instant)>()

    /// Records that the difference lay within `measured`, in milliseconds.
    mutating func note(_ measured: ClosedRange<Int64>, of owner: GroupID, now: Instant) -> Finding {
        var (bounds, since) = (measured, now)
        if let earlier = known[owner] {
            let drift = Int64(now.milliseconds(since: earlier.at) / Self.millisecondsPerDrift)
            let widened = earlier.bounds.lowerBound - drift...earlier.bounds.upperBound + drift
            // Without an overlap, one of the clocks has jumped.
            if widened.overlaps(measured) { bounds = widened.clamped(to: measured) }
            // Frequent loans must not round the drift away.
            if drift == 0 { since = earlier.at }
        }
        known[owner] = (bounds, since)
        if bounds.lowerBound > Self.rounding || bounds.upperBound < -Self.rounding {
            return .different
        }
        return bounds.upperBound > Self.tolerance ? .uncertain : .equal
    }
}
