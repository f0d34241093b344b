import CLua
import Primitives

/// The SHA-1 of a text, by which clients name a script.
package struct ScriptID: Comparable, Sendable {
    /// Its first 16 digits, the next 16 and the last 8.
    private let words: (UInt64, UInt64, UInt64)

    private static let digitCount = 40

    /// `nil` unless these are 40 hexadecimal digits, of either case.
    package init?(digits: Span<UInt8>) {
        guard digits.count == Self.digitCount else { return nil }
        var parts = InlineArray<5, UInt64>(repeating: 0)
        for index in 0..<5 {
            guard
                let part = Self.value(
                    ofDigits: digits.littleEndian(UInt64.self, at: 8 * index).byteSwapped)
            else { return nil }
            parts[index] = part
        }
        words = (parts[0] << 32 | parts[1], parts[2] << 32 | parts[3], parts[4])
    }

    /// Of eight digits at once, the first in the highest place.
    @inline(__always)
    private static func value(ofDigits word: UInt64) -> UInt64? {
        let ones: UInt64 = 0x0101_0101_0101_0101
        // Sets the high bit of each byte below 128 that is at least `least`.
        func isAtLeast(_ least: UInt64, _ word: UInt64) -> UInt64 {
            word &+ ones &* (0x80 &- least)
        }
        let lowered = word | ones &* 0x20
        let decimals = isAtLeast(0x30, word) & ~isAtLeast(0x3A, word)
        let letters = isAtLeast(0x61, lowered) & ~isAtLeast(0x67, lowered)
        guard (decimals | letters) & ~word & (ones &* 0x80) == ones &* 0x80 else { return nil }
        var value = (word & (ones &* 0x0F)) &+ (letters >> 7 & ones) &* 9
        value = (value | value >> 4) & 0x00FF_00FF_00FF_00FF
        value = (value | value >> 8) & 0x0000_FFFF_0000_FFFF
        return (value | value >> 16) & 0xFFFF_FFFF
    }

    package init(of text: Span<UInt8>) {
        var digits = [UInt8](repeating: 0, count: Self.digitCount)
        unsafe martlet_lua_sha1(martlet_lua_bytes(text), &digits)
        guard let id = ScriptID(digits: digits.span) else {
            preconditionFailure("a SHA-1 of other digits")
        }
        self = id
    }

    /// In lower case.
    package var digits: [UInt8] {
        [(words.0, 16), (words.1, 16), (words.2, 8)].flatMap { word, count in
            let text = String(word, radix: 16).utf8
            return [UInt8](repeating: UInt8(ascii: "0"), count: count - text.count) + text
        }
    }

    package var stateHash: UInt64 { SplitMix64.mix(words.0) }

    package static func == (left: Self, right: Self) -> Bool { left.words == right.words }

    package static func < (left: Self, right: Self) -> Bool { left.words < right.words }
}
