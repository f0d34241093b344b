extension Span<UInt8> {
    /// The integer that these bytes are the decimal form of; `nil` for anything else, leading zeros,
    /// spaces and `+` included (Redis: `string2ll`).
    @inline(always)
    package func decimalInteger() -> Int64? {
        // Key counts, timeouts and increments mostly have one digit.
        if count == 1, case let digit = self[0] &- UInt8(ascii: "0"), digit <= 9 {
            return Int64(digit)
        }
        return longerDecimalInteger()
    }

    @usableFromInline @inline(never)
    func longerDecimalInteger() -> Int64? {
        guard 2...20 ~= count else { return nil }
        let isNegative = self[0] == UInt8(ascii: "-")
        let start = isNegative ? 1 : 0
        guard UInt8(ascii: "1")...UInt8(ascii: "9") ~= self[start] else { return nil }
        var magnitude: UInt64 = 0
        for index in start..<count {
            let digit = self[index] &- UInt8(ascii: "0")
            guard digit <= 9 else { return nil }
            let (product, overflow) = magnitude.multipliedReportingOverflow(by: 10)
            let (sum, carry) = product.addingReportingOverflow(UInt64(digit))
            guard !overflow, !carry else { return nil }
            magnitude = sum
        }
        if isNegative {
            guard magnitude <= Int64.min.magnitude else { return nil }
            return Int64(truncatingIfNeeded: 0 &- magnitude)
        }
        return Int64(exactly: magnitude)
    }
}
