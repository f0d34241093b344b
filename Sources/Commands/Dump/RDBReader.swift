import Primitives

/// Reads the numbers and strings that RDB is made of. Every read checks that its bytes are there.
package struct RDBReader: ~Escapable {
    package let bytes: Span<UInt8>
    package private(set) var offset = 0
    /// Whether a read has failed that more bytes might have satisfied.
    package private(set) var hasRunOut = false

    @_lifetime(copy bytes)
    package init(_ bytes: Span<UInt8>) { self.bytes = bytes }

    package var isAtEnd: Bool { offset == bytes.count }

    /// Passes bytes, and returns where they are.
    package mutating func skip(_ byteCount: UInt64) throws(CommandError) -> Range<Int> {
        try require(byteCount)
        let start = offset
        offset += Int(byteCount)
        return start..<offset
    }

    private mutating func require(_ byteCount: UInt64) throws(CommandError) {
        guard byteCount > UInt64(bytes.count - offset) else { return }
        hasRunOut = true
        throw .badFormat
    }

    /// Passes the next byte if it is this one.
    package mutating func skip(if byte: UInt8) -> Bool {
        guard !isAtEnd, bytes[offset] == byte else { return false }
        offset += 1
        return true
    }

    // MARK: Numbers

    package mutating func byte() throws(CommandError) -> UInt8 {
        let place = try skip(1)
        return bytes[place.lowerBound]
    }

    /// A number of 1 to 8 bytes, like the next two.
    package mutating func bigEndian(_ byteCount: UInt64) throws(CommandError) -> UInt64 {
        var number: UInt64 = 0
        for index in try skip(byteCount) { number = number << 8 | UInt64(bytes[index]) }
        return number
    }

    package mutating func littleEndian(_ byteCount: UInt64) throws(CommandError) -> UInt64 {
        try bigEndian(byteCount).byteSwapped >> (64 - 8 * byteCount)
    }

    /// Little-endian, in two's complement.
    package mutating func signed(_ byteCount: UInt64) throws(CommandError) -> Int64 {
        Int64(bitPattern: try bigEndian(byteCount).byteSwapped) >> (64 - 8 * byteCount)
    }

    /// A number whose first byte says how many it takes.
    package mutating func length() throws(CommandError) -> UInt64 {
        let first = try byte()
        switch first {
        case 0..<0x40: return UInt64(first)
        case 0x40..<0x80: return try UInt64(first & 0x3F) << 8 | bigEndian(1)
        case 0x80: return try bigEndian(4)
        case 0x81: return try bigEndian(8)
        default: throw .badFormat
        }
    }

    /// A ``length()`` within bounds that are not negative.
    package mutating func length(in range: ClosedRange<Int>) throws(CommandError) -> Int {
        guard let number = Int(exactly: try length()), range ~= number else { throw .badFormat }
        return number
    }

    /// How many things follow, of which each takes a byte at least.
    package mutating func count() throws(CommandError) -> Int {
        let count = try length()
        try require(count)
        return Int(count)
    }

    // MARK: Strings

    /// Appends the next bytes to `strings`, as one string.
    package mutating func copy(_ byteCount: UInt64, into strings: inout RDBStrings)
        throws(CommandError)
    {
        let range = try skip(byteCount)
        try strings.append(bytes.extracting(range))
    }

    /// Appends a string to `strings`, be it written plainly, as an integer or compressed; returns its index there.
    @discardableResult
    package mutating func string(into strings: inout RDBStrings) throws(CommandError) -> Int {
        if skip(if: 0xC0) {
            try strings.append(signed(1))
        } else if skip(if: 0xC1) {
            try strings.append(signed(2))
        } else if skip(if: 0xC2) {
            try strings.append(signed(4))
        } else if skip(if: 0xC3) {
            let (packedByteCount, byteCount) = (try length(), try length())
            let range = try skip(packedByteCount)
            try strings.append(decompressing: bytes.extracting(range), byteCount: byteCount)
        } else {
            try copy(length(), into: &strings)
        }
        return strings.count - 1
    }
}
