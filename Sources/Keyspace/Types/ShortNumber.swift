import Primitives

/// Numbers in as few bytes as they need: 7 bits in each, the lowest first, and the top bit set in all but the
/// last (LEB128).
enum ShortNumber {
    /// Reads the number at `offset`, and moves past it.
    ///
    /// - Returns: `nil` when the bytes end early, or hold it in more of them than it needs.
    @inline(__always)
    static func read(_ bytes: Span<UInt8>, at offset: inout Int) -> UInt64? {
        guard offset < bytes.count else { return nil }
        let first = bytes[offset]
        offset += 1
        guard first >= 0x80 else { return UInt64(first) }
        return readRest(of: first, in: bytes, at: &offset)
    }

    @inline(never)
    private static func readRest(of first: UInt8, in bytes: Span<UInt8>, at offset: inout Int)
        -> UInt64?
    {
        readRest(of: first) {
            guard offset < bytes.count else { return nil }
            offset += 1
            return bytes[offset - 1]
        }
    }

    private static func readRest(of first: UInt8, _ next: () -> UInt8?) -> UInt64? {
        var number = UInt64(first & 0x7F)
        var shift: UInt64 = 7
        while let byte = next() {
            // The tenth byte has room for one bit.
            guard shift < 63 || byte < 2 else { return nil }
            number |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return byte == 0 ? nil : number }
            shift += 7
        }
        return nil
    }

    /// Reads a count of bytes and where these are, and moves past them.
    static func readRange(_ bytes: Span<UInt8>, at offset: inout Int) -> Range<Int>? {
        guard let count = read(bytes, at: &offset), count <= UInt64(bytes.count - offset) else {
            return nil
        }
        offset += Int(count)
        return offset - Int(count)..<offset
    }

    /// Reads the next number of a snapshot.
    static func read(
        _ reader: inout ByteReader, _ what: String
    ) throws(DecodingFailure) -> UInt64 {
        let start = reader.offset
        let first = try reader.read(UInt8.self, what)
        guard first >= 0x80 else { return UInt64(first) }
        let number = readRest(of: first) { try? reader.read(UInt8.self, what) }
        guard let number else { throw DecodingFailure(what: what, offset: start) }
        return number
    }

    /// Reads a count of bytes in a snapshot, and where these are.
    static func readRange(
        _ reader: inout ByteReader, _ what: String
    ) throws(DecodingFailure) -> Range<Int> {
        let start = reader.offset
        let count = try read(&reader, what)
        guard count <= UInt64(reader.remainingByteCount) else {
            throw DecodingFailure(what: what, offset: start)
        }
        return try reader.skip(Int(count), what)
    }

    static func byteCount(_ number: UInt64) -> Int {
        max(1, (70 - number.leadingZeroBitCount) / 7)
    }

    /// A number for one that may be below 0, small when that is near to 0.
    static func unsigned(_ number: Int64) -> UInt64 {
        UInt64(bitPattern: number << 1 ^ number >> 63)
    }

    /// The number that ``unsigned(_:)`` was given.
    static func signed(_ number: UInt64) -> Int64 {
        Int64(bitPattern: number >> 1) ^ -Int64(bitPattern: number & 1)
    }
}

extension [UInt8] {
    mutating func append(short number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(truncatingIfNeeded: rest))
    }

    /// Appends a count of bytes, and the bytes.
    mutating func append(shortCounted bytes: Span<UInt8>) {
        append(short: UInt64(bytes.count))
        append(copying: bytes)
    }
}

/// A few short numbers that take no memory of their own.
struct ShortNumbers {
    private var bytes = InlineArray<60, UInt8>(repeating: 0)
    private var count = 0

    /// At most 60 bytes; a number takes up to 10.
    var span: Span<UInt8> {
        @_lifetime(borrow self)
        get { bytes.span.extracting(0..<count) }
    }

    mutating func append(_ number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            bytes[count] = UInt8(truncatingIfNeeded: rest) | 0x80
            count += 1
            rest >>= 7
        }
        bytes[count] = UInt8(truncatingIfNeeded: rest)
        count += 1
    }
}
