import Keyspace

/// A string as a row of bits. Bit 0 is the highest of the first byte; all bits behind the string's end are 0.
extension Span<UInt8> {
    func bit(at offset: Int) -> Bool { byte(at: offset >> 3) & (0x80 >> (offset & 7)) != 0 }

    func byte(at index: Int) -> UInt8 { index < count ? self[index] : 0 }

    /// How many of `bits`, which lie within the string, are 1.
    func countOnes(in bits: Range<Int>) -> Int {
        guard !bits.isEmpty else { return 0 }
        let bytes = extracting(bits.lowerBound >> 3..<(bits.upperBound + 7) >> 3)
        var total = 0
        for word in 0..<bytes.count / 8 {
            total &+= bytes.littleEndianInteger(at: word &* 8).nonzeroBitCount
        }
        for index in bytes.count & ~7..<bytes.count { total += bytes[index].nonzeroBitCount }
        let before = bytes[0] >> (8 - bits.lowerBound & 7)
        let behind = bytes[bytes.count - 1] << ((bits.upperBound - 1) & 7 + 1)
        return total - before.nonzeroBitCount - behind.nonzeroBitCount
    }

    /// The first of `bits`, which lie within the string, that is `wanted`.
    func firstOffset(of wanted: Bool, in bits: Range<Int>) -> Int? {
        let unwanted: Int64 = wanted ? 0 : -1
        let end = (bits.upperBound + 7) >> 3
        var index = bits.lowerBound >> 3
        var mask: UInt8 = 0xff >> (bits.lowerBound & 7)
        while index < end {
            let matches = (wanted ? self[index] : ~self[index]) & mask
            if matches != 0 {
                let offset = index * 8 + matches.leadingZeroBitCount
                return offset < bits.upperBound ? offset : nil
            }
            mask = 0xff
            index += 1
            while index + 8 <= end, littleEndianInteger(at: index) == unwanted { index += 8 }
        }
        return nil
    }
}
