import Commands
import Primitives

/// An integer of up to 64 bits at any bit of a string, its highest bit first.
struct BitField {
    /// What becomes of a number that doesn't fit.
    enum Overflow { case wrap, saturate, fail }

    let isSigned: Bool
    private let width: Int
    private let offset: Int

    /// - Parameters:
    ///   - type: As `i16` or `u8`.
    ///   - offset: In bits; behind a `#`, in fields of this width.
    /// - Throws: When one of them is not valid.
    init(type: Span<UInt8>, offset: Span<UInt8>) throws(CommandError) {
        let isSigned = type.byte(at: 0) == UInt8(ascii: "i")
        guard isSigned || type.byte(at: 0) == UInt8(ascii: "u"),
            let width = type.extracting(droppingFirst: 1).decimalInteger(),
            1...(isSigned ? 64 : 63) ~= width
        else {
            throw CommandError(
                "ERR Invalid bitfield type. Use something like i16 u8. "
                    + "Note that u64 is not supported but i64 is.")
        }
        self.isSigned = isSigned
        self.width = Int(width)
        self.offset =
            offset.byte(at: 0) == UInt8(ascii: "#")
            ? try offset.extracting(droppingFirst: 1).bitOffset(unit: Int(width))
            : try offset.bitOffset()
    }

    /// The bytes that hold its bits: 9 at most.
    var byteRange: Range<Int> { offset >> 3..<(offset + width + 7) >> 3 }

    func number(in string: Span<UInt8>) -> Int64 { wrapped(window(in: string) >> trailingBitCount) }

    /// What is stored for `number`; `nil` when nothing is.
    func fit(_ number: Int128, _ overflow: Overflow) -> Int64? {
        let highest = Int128(1) << (isSigned ? width - 1 : width) - 1
        let nearest = min(highest, max(isSigned ? -highest - 1 : 0, number))
        switch overflow {
        case .wrap: return wrapped(number)
        case .saturate: return Int64(nearest)
        case .fail: return nearest == number ? Int64(number) : nil
        }
    }

    /// The bytes of ``byteRange`` with `number` in the field, and zeros behind them.
    func bytes(storing number: Int64, in string: Span<UInt8>) -> InlineArray<9, UInt8> {
        let mask = (Int128(1) << width - 1) << trailingBitCount
        var rest = window(in: string) & ~mask | (Int128(number) << trailingBitCount) & mask
        var bytes = InlineArray<9, UInt8>(repeating: 0)
        for index in (0..<byteRange.count).reversed() {
            bytes[index] = UInt8(truncatingIfNeeded: rest)
            rest >>= 8
        }
        return bytes
    }

    /// How many bits of its last byte are behind the field.
    private var trailingBitCount: Int { -(offset + width) & 7 }

    /// The bytes of ``byteRange`` as one number.
    private func window(in string: Span<UInt8>) -> Int128 {
        var window: Int128 = 0
        for index in byteRange { window = window << 8 | Int128(string.byte(at: index)) }
        return window
    }

    /// The lowest bits of `number`, as many as the field has.
    private func wrapped(_ number: Int128) -> Int64 {
        let top = UInt64(truncatingIfNeeded: number) << (64 - width)
        return isSigned ? Int64(bitPattern: top) >> (64 - width) : Int64(top >> (64 - width))
    }
}
