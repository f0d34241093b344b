import Commands
import Primitives

/// Writes a listpack (``PackedForm``).
struct ListpackWriter {
    private(set) var bytes = [UInt8](repeating: 0, count: 6)
    private var count = 0
    /// See ``BackLength/init(_:isPadded:)``.
    private let isPadded: Bool
    /// False if an element's encoding depends on `isPadded`.
    private(set) var isPortable = true

    init(isPadded: Bool) { self.isPadded = isPadded }

    mutating func append(_ number: Int) {
        let start = bytes.count
        if 0..<128 ~= number {
            bytes.append(UInt8(number))
        } else if -4096..<4096 ~= number {
            bytes.append(littleEndian: UInt16(0xC000 | number & 0x1FFF).byteSwapped)
        } else if let narrow = Int32(exactly: number) {
            bytes.append(0xF3)
            bytes.append(littleEndian: narrow)
        } else {
            bytes.append(0xF4)
            bytes.append(littleEndian: Int64(number))
        }
        endElement(from: start)
    }

    mutating func append(_ string: Span<UInt8>) {
        if let number = string.decimalInteger() { return append(Int(number)) }
        let start = bytes.count
        if string.count < 64 {
            bytes.append(UInt8(0x80 | string.count))
        } else if string.count < 4096 {
            bytes.append(littleEndian: UInt16(0xE000 | string.count).byteSwapped)
        } else {
            bytes.append(0xF0)
            bytes.append(littleEndian: UInt32(string.count))
        }
        bytes.append(copying: string)
        endElement(from: start)
    }

    /// Makes ``bytes`` complete.
    mutating func end() {
        bytes.append(PackedForm.endMark)
        bytes.store(littleEndian: UInt32(bytes.count), at: 0)
        bytes.store(littleEndian: UInt16(clamping: count), at: 4)
    }

    private mutating func endElement(from start: Int) {
        let back = BackLength(bytes.count - start, isPadded: isPadded)
        if back.byteCount != BackLength(bytes.count - start, isPadded: !isPadded).byteCount {
            isPortable = false
        }
        for index in 0..<back.byteCount { bytes.append(back[index]) }
        count += 1
    }
}

/// The size of a listpack's element as it is written behind it: 7 bits a byte, the highest first.
struct BackLength {
    private let size: Int
    let byteCount: Int

    /// `isPadded`: as Redis before 8.8 has it, with a byte more for the greatest size of 2, 3 and 4 bytes.
    init(_ size: Int, isPadded: Bool) {
        self.size = size
        let measured = isPadded && size > 127 ? size + 1 : size
        byteCount = (Int.bitWidth - measured.leadingZeroBitCount + 6) / 7
    }

    subscript(index: Int) -> UInt8 {
        UInt8(size >> (7 * (byteCount - 1 - index)) & 0x7F) | (index == 0 ? 0 : 0x80)
    }
}
