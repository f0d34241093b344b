import Primitives

/// Converts between a shard's clock and wall time, both in milliseconds since the epoch.
///
/// The shard's clock never jumps, so that TTLs and leases are safe. After the nodes' clocks were set, it needs 200 times the step to
/// reach them. Meanwhile this type stands for the difference, which shrinks at the same rate. It replaces the assumption that the two
/// are equal wherever a client names or reads an absolute time.
///
/// Invariants: both conversions are monotonic, and `wallTime(of: stamp(of: time))` is `time`, or for one time in 200 a millisecond more.
package struct ClockCorrection: Equatable, Sendable {
    /// The shard's clock is slewed by one part in this number.
    private static var slewDivisor: Int64 { 200 }
    /// The year 3000. Later times can't be corrected without an overflow.
    package static var timeLimit: Int64 { 1 << 45 }

    /// The magnitude is the time at which the two clocks meet. Negative if the shard's is ahead until then, and 0 if it never differed.
    private let end: Int64

    package static var none: Self { Self(end: 0) }

    private init(end: Int64) { self.end = end }

    /// The correction by which `stamp` is `wallTime`.
    package init(wallTime: Int64, at stamp: Int64) {
        let start = min(max(0, stamp), Self.timeLimit)
        let lag = min(max(0, wallTime), Self.timeLimit) - start
        end =
            lag >= 0 ? start + lag * (Self.slewDivisor + 1) : lag * (Self.slewDivisor - 1) - start
    }

    @inline(__always)
    package func wallTime(of stamp: Int64) -> Int64 { end == 0 ? stamp : addingLag(to: stamp) }

    /// The stamp at which it is `time`. A time up to the epoch stays as it is.
    @inline(__always)
    package func stamp(of time: Int64) -> Int64 { end == 0 ? time : removingLag(from: time) }

    /// The same conversions for stored times, where 0 and less stand for none and must not result.
    package func positiveStamp(of time: Int64) -> Int64 {
        time > 0 ? max(1, stamp(of: time)) : time
    }
    package func positiveWallTime(of stamp: Int64) -> Int64 {
        stamp > 0 ? max(1, wallTime(of: stamp)) : stamp
    }

    /// What `other` reads when this clock reads `time`.
    package func convert(_ time: Int64, to other: Self) -> Int64 {
        self == other ? time : other.wallTime(of: stamp(of: time))
    }

    @inline(never)
    private func addingLag(to stamp: Int64) -> Int64 {
        guard stamp < abs(end), stamp > -2 * Self.timeLimit else { return stamp }
        let rest = abs(end) - stamp
        return end > 0
            ? stamp + rest / (Self.slewDivisor + 1) : stamp - rest / (Self.slewDivisor - 1)
    }

    @inline(never)
    private func removingLag(from time: Int64) -> Int64 {
        guard time < abs(end), time > 0 else { return time }
        let rest = abs(end) - time
        return end > 0 ? time - (rest - 1) / Self.slewDivisor : time + (rest + 1) / Self.slewDivisor
    }

    // MARK: Encoding

    /// An `Int64`.
    package func encode(into bytes: inout [UInt8]) { bytes.append(littleEndian: end) }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        end = try reader.read(Int64.self, "clock correction")
        guard end.magnitude <= (Self.timeLimit * (Self.slewDivisor + 2)).magnitude else {
            throw DecodingFailure(what: "clock correction", offset: reader.offset)
        }
    }

    package var stateHash: UInt64 { end == 0 ? 0 : SplitMix64.mix(UInt64(bitPattern: end) ^ 1) }
}
