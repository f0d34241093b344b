import Keyspace

/// A stream's ID as text, `ms-seq`, without an allocation.
struct StreamIDText {
    private static let byteCount = 41

    private var characters = InlineArray<41, UInt8>(repeating: 0)
    private var first = byteCount

    init(_ id: StreamID) {
        put(id.sequence)
        first -= 1
        characters[first] = UInt8(ascii: "-")
        put(id.milliseconds)
    }

    private mutating func put(_ number: UInt64) {
        var rest = number
        repeat {
            let (quotient, digit) = rest.quotientAndRemainder(dividingBy: 10)
            first -= 1
            characters[first] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: digit)
            rest = quotient
        } while rest > 0
    }

    var bytes: Span<UInt8> {
        @_lifetime(borrow self)
        get { characters.span.extracting(first..<Self.byteCount) }
    }
}
