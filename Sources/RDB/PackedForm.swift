import Commands

/// The ways in which Redis packs several elements into one string.
enum PackedForm {
    case listpack
    case ziplist
    case intset
    case zipmap

    static let endMark: UInt8 = 0xFF

    /// Appends the elements to `strings`, integers as their text. All sizes and counts in `bytes` must be right.
    func read(_ bytes: Span<UInt8>, into strings: inout RDBStrings) throws(CommandError) {
        var reader = RDBReader(bytes)
        switch self {
        case .listpack: try reader.listpack(into: &strings)
        case .ziplist: try reader.ziplist(into: &strings)
        case .intset: try reader.intset(into: &strings)
        case .zipmap: try reader.zipmap(into: &strings)
        }
        guard reader.isAtEnd else { throw .badFormat }
    }
}

extension RDBReader {
    /// `UInt32` bytes, `UInt16` elements, each element with its ``BackLength``, the end mark.
    fileprivate mutating func listpack(into strings: inout RDBStrings) throws(CommandError) {
        guard try littleEndian(4) == bytes.count else { throw .badFormat }
        let (count, first) = (try littleEndian(2), strings.count)
        while !skip(if: PackedForm.endMark) {
            let start = offset
            try listpackElement(into: &strings)
            let back = BackLength(offset - start, isPadded: !isAtEnd && bytes[offset] == 0)
            for index in 0..<back.byteCount where !skip(if: back[index]) { throw .badFormat }
        }
        guard count == UInt16.max || count == strings.count - first else { throw .badFormat }
    }

    private mutating func listpackElement(into strings: inout RDBStrings) throws(CommandError) {
        let tag = try bigEndian(1)
        switch tag {
        case 0..<0x80: try strings.append(Int64(tag))
        case 0x80..<0xC0: try copy(tag & 0x3F, into: &strings)
        case 0xC0..<0xE0:
            let bits = Int64(try (tag & 0x1F) << 8 | bigEndian(1))
            try strings.append(bits < 4096 ? bits : bits - 8192)
        case 0xE0..<0xF0: try copy((tag & 0x0F) << 8 | bigEndian(1), into: &strings)
        case 0xF0: try copy(littleEndian(4), into: &strings)
        case 0xF1...0xF3: try strings.append(signed(tag - 0xF1 + 2))
        case 0xF4: try strings.append(signed(8))
        default: throw .badFormat
        }
    }

    /// `UInt32` bytes, `UInt32` offset of the last element, `UInt16` elements, each element behind the size of the one
    /// before, the end mark.
    fileprivate mutating func ziplist(into strings: inout RDBStrings) throws(CommandError) {
        guard try littleEndian(4) == bytes.count else { throw .badFormat }
        let (lastOffset, count, first) = (try littleEndian(4), try littleEndian(2), strings.count)
        var previous = offset
        while !skip(if: PackedForm.endMark) {
            let start = offset
            guard try zipLength() == start - previous else { throw .badFormat }
            try ziplistElement(into: &strings)
            previous = start
        }
        guard lastOffset == previous, count == UInt16.max || count == strings.count - first else {
            throw .badFormat
        }
    }

    private mutating func ziplistElement(into strings: inout RDBStrings) throws(CommandError) {
        let tag = try bigEndian(1)
        switch tag {
        case 0..<0x40: try copy(tag, into: &strings)
        case 0x40..<0x80: try copy((tag & 0x3F) << 8 | bigEndian(1), into: &strings)
        case 0x80: try copy(bigEndian(4), into: &strings)
        case 0xFE: try strings.append(signed(1))
        case 0xC0: try strings.append(signed(2))
        case 0xF0: try strings.append(signed(3))
        case 0xD0: try strings.append(signed(4))
        case 0xE0: try strings.append(signed(8))
        case 0xF1...0xFD: try strings.append(Int64(tag - 0xF1))
        default: throw .badFormat
        }
    }

    /// `UInt32` bytes of a number, `UInt32` count, the numbers in ascending order.
    fileprivate mutating func intset(into strings: inout RDBStrings) throws(CommandError) {
        let width = try littleEndian(4)
        guard width == 2 || width == 4 || width == 8 else { throw .badFormat }
        var previous: Int64?
        for _ in 0..<(try littleEndian(4)) {
            let number = try signed(width)
            if let previous, previous >= number { throw .badFormat }
            try strings.append(number)
            previous = number
        }
    }

    /// `UInt8` fields, each name and value with its length, the end mark. A value may have unused bytes behind it.
    fileprivate mutating func zipmap(into strings: inout RDBStrings) throws(CommandError) {
        let (count, first) = (Int(try byte()), strings.count)
        while !skip(if: PackedForm.endMark) {
            try copy(zipLength(), into: &strings)
            let (byteCount, unusedByteCount) = (try zipLength(), try bigEndian(1))
            try copy(byteCount, into: &strings)
            _ = try skip(unusedByteCount)
        }
        guard count == 254 || count * 2 == strings.count - first else { throw .badFormat }
    }

    private mutating func zipLength() throws(CommandError) -> UInt64 {
        if skip(if: PackedForm.endMark) { throw .badFormat }
        return try littleEndian(skip(if: 0xFE) ? 4 : 1)
    }
}

extension RDBReader {
    /// Reads a string that has a packed form, and appends its elements to `strings`.
    mutating func unpack(_ form: PackedForm, into strings: inout RDBStrings) throws(CommandError) {
        var packed = RDBStrings(byteLimit: strings.byteLimit)
        do throws(CommandError) {
            try string(into: &packed)
            try form.read(packed[0], into: &strings)
        } catch {
            // No elements account for the work of decompressing it.
            try strings.charge(min(packed.byteCount, strings.byteLimit - strings.byteCount))
            strings.refusedByteCount += packed.refusedByteCount
            throw error
        }
    }
}
