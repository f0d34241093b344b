import Keyspace

/// The dense form of a ``HyperLogLog``: 6 bits for each register, the lowest bits of a byte first.
enum DenseRegisters {
    static let byteCount = HyperLogLog.headerByteCount + Register.count * 6 / 8

    static func value(at index: Int, of string: Span<UInt8>) -> UInt8 {
        let (offset, shift) = position(of: index)
        return UInt8(pair(at: offset, of: string) >> shift & 63)
    }

    /// What to write where, to store `register` in `string`.
    static func patch(
        for register: Register, of string: Span<UInt8>
    ) -> (offset: Int, bytes: InlineArray<2, UInt8>) {
        let (offset, shift) = position(of: register.index)
        let pair = pair(at: offset, of: string) & ~(63 << shift) | Int(register.value) << shift
        return (offset, [UInt8(pair & 0xff), UInt8(pair >> 8)])
    }

    /// Calls `body` with the index and the value of each register.
    @inline(__always)
    static func read(_ string: Span<UInt8>, _ body: (Int, UInt8) -> Void) {
        for group in 0..<Register.count / 8 {
            // 8 registers are 6 bytes. The word begins 2 bytes early, so that the last one ends with the string.
            let word = string.littleEndianInteger(at: HyperLogLog.headerByteCount - 2 + group * 6)
            for member in 0..<8 {
                body(
                    group &* 8 &+ member, UInt8(truncatingIfNeeded: word &>> (16 + member * 6)) & 63
                )
            }
        }
    }

    /// Raises each of `values` to that of its register in `string`.
    static func merge(_ string: Span<UInt8>, into values: inout [UInt8]) {
        var values = values.mutableSpan
        read(string) { values[$0] = max(values[$0], $1) }
    }

    static func string(of values: [UInt8]) -> [UInt8] {
        var string = HyperLogLog.header(.dense)
        string.append(addingCapacity: byteCount - string.count) { output in
            for index in stride(from: 0, to: Register.count, by: 4) {
                output.append(values[index] | values[index + 1] << 6)
                output.append(values[index + 1] >> 2 | values[index + 2] << 4)
                output.append(values[index + 2] >> 4 | values[index + 3] << 2)
            }
        }
        return string
    }

    /// The first of two bytes that hold a register, and where in them it begins.
    private static func position(of index: Int) -> (offset: Int, shift: Int) {
        let bit = HyperLogLog.headerByteCount * 8 + index * 6
        let offset = min(bit / 8, byteCount - 2)
        return (offset, bit - offset * 8)
    }

    private static func pair(at offset: Int, of string: Span<UInt8>) -> Int {
        Int(string[offset]) | Int(string[offset + 1]) << 8
    }
}
