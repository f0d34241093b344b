/// Converts the times of a transferred value from one shard's clock to another's.
struct ClockShift {
    let milliseconds: Int64
    /// When the value was encoded, and when it is stored.
    let sourceTime: Int64
    let targetTime: Int64

    /// A time that had passed stays in the past. The extremes mean "always" and "never": they are kept, and no other time becomes one.
    func convert(_ time: Int64) -> Int64 {
        guard time != .min, time != .max else { return time }
        let (sum, overflows) = time.addingReportingOverflow(milliseconds)
        var shifted = overflows ? (milliseconds < 0 ? Int64.min : Int64.max) : sum
        if time <= sourceTime { shifted = min(shifted, targetTime) }
        return min(max(shifted, Int64.min + 1), Int64.max - 1)
    }

    func convert(_ mark: CacheMark) -> CacheMark {
        CacheMark(
            staleTime: convert(mark.staleTime), token: mark.token,
            leaseEnd: mark.leaseEnd == 0 ? 0 : convert(mark.leaseEnd))
    }

    /// Converts a valid value of bytes; `nil` if it stays as it is.
    func convert(_ value: Span<UInt8>, of type: ValueType) -> [UInt8]? {
        if type == .lock { return LockValue(value).mappingEnds { convert($0) }.bytes }
        guard type == .rate, milliseconds != 0 else { return nil }
        return RateValue(value).shifted(by: milliseconds)?.encoded
    }
}
