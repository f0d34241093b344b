import Primitives

/// `byte` in lower case if it is an ASCII letter.
package func lowercased(_ byte: UInt8) -> UInt8 {
    UInt8(ascii: "A")...UInt8(ascii: "Z") ~= byte ? byte | 0x20 : byte
}

extension Span<UInt8> {
    /// Whether these bytes are `word` but for the case of ASCII letters.
    package func equalsIgnoringCase(_ word: StaticString) -> Bool { equalsIgnoringCase(word.bytes) }

    /// The same for a word that is not written where this is called.
    package func equalsIgnoringCase(text: String) -> Bool { equalsIgnoringCase(text.utf8.span) }

    func equalsIgnoringCase(_ other: Span<UInt8>) -> Bool {
        guard other.count == count else { return false }
        for index in 0..<count where lowercased(self[index]) != lowercased(other[index]) {
            return false
        }
        return true
    }

    /// The same for a literal of up to 8 bytes, which compiles to a comparison with a constant. Only for frequent options, because
    /// inlining it costs build time.
    @inline(__always)
    package func isKeyword(_ word: StaticString) -> Bool {
        precondition(word.utf8CodeUnitCount <= 8, "a keyword of more than 8 bytes")
        return count == word.utf8CodeUnitCount
            && lowercasedWord(from: 0) == word.bytes.lowercasedWord(from: 0)
    }

    /// Up to 8 bytes from `start` on, in lower case, the first in the lowest place.
    @inline(__always)
    func lowercasedWord(from start: Int) -> UInt64 {
        let rest = extracting(start...)
        let word: UInt64
        if rest.count >= 4 {
            // The two may overlap.
            let second = Swift.min(rest.count, 8) &- 4
            word =
                UInt64(rest.littleEndianWord(at: 0)) | UInt64(rest.littleEndianWord(at: second))
                &<< (8 &* second)
        } else if rest.count > 0 {
            let (middle, last) = (rest.count >> 1, rest.count &- 1)
            word =
                UInt64(rest[0]) | UInt64(rest[middle]) &<< (8 &* middle) | UInt64(rest[last])
                &<< (8 &* last)
        } else {
            word = 0
        }
        // The highest bit of each byte from `A` to `Z`, which is moved to the bit of lower case.
        let ones: UInt64 = 0x0101_0101_0101_0101
        let low = word & (ones &* 0x7F)
        let upper = (low &+ ones &* 0x3F) & ~(low &+ ones &* 0x25) & ~word & (ones &* 0x80)
        return word | upper >> 2
    }

    package func equals(_ other: Span<UInt8>) -> Bool {
        guard count == other.count else { return false }
        for index in 0..<count where self[index] != other[index] { return false }
        return true
    }

    /// An integer within bounds; `name` is the argument's, for the error.
    package func number(_ name: String, in range: ClosedRange<Int64>) throws(CommandError) -> Int64
    {
        guard let number = decimalInteger(), range.contains(number) else {
            throw CommandError(
                "ERR \(name) must be an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// A number of milliseconds up to 2⁵³, which a JavaScript client can count; so it can be added to a time.
    package func duration(_ name: String, from lowest: Int64 = 1) throws(CommandError) -> Int64 {
        try number(name, in: lowest...1 << 53)
    }

    /// As ``decimalInteger()``, for an argument.
    package func integerArgument() throws(CommandError) -> Int64 {
        guard let value = decimalInteger() else { throw .notInteger }
        return value
    }
}

extension Span<UInt8> {
    /// An integer from `least` on; `error` is what is said of anything else.
    package func integer(from least: Int, else error: CommandError) throws(CommandError) -> Int {
        guard let number = decimalInteger(), number >= least else { throw error }
        return Int(number)
    }

    /// A score or a weight: infinite ones too, but none that only becomes infinite or 0 by rounding.
    package func score(else error: CommandError = .notFloat) throws(CommandError) -> Double {
        if let number = decimalInteger() { return Double(number) }
        guard count > 0, self[0] > UInt8(ascii: " "), let read = DoubleText.read(self),
            !read.value.isNaN, !(read.isOutOfRange && (read.value == 0 || read.value.isInfinite))
        else { throw error }
        return read.value
    }

    /// A time-out in seconds, as milliseconds; 0 stands for none.
    package func timeout() throws(CommandError) -> Int64 {
        let seconds = try score(else: CommandError("ERR timeout is not a float or out of range"))
        let milliseconds = (seconds * 1000).rounded(.up)
        guard milliseconds >= 0 else { throw CommandError("ERR timeout is negative") }
        guard milliseconds < 0x1p62 else { throw CommandError("ERR timeout is out of range") }
        return Int64(milliseconds)
    }
}

extension CommandError {
    package static let notPositive = CommandError("ERR value is out of range, must be positive")
}
