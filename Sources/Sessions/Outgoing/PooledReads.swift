import Primitives
import RESP

/// Reads of spread keys, of any clients, for the shards that one event loop leads (docs/internals/spread.md).
///
/// `UInt64` number with ``mark`` · `UInt8` flags as in a forwarded request · the requests.
package struct PooledReads {
    /// `UInt64` number · `UInt8` the node's count of event loops · `UInt8` count · for each request, `UInt32` where its reply ends · the replies.
    package struct Reply {
        package let number: UInt64
        package let loopCount: Int
        package let frame: [UInt8]
        private let ends: Range<Int>
        private let limit: Int

        package init(decoding frame: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
            var reader = ByteReader(frame, in: range)
            number = try reader.read(UInt64.self, "batch number") & ~PooledReads.mark
            loopCount = max(1, Int(try reader.read(UInt8.self, "count of event loops")))
            let count = Int(try reader.read(UInt8.self, "request count"))
            ends = try reader.skip(4 * count, "ends of replies")
            (self.frame, limit) = (frame, range.upperBound)
        }

        /// Where ``frame`` has a request's reply; `nil` if it was not served.
        package func range(at position: Int) -> Range<Int>? {
            func end(_ position: Int) -> Int {
                let offset = ends.lowerBound + 4 * position
                return ends.upperBound + Int(frame.span.littleEndian(UInt32.self, at: offset))
            }
            guard 4 * position < ends.count else { return nil }
            let (first, last) = (position == 0 ? ends.upperBound : end(position - 1), end(position))
            return first < last && last <= limit ? first..<last : nil
        }
    }

    package static var countLimit: Int { 128 }
    /// Distinguishes these batches and their replies from those of a ``ReadBatch``.
    private static var mark: UInt64 { 1 << 63 }

    private let number: UInt64
    package let version: RESPVersion
    package let touchesKeys: Bool
    /// Where its frame has the requests.
    package let requests: Range<Int>

    /// Whether the body of a `batch` or `batchReply` item has this format.
    package static func isOne(_ body: Span<UInt8>) -> Bool {
        body.count >= 8 && body.littleEndian(UInt64.self, at: 0) & mark != 0
    }

    package static func flags(of session: borrowing Session) -> UInt8 {
        ForwardFrame.flags(session.version, touchesKeys: session.touchesKeys, isTracked: false)
    }

    /// The caller appends the requests.
    package static func header(number: UInt64, flags: UInt8) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(960)
        bytes.append(littleEndian: number | mark)
        bytes.append(flags)
        return bytes
    }

    package init(decoding frame: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(frame, in: range)
        number = try reader.read(UInt64.self, "batch number")
        let flags = try reader.read(UInt8.self, "RESP version")
        guard let version = RESPVersion(rawValue: flags & ~ForwardFrame.noTouchBit) else {
            throw DecodingFailure(what: "header of pooled reads", offset: range.lowerBound)
        }
        (self.version, touchesKeys) = (version, flags & ForwardFrame.noTouchBit == 0)
        requests = reader.offset..<range.upperBound
    }

    package func encodeReply(_ replies: Span<UInt8>, ends: [UInt32], loopCount: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(addingCapacity: 10 + 4 * ends.count + replies.count) { item in
            item.append(littleEndian: number)
            item.append(UInt8(loopCount))
            item.append(UInt8(ends.count))
            for end in ends { item.append(littleEndian: end) }
            item.append(copying: replies)
        }
        return bytes
    }
}
