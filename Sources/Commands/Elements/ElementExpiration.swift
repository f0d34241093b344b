import Keyspace

/// When fields of a hash or members of a set are to end, as an argument says it.
package enum ElementExpiration {
    /// The latest deadline (Redis: `HFE_MAX_ABS_TIME_MSEC`).
    package static let limit: Int64 = (1 << 46) - 1

    /// The deadline that an argument says; it may be in the past.
    ///
    /// - Parameters:
    ///   - text: The argument.
    ///   - unit: What it counts.
    ///   - isRelative: Whether it counts from `now`; else from the epoch.
    ///   - command: The command's name.
    ///   - now: The time, in milliseconds since the epoch.
    ///   - correction: The shard's.
    /// - Returns: The deadline on the shard's clock.
    /// - Throws: The error to answer.
    package static func deadline(
        _ text: Span<UInt8>, _ unit: Expiration.Unit, isRelative: Bool, command: String, now: Int64,
        correction: ClockCorrection
    ) throws(CommandError) -> Int64 {
        let time = try text.integerArgument()
        guard time >= 0 else { throw CommandError("ERR invalid expire time, must be >= 0") }
        let scale: Int64 = unit == .seconds ? 1000 : 1
        let start = isRelative ? now : 0
        guard time <= limit / scale, time * scale <= limit - start else {
            throw .invalidExpireTime(command)
        }
        return isRelative
            ? now + time * scale : min(limit, max(0, correction.stamp(of: time * scale)))
    }
}
