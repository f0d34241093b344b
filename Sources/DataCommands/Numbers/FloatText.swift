/// The text of an ``ExtendedFloat``: without an allocation for one below 2^64.
struct FloatText {
    /// What one is in units of the last decimal.
    static let unit: UInt128 = 100_000_000_000_000_000
    /// A sign, twenty digits, a point and seventeen decimals, written from the end.
    private var short = InlineArray<39, UInt8>(repeating: 0)
    private var first = 39
    /// Instead of ``short``, unless it is empty.
    private var long: [UInt8] = []

    var bytes: Span<UInt8> {
        @_lifetime(borrow self)
        get { long.isEmpty ? short.span.extracting(first...) : long.span }
    }

    /// What reading or writing a number's text counts for in ``CommandReport/work``: each byte as much as
    /// four, since the arithmetic on thousands of digits takes longer than their copy.
    static func work(on text: Span<UInt8>) -> Int { 4 * text.count }

    /// - Parameters:
    ///   - digits: In ASCII.
    ///   - isNegative: Whether a sign comes before them.
    init(_ digits: [UInt8], isNegative: Bool) {
        long = isNegative ? [UInt8(ascii: "-")] + digits : digits
    }

    /// - Parameters:
    ///   - number: In units of the last decimal; less than 2^64 without them.
    ///   - isNegative: Whether a sign comes before it, unless it is 0.
    init(_ number: UInt128, isNegative: Bool) {
        let (whole, decimals) = number.quotientAndRemainder(dividingBy: Self.unit)
        if decimals > 0 {
            // With a one in front, so that the zeros behind the point are written too.
            var rest = UInt64(decimals + Self.unit)
            while rest.isMultiple(of: 10) { rest /= 10 }
            while rest > 9 { put(digitOf: &rest) }
            put(UInt8(ascii: "."))
        }
        var rest = UInt64(whole)
        repeat { put(digitOf: &rest) } while rest > 0
        if isNegative, number > 0 { put(UInt8(ascii: "-")) }
    }

    private mutating func put(digitOf rest: inout UInt64) {
        let (quotient, digit) = rest.quotientAndRemainder(dividingBy: 10)
        put(UInt8(ascii: "0") + UInt8(digit))
        rest = quotient
    }

    private mutating func put(_ byte: UInt8) {
        first -= 1
        short[first] = byte
    }
}
