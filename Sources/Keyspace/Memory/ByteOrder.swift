import Glibc

extension Span<UInt8> {
    /// Below 0 when these bytes come before `other`, byte by byte; 0 when they are the same.
    package func order(to other: Span<UInt8>) -> Int {
        let common = Swift.min(count, other.count)
        let order = unsafe withUnsafeBytes { one in
            unsafe other.withUnsafeBytes { other in
                guard let one = one.baseAddress, let other = other.baseAddress else { return 0 }
                return Int(unsafe memcmp(one, other, common))
            }
        }
        return order == 0 ? count - other.count : order
    }

    package func isSame(as other: Span<UInt8>) -> Bool {
        count == other.count && order(to: other) == 0
    }

    /// The number at `offset`, its lowest byte first.
    package func littleEndianInteger(at offset: Int) -> Int64 {
        precondition(offset >= 0 && offset + 8 <= count, "a number at \(offset) of \(count) bytes")
        return Int64(
            littleEndian: unsafe bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: Int64.self))
    }
}
