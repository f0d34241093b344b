import Primitives

/// The number by which the elements of a collection are sorted; those with the same one are sorted by their bytes. In a
/// list it is 0, and sorts nothing. Snapshots hold these numbers: they never change.
enum ElementOrder {
    private static let signBit: UInt64 = 1 << 63
    private static let integerBound: Int64 = 1 << 50
    /// Those of members that are no small integers begin here.
    static let firstHashed: UInt64 = 1 << 51

    /// Of a set's member. Integers come first and in their order, as small sets of Redis have them; others go by a hash.
    /// It is a cursor of `SSCAN` too, so it stays below 2⁵³, which a JavaScript client can count.
    static func of(member: Span<UInt8>) -> UInt64 {
        if member.count > 0, member[0] <= UInt8(ascii: "9"), let number = member.decimalInteger(),
            number.magnitude < integerBound
        {
            return UInt64(number + integerBound)
        }
        return firstHashed | Entry.hash(of: member, secret: 0) >> 32
    }

    /// Of a sorted set's member. -0 counts as 0.
    static func of(score: Double) -> UInt64 {
        let magnitude = score.magnitude.bitPattern
        return score < 0 ? signBit - magnitude : signBit + magnitude
    }

    static func score(of order: UInt64) -> Double {
        order < signBit ? -Double(bitPattern: signBit - order) : Double(bitPattern: order - signBit)
    }

    static func isOfScore(_ order: UInt64) -> Bool {
        of(score: -.infinity)...of(score: .infinity) ~= order
    }
}

/// The order of a score without the zeros at its end, of which small integers have many: a count of bytes, and these.
struct ShortOrder {
    private var storage = InlineArray<9, UInt8>(repeating: 0)

    init(_ order: UInt64) {
        storage[0] = UInt8(Self.byteCount(of: order) - 1)
        for index in 1...8 { storage[index] = UInt8(truncatingIfNeeded: order >> (64 - 8 * index)) }
    }

    static func byteCount(of order: UInt64) -> Int { 9 - order.trailingZeroBitCount / 8 }

    var bytes: Span<UInt8> {
        @_lifetime(borrow self)
        get { storage.span.extracting(0..<1 + Int(storage[0])) }
    }

    /// The order that `bytes` begin with.
    static func read(_ bytes: Span<UInt8>) -> UInt64 {
        var order: UInt64 = 0
        for index in 0..<Int(bytes[0]) { order |= UInt64(bytes[index + 1]) &<< (56 &- 8 &* index) }
        return order
    }

    /// What follows it.
    @_lifetime(copy bytes)
    static func skip(_ bytes: Span<UInt8>) -> Span<UInt8> {
        bytes.extracting(1 + Int(bytes[0])..<bytes.count)
    }
}
