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
        var words = InlineArray<3, UInt64>(repeating: 0)
        for index in 0..<Self.digitCount {
            let (decimal, letter) = (digits[index] &- 0x30, (digits[index] | 0x20) &- 0x61)
            guard decimal < 10 || letter < 6 else { return nil }
            words[index / 16] =
                words[index / 16] << 4 | UInt64(decimal < 10 ? decimal : letter + 10)
        }
        self.words = (words[0], words[1], words[2])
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
