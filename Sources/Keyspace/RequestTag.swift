import Primitives

/// Identifies a forwarded request in the log and in a ``BlockedClientQueue``, so that any replica can record its reply.
///
/// Encoding: `UInt64` attempt · `UInt32` number · `UInt8` 1 for RESP3, else 0.
package struct RequestTag: Equatable, Sendable {
    package static var byteCount: Int { 13 }
    package static var none: Self { Self(attempt: 0, number: 0, isRESP3: false) }

    /// Unique in the cluster; 0 for a request without a tag.
    package var attempt: UInt64
    package var number: UInt32
    package var isRESP3: Bool

    package init(attempt: UInt64, number: UInt32, isRESP3: Bool) {
        (self.attempt, self.number, self.isRESP3) = (attempt, number, isRESP3)
    }

    @inline(__always)
    package init(in bytes: Span<UInt8>, at offset: Int) {
        attempt = bytes.littleEndian(UInt64.self, at: offset)
        number = bytes.littleEndian(UInt32.self, at: offset + 8)
        isRESP3 = bytes[offset + 12] != 0
    }

    package var isSet: Bool { attempt != 0 }

    /// The tag of the attempt's next request.
    package var next: Self { Self(attempt: attempt, number: number &+ 1, isRESP3: isRESP3) }

    @inline(__always)
    package func encode(into bytes: inout ByteBuffer) {
        bytes.append(8, of: attempt)
        bytes.append(5, of: UInt64(number) | (isRESP3 ? 1 << 32 : 0))
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: attempt)
        bytes.append(littleEndian: number)
        bytes.append(isRESP3 ? 1 : 0)
    }
}
