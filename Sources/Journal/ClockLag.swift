package import Primitives

/// How far a shard's clock is behind this node's wall clock during one term; negative if it is ahead.
///
/// A shard's clock can lose time in an election, and never jumps. Its leader closes the gap at a fixed rate, so one point describes it.
package struct ClockLag: Equatable, Sendable {
    /// `ShardClock` is slewed by one part in this number.
    private static let slewDivisor: Int64 = 200
    /// A smaller lag can't be told from the delay of heartbeats.
    private static let noiseMilliseconds: Int64 = 20

    /// The shard's clock at the first measurement.
    package let start: Int64
    private var milliseconds: Int64
    /// Wall time minus boot time, which changes when the wall clock is set.
    private let wallOffset: Int64

    /// One measurement: the shard's clock reads `stamp` now.
    package init(stamp: Int64, now: Moment) {
        (start, milliseconds) = (stamp, now.wallMilliseconds - stamp)
        wallOffset = now.wallMilliseconds - now.boot.wholeMilliseconds
    }

    package func wallTime(of stamp: Int64) -> Int64 {
        guard abs(milliseconds) >= Self.noiseMilliseconds else { return stamp }
        return stamp + milliseconds.signum() * max(0, abs(milliseconds) - slew(until: stamp))
    }

    /// Takes in a later measurement of the same term; `nil` if the wall clock was set in between.
    func refined(by later: ClockLag) -> ClockLag? {
        guard abs(later.wallOffset - wallOffset) < 5 * Self.noiseMilliseconds else { return nil }
        // A delayed heartbeat can only overstate the lag.
        var refined = self
        refined.milliseconds = min(
            milliseconds, max(0, later.milliseconds) + slew(until: later.start))
        return refined
    }

    private func slew(until stamp: Int64) -> Int64 { max(0, stamp - start) / Self.slewDivisor }

    func encode(into bytes: inout [UInt8]) {
        for number in [start, milliseconds, wallOffset] { bytes.append(littleEndian: number) }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        start = try reader.readStamp("start of a clock lag")
        milliseconds = try reader.read(Int64.self, "clock lag")
        wallOffset = try reader.read(Int64.self, "wall clock offset")
    }
}
