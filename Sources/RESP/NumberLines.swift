import Primitives

extension [UInt8] {
    /// Appends a line with a number, such as `$3`, which begins a string of three bytes.
    package mutating func append(header type: Unicode.Scalar, _ value: Int64) {
        let (line, first) = longLine(type, value)
        append(copying: line.span.extracting(first...))
    }

    /// Appends a string with its line in front.
    package mutating func append(bulk value: Span<UInt8>) {
        append(header: "$", Int64(value.count))
        append(copying: value)
        append(littleEndian: UInt16(0x0A0D))
    }
}

extension ByteBuffer {
    // MARK: Hot path

    /// Appends a line with a number.
    @inline(__always)
    mutating func append(header type: Unicode.Scalar, _ value: Int64) {
        guard let line = shortLine(type, value) else { return append(longHeader: type, value) }
        append(line.count, of: line.word)
    }

    /// Appends a string with its line in front.
    @inline(__always)
    mutating func append(bulk value: Span<UInt8>) {
        let line = shortLine("$", Int64(value.count))
        if line == nil { append(longHeader: "$", Int64(value.count)) }
        append(line ?? .none, value, ShortBytes(0x0A0D, count: 2))
    }

    @inline(never)
    private mutating func append(longHeader type: Unicode.Scalar, _ value: Int64) {
        let (line, first) = longLine(type, value)
        append(copying: line.span.extracting(first...))
    }
}

/// A line with a number of up to five digits. It is made in a register: bytes that are stored one by one can't be loaded
/// together at once.
@inline(__always)
private func shortLine(_ type: Unicode.Scalar, _ value: Int64) -> ShortBytes? {
    let (first, number) = (UInt64(UInt8(ascii: type)), UInt64(bitPattern: value))
    if number < 10 { return ShortBytes(0x0A0D_3000 | number << 8 | first, count: 4) }
    if number < 100 {
        return ShortBytes(
            0x0A_0D30_3000 | (number % 10) << 16 | (number / 10) << 8 | first, count: 5)
    }
    guard number < 100_000 else { return nil }
    var (line, byteCount): (UInt64, Int) = (0x0A0D, 3)
    var rest = UInt32(truncatingIfNeeded: number)
    repeat {
        line = line << 8 | UInt64(0x30 &+ rest % 10)
        byteCount &+= 1
        rest /= 10
    } while rest > 0
    return ShortBytes(line << 8 | first, count: byteCount)
}

/// A line with any number, written from its end on, and where it begins.
@inline(__always)
private func longLine(
    _ type: Unicode.Scalar, _ value: Int64
) -> (line: InlineArray<23, UInt8>, first: Int) {
    var line = InlineArray<23, UInt8>(repeating: 0x0A)
    var first = 21
    line[first] = 0x0D
    var rest = value.magnitude
    repeat {
        first &-= 1
        line[first] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
        rest /= 10
    } while rest > 0
    if value < 0 {
        first &-= 1
        line[first] = UInt8(ascii: "-")
    }
    line[first &- 1] = UInt8(ascii: type)
    return (line, first &- 1)
}
