/// What was taken of a key's rate limits, and when.
///
/// Each limit counts in buckets of about a 64th of its period, of which only those are kept in which something was
/// taken. What was taken counts until the period has passed since the last millisecond of its bucket.
///
/// As a key's value, in short numbers: for each limit, the one with the shortest period first, its period in
/// milliseconds, how many buckets it has, and for each of these its number, less that of the one before it, and what
/// was taken. A limit with one bucket takes about ten bytes.
/// A limit with a phase begins with 0 and that phase. Only a transfer between shards gives it one, from feature version 15 on.
package struct RateValue: Equatable, Sendable {
    /// A limit's period and what may be taken in it are at most this, as all durations are.
    package static let greatestNumber: Int64 = 1 << 53
    /// How many buckets a period may touch.
    private static let bucketCount: Int64 = 65

    private struct Bucket: Equatable, Sendable {
        /// That of its limit, in milliseconds.
        var period: Int64
        /// Buckets of this period since the epoch.
        var number: Int64
        /// Above 0.
        var amount: Int64
        /// By how many milliseconds all buckets of its limit begin later; less than their width.
        var phase: Int64

        /// How many milliseconds a bucket has: nothing counts longer than a 64th of the period too long.
        static func milliseconds(ofPeriod period: Int64) -> Int64 { period / 64 + 1 }

        /// From when on what was taken is free again, in milliseconds since the epoch.
        var end: Int64 { (number + 1) * Self.milliseconds(ofPeriod: period) - 1 + period + phase }
    }

    /// Those of all limits, by their periods, and the oldest of each first.
    private var buckets: [Bucket] = []

    package init() {}

    /// - Parameter bytes: A key's value.
    package init(_ bytes: Span<UInt8>) {
        guard let value = Self(reading: bytes) else { preconditionFailure("damaged rate limits") }
        self = value
    }

    /// `nil` when the bytes are none.
    init?(reading bytes: Span<UInt8>) {
        var offset = 0
        while offset < bytes.count {
            var phase: Int64 = 0
            if bytes[offset] == 0 {
                offset += 1
                guard let number = Self.readNumber(bytes, at: &offset), number > 0 else {
                    return nil
                }
                phase = number
            }
            guard let period = Self.readNumber(bytes, at: &offset), period <= Self.greatestNumber,
                period > buckets.last?.period ?? 0, phase < Bucket.milliseconds(ofPeriod: period),
                let count = Self.readNumber(bytes, at: &offset), 1...Self.bucketCount ~= count
            else { return nil }
            let first = buckets.count
            // With room for the one in which is taken next.
            buckets.reserveCapacity(first + Int(count) + 1)
            var number: Int64 = 0
            for place in 0..<count {
                guard let step = Self.readNumber(bytes, at: &offset), step > 0 || place == 0,
                    step <= Int64.max - number,
                    let amount = Self.readNumber(bytes, at: &offset),
                    1...Self.greatestNumber ~= amount
                else { return nil }
                number += step
                buckets.append(Bucket(period: period, number: number, amount: amount, phase: phase))
            }
            guard number < Int64.max / 4 / Bucket.milliseconds(ofPeriod: period),
                number - buckets[first].number < Self.bucketCount
            else { return nil }
        }
    }

    private static func readNumber(_ bytes: Span<UInt8>, at offset: inout Int) -> Int64? {
        guard let number = ShortNumber.read(bytes, at: &offset), number <= UInt64(Int64.max) else {
            return nil
        }
        return Int64(number)
    }

    static func isValid(_ bytes: Span<UInt8>) -> Bool {
        Self(reading: bytes).map { !$0.isEmpty } ?? false
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(16 + 4 * buckets.count)
        var (index, number) = (0, Int64(0))
        while index < buckets.count {
            let bucket = buckets[index]
            if index == 0 || buckets[index - 1].period != bucket.period {
                if bucket.phase > 0 {
                    bytes.append(0)
                    bytes.append(short: UInt64(bucket.phase))
                }
                bytes.append(short: UInt64(bucket.period))
                bytes.append(short: UInt64(buckets.count { $0.period == bucket.period }))
                number = 0
            }
            bytes.append(short: UInt64(bucket.number - number))
            bytes.append(short: UInt64(bucket.amount))
            number = bucket.number
            index += 1
        }
        return bytes
    }

    // MARK: Look

    /// Whether nothing was taken of any limit.
    package var isEmpty: Bool { buckets.isEmpty }

    /// Whether the encoding needs feature version 15.
    var hasPhase: Bool { buckets.contains { $0.phase > 0 } }

    /// Of how many limits something was taken.
    package var limitCount: Int {
        var (count, period) = (0, Int64(0))
        for bucket in buckets where bucket.period != period {
            (count, period) = (count + 1, bucket.period)
        }
        return count
    }

    /// When all is free again: the deadline of the key.
    package var end: Int64 {
        var end = Int64.min
        for bucket in buckets { end = max(end, bucket.end) }
        return end
    }

    /// When all of the limit of this period is free again; ``Swift/Int64/min`` when nothing was taken.
    package func end(ofPeriod period: Int64) -> Int64 {
        buckets.last { $0.period == period }?.end ?? .min
    }

    /// How much of the limit of this period is not free at `now`.
    package func taken(ofPeriod period: Int64, at now: Int64) -> Int64 {
        var sum: Int64 = 0
        for bucket in buckets where bucket.period == period && bucket.end > now {
            sum += bucket.amount
        }
        return sum
    }

    /// When `amount` of what is taken of the limit of this period at `now` will be free.
    package func time(whenFree amount: Int64, ofPeriod period: Int64, after now: Int64) -> Int64 {
        var rest = amount
        for bucket in buckets where bucket.period == period && bucket.end > now {
            rest -= bucket.amount
            if rest <= 0 { return bucket.end }
        }
        return max(now, end(ofPeriod: period))
    }

    // MARK: Change

    /// Takes `amount` of the limit of this period, or gives it back if it is below 0. What is free at `now` is
    /// forgotten.
    package mutating func take(_ amount: Int64, ofPeriod period: Int64, at now: Int64) {
        buckets.removeAll { $0.end <= now }
        guard amount > 0 else { return giveBack(-amount, ofPeriod: period) }
        let next = buckets.firstIndex { $0.period > period } ?? buckets.count
        let hasBuckets = next > 0 && buckets[next - 1].period == period
        let phase = hasBuckets ? buckets[next - 1].phase : 0
        let number = (now - phase) / Bucket.milliseconds(ofPeriod: period)
        // The clock may be behind what another shard has written.
        if hasBuckets, buckets[next - 1].number >= number {
            buckets[next - 1].amount += amount
        } else {
            buckets.insert(
                Bucket(period: period, number: number, amount: amount, phase: phase), at: next)
        }
    }

    /// Moves all times exactly; `nil` if one would leave the valid range.
    ///
    /// Rounding down to whole buckets would free a limit early, and rounding up would add a bucket with every loan.
    func shifted(by milliseconds: Int64) -> RateValue? {
        var result = self
        for (index, bucket) in buckets.enumerated() {
            let width = Bucket.milliseconds(ofPeriod: bucket.period)
            let (start, overflows) = (bucket.number * width + bucket.phase).addingReportingOverflow(
                milliseconds)
            guard !overflows, start >= 0, start / width < Int64.max / 4 / width else { return nil }
            result.buckets[index].number = start / width
            result.buckets[index].phase = start % width
        }
        return result
    }

    /// Frees what was taken last, as far as there is anything.
    private mutating func giveBack(_ amount: Int64, ofPeriod period: Int64) {
        var rest = amount
        while rest > 0, let index = buckets.lastIndex(where: { $0.period == period }) {
            let freed = min(rest, buckets[index].amount)
            buckets[index].amount -= freed
            if buckets[index].amount == 0 { buckets.remove(at: index) }
            rest -= freed
        }
    }
}
