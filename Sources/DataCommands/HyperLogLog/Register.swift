import Keyspace

/// One of the counters of a HyperLogLog. An element's hash chooses a register and a value; the register keeps the
/// highest value that it was given.
struct Register {
    private static let indexBitCount = 14
    static let count = 1 << indexBitCount
    static let highestValue = 64 - indexBitCount + 1

    let index: Int
    let value: UInt8
}

extension Register {
    init(element: Span<UInt8>) {
        let hash = Self.hash(element)
        index = Int(hash % UInt64(Self.count))
        value = UInt8(min(Self.highestValue, (hash >> Self.indexBitCount).trailingZeroBitCount + 1))
    }

    /// The registers that are not 0, in their order, from the values of all.
    static func list(_ values: [UInt8]) -> [Register] {
        values.enumerated().compactMap { $1 > 0 ? Register(index: $0, value: $1) : nil }
    }

    /// Austin Appleby's MurmurHash64A, with the seed that Redis uses.
    private static func hash(_ bytes: Span<UInt8>) -> UInt64 {
        let factor: UInt64 = 0xc6a4_a793_5bd1_e995
        func folded(_ word: UInt64) -> UInt64 { word ^ word >> 47 }
        var hash = 0xadc8_3b19 ^ UInt64(bytes.count) &* factor
        let tail = bytes.count & ~7
        for offset in stride(from: 0, to: tail, by: 8) {
            let word = UInt64(bitPattern: bytes.littleEndianInteger(at: offset))
            hash = (hash ^ folded(word &* factor) &* factor) &* factor
        }
        for index in tail..<bytes.count { hash ^= UInt64(bytes[index]) << ((index - tail) * 8) }
        if tail < bytes.count { hash &*= factor }
        return folded(folded(hash) &* factor)
    }
}
