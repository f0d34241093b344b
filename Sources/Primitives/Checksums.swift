import CPrimitives

/// CRC-32C, the checksum of everything Martlet writes to disk or to a peer.
package func crc32c(_ bytes: Span<UInt8>, continuing crc: UInt32 = 0) -> UInt32 {
    unsafe bytes.withUnsafeBytes { unsafe martlet_crc32c(crc, $0.baseAddress, $0.count) }
}

/// CRC-16/XMODEM, polynomial 0x1021 (Redis Cluster specification, appendix A).
package func crc16(_ bytes: Span<UInt8>) -> UInt16 {
    unsafe bytes.withUnsafeBytes { unsafe martlet_crc16($0.baseAddress, $0.count) }
}

/// CRC-64 with Jones's polynomial, the checksum of Redis's `DUMP` and RDB files; eight bytes at a time, each by a table of its own.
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

/// Eight tables of 256. Table n, counted from 0, has the checksum of each byte followed by n zeros.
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
        self.init(unsafe key.withUnsafeBytes { unsafe martlet_slot($0.baseAddress, $0.count) })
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
    package static func hashTag(of key: Span<UInt8>) -> Range<Int> {
        let tag = unsafe key.withUnsafeBytes { unsafe martlet_hash_tag($0.baseAddress, $0.count) }
        return tag.start..<tag.end
    }
}
