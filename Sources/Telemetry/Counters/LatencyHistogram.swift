/// How often durations fell into each of ``LatencyBuckets``.
package struct LatencyHistogram: Equatable, Sendable {
    package private(set) var counts = [UInt64](repeating: 0, count: LatencyBuckets.count)
    package private(set) var total: UInt64 = 0
    package private(set) var nanoseconds: UInt64 = 0

    package init() {}

    package mutating func add(nanoseconds duration: UInt64) {
        counts[LatencyBuckets.index(nanoseconds: duration)] += 1
        total += 1
        nanoseconds &+= duration
    }

    package mutating func add(_ other: Self) {
        for index in counts.indices { counts[index] += other.counts[index] }
        total += other.total
        nanoseconds &+= other.nanoseconds
    }

    /// What was added after `earlier`, a former state of this histogram.
    package func since(_ earlier: Self) -> Self {
        var rest = self
        for index in counts.indices { rest.counts[index] -= earlier.counts[index] }
        rest.total -= earlier.total
        rest.nanoseconds &-= earlier.nanoseconds
        return rest
    }
}

/// Buckets for durations, four in each doubling: from a microsecond to some hours.
package enum LatencyBuckets {
    package static let count = 4 * 34 + 1
    private static let smallestExponent = 10

    /// The bucket of a duration.
    package static func index(nanoseconds: UInt64) -> Int {
        let exponent = 63 - max(nanoseconds, 1).leadingZeroBitCount
        guard exponent >= smallestExponent else { return 0 }
        let quarter = Int(nanoseconds >> UInt64(exponent - 2) & 3)
        return min((exponent - smallestExponent) * 4 + quarter + 1, count - 1)
    }

    /// Where a bucket ends, in nanoseconds.
    package static func end(of index: Int) -> UInt64 {
        guard index > 0 else { return 1 << smallestExponent }
        let (octave, quarter) = (index - 1).quotientAndRemainder(dividingBy: 4)
        return UInt64(5 + quarter) << UInt64(octave + smallestExponent - 2)
    }

    /// The buckets that end where a doubling does.
    package static let octaves = stride(from: 0, to: count, by: 4)

    /// The end of the bucket in which the percentile lies; 0 without any counts.
    package static func percentile(_ percent: Double, of counts: ArraySlice<UInt64>) -> UInt64 {
        let total = counts.reduce(0, +)
        guard total > 0 else { return 0 }
        let wanted = max(1, UInt64((Double(total) * percent / 100).rounded(.up)))
        var sum: UInt64 = 0
        for (index, count) in counts.enumerated() {
            sum += count
            if sum >= wanted { return end(of: index) }
        }
        return end(of: count - 1)
    }
}
