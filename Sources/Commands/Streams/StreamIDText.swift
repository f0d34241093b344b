import Keyspace

/// A stream's ID as text, `ms-seq`, without an allocation.
package struct StreamIDText {
    private static let byteCount = 41

    private var characters = InlineArray<41, UInt8>(repeating: 0)
    private var first = byteCount

    package init(_ id: StreamID) {
        put(id.sequence)
        first -= 1
        characters[first] = UInt8(ascii: "-")
        put(id.milliseconds)
    }

    private mutating func put(_ number: UInt64) {
        var (rest, index) = (number, first)
        while rest >= 100 {
            let pair = rest % 100
            // Exact below 100, and cheaper than a division of bytes.
            let tens = (pair &* 103) &>> 10
            rest /= 100
            index &-= 2
            characters[index] = UInt8(truncatingIfNeeded: 0x30 &+ tens)
            characters[index &+ 1] = UInt8(truncatingIfNeeded: 0x30 &+ pair &- 10 &* tens)
        }
        repeat {
            index &-= 1
            characters[index] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        } while rest > 0
        first = index
    }

    package var bytes: Span<UInt8> {
        @_lifetime(borrow self)
        get { characters.span.extracting(first..<Self.byteCount) }
    }
}
