/// A number in decimal, without an allocation.
package struct DecimalText {
    private var digits = InlineArray<20, UInt8>(repeating: 0)
    private var first = 20

    package init(_ value: Int64) {
        var rest = value.magnitude
        repeat {
            let (quotient, digit) = rest.quotientAndRemainder(dividingBy: 10)
            first -= 1
            digits[first] = UInt8(ascii: "0") + UInt8(digit)
            rest = quotient
        } while rest > 0
        if value < 0 {
            first -= 1
            digits[first] = UInt8(ascii: "-")
        }
    }

    package var bytes: Span<UInt8> {
        @_lifetime(borrow self)
        get { digits.span.extracting(first..<20) }
    }
}
