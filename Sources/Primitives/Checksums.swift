import CPrimitives

/// CRC-32C, the checksum of everything Martlet writes to disk or to a peer.
package func crc32c(_ bytes: Span<UInt8>, continuing crc: UInt32 = 0) -> UInt32 {
    unsafe bytes.withUnsafeBytes { unsafe martlet_crc32c(crc, $0.baseAddress, $0.count) }
}

/// CRC-16/XMODEM, polynomial 0x1021 (Redis Cluster specification, appendix A).
///
/// Eight bytes at a time, each by a table of its own (Kounavis and Berry, "A systematic approach to
/// building high performance software-based CRC generators", 2005).
package func crc16(_ bytes: Span<UInt8>) -> UInt16 {
    let tables = crc16Tables.span
    var crc: UInt16 = 0
    var index = 0
    while index &+ 8 <= bytes.count {
        crc = crc16(
            of: bytes.littleEndian(UInt64.self, at: index), after: crc, byteCount: 8, tables)
        index &+= 8
    }
    if index &+ 4 <= bytes.count {
        crc = crc16(of: UInt64(bytes.littleEndianWord(at: index)), after: crc, byteCount: 4, tables)
        index &+= 4
    }
    while index < bytes.count {
        crc = crc << 8 ^ tables[Int(UInt8(truncatingIfNeeded: crc >> 8) ^ bytes[index])]
        index &+= 1
    }
    return crc
}

/// One step, for the low bytes of a word.
@inline(__always)
private func crc16(of word: UInt64, after crc: UInt16, byteCount: Int, _ tables: Span<UInt16>)
    -> UInt16
{
    let word = word ^ UInt64(crc.byteSwapped)
    var next: UInt16 = 0
    for place in 0..<byteCount {
        next ^= tables[(byteCount - 1 - place) << 8 | Int(word &>> (8 * place) & 0xFF)]
    }
    return next
}

/// Eight tables of 256. Table n, counted from 0, has the checksum of each byte followed by n zeros.
private let crc16Tables: InlineArray<2048, UInt16> = InlineArray { index in
    var crc = UInt16(index & 0xFF) << 8
    for _ in 0..<8 * (index >> 8 + 1) { crc = crc & 0x8000 != 0 ? crc << 1 ^ 0x1021 : crc << 1 }
    return crc
}

/// CRC-64 with Jones's polynomial, the checksum of Redis's `DUMP` and RDB files; eight bytes at a time, as ``crc16(_:)``.
/// `start` is the checksum of the bytes before these.
package func crc64(_ bytes: Span<UInt8>, after start: UInt64 = 0) -> UInt64 {
    let owner = crc64Tables
    let tables = owner.span
    var crc = start
    var index = 0
    while index + 8 <= bytes.count {
        let word =
            crc ^ UInt64(bytes.littleEndianWord(at: index))
            ^ UInt64(bytes.littleEndianWord(at: index + 4)) << 32
        crc = 0
        for place in 0..<8 { crc ^= tables[(7 - place) << 8 | Int(word &>> (8 * place) & 0xFF)] }
        index += 8
    }
    while index < bytes.count {
        crc = crc >> 8 ^ tables[Int(UInt8(truncatingIfNeeded: crc) ^ bytes[index])]
        index += 1
    }
    return crc
}

/// Laid out as ``crc16Tables``.
private let crc64Tables: [UInt64] = (0..<2048).map { (index: Int) in
    var crc = UInt64(index & 0xFF)
    for _ in 0..<8 * (index >> 8 + 1) {
        crc = crc & 1 != 0 ? crc >> 1 ^ 0x95AC_9329_AC4B_C9B5 : crc >> 1
    }
    return crc
}

extension SlotID {
    /// The slot of `key`: of its hash tag where it has a non-empty one, else of the whole key.
    package init(key: Span<UInt8>) {
        self.init(crc16(key.extracting(Self.hashTag(of: key))) & 0x3FFF)
    }

    /// The shortest hash tag of the slot, two bytes.
    ///
    /// The checksum of two bytes is their product with x to the 16th, modulo the polynomial; so it is taken back by 16
    /// divisions by x.
    package var shortestTag: [UInt8] {
        for highBits in 0..<4 as Range<UInt16> {
            var bytes = rawValue | highBits << 14
            for _ in 0..<16 { bytes = bytes & 1 == 0 ? bytes >> 1 : (bytes ^ 0x1021) >> 1 | 0x8000 }
            let tag = [UInt8(bytes >> 8), UInt8(truncatingIfNeeded: bytes)]
            if !tag.contains(UInt8(ascii: "}")) { return tag }
        }
        preconditionFailure("slot \(rawValue) has no hash tag of two bytes")
    }

    /// The part of `key` that decides its slot (Redis Cluster specification, "Hash tags").
    @inline(__always)
    package static func hashTag(of key: Span<UInt8>) -> Range<Int> {
        let whole = 0..<key.count
        guard let open = key.firstIndex(of: UInt8(ascii: "{"), from: 0),
            let close = key.firstIndex(of: UInt8(ascii: "}"), from: open &+ 1), close > open &+ 1
        else { return whole }
        return open &+ 1..<close
    }
}

extension Span<UInt8> {
    /// Looks at eight bytes at a time (Warren, Hacker's Delight, 6-1).
    @inline(__always)
    fileprivate func firstIndex(of byte: UInt8, from start: Int) -> Int? {
        var index = start
        while index &+ 8 <= count {
            let word = littleEndian(UInt64.self, at: index) ^ 0x0101_0101_0101_0101 &* UInt64(byte)
            let zeros = (word &- 0x0101_0101_0101_0101) & ~word & 0x8080_8080_8080_8080
            if zeros != 0 { return index &+ zeros.trailingZeroBitCount >> 3 }
            index &+= 8
        }
        while index < count {
            if self[index] == byte { return index }
            index &+= 1
        }
        return nil
    }
}
