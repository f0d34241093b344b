import Primitives
import RESP

/// Plain reads that a node or proxy sends to one event loop, outside any forwarding stream (docs/internals/consensus.md).
///
/// `UInt64` number with its top bit set · ``Options`` · the requests. A batch without requests is a probe.
package struct ReadBatch: Sendable {
    /// `UInt32` the client's bound in milliseconds · `UInt32` the greatest age that the state may have, in microseconds.
    package struct Staleness: Equatable, Sendable {
        package let boundMilliseconds: Int
        /// Less than the bound after the client's own write.
        package let ageNanoseconds: UInt64

        package init(boundMilliseconds: Int, ageNanoseconds: UInt64) {
            (self.boundMilliseconds, self.ageNanoseconds) = (boundMilliseconds, ageNanoseconds)
        }
    }

    /// `UInt8` flags as in a forwarded request · `UInt8` ``database`` and a ``Staleness``, each if a flag says so.
    ///
    /// Below feature version 16, only the RESP version and ``touchesKeys`` may be set.
    package struct Options: Equatable, Sendable {
        package let version: RESPVersion
        package let touchesKeys: Bool
        /// The database whose follower serves the batch; `nil` for spread keys, which their leaders serve.
        package var database: DatabaseID?
        package var staleness: Staleness?
        /// Whether the item's connection has sent all the reads, so that the slow log can name it.
        package var isOfOneClient = false

        package init(version: RESPVersion, touchesKeys: Bool) {
            (self.version, self.touchesKeys) = (version, touchesKeys)
        }

        fileprivate init(reading reader: inout ByteReader) throws(DecodingFailure) {
            let flags = try reader.read(UInt8.self, "flags of a read batch")
            let known = ForwardFrame.noTouchBit | stalenessBit | databaseBit | oneClientBit
            guard let version = RESPVersion(rawValue: flags & ~known) else {
                throw DecodingFailure(what: "flags of a read batch", offset: reader.offset)
            }
            self.init(version: version, touchesKeys: flags & ForwardFrame.noTouchBit == 0)
            isOfOneClient = flags & oneClientBit != 0
            if flags & databaseBit != 0 {
                database = DatabaseID(rawValue: try reader.read(UInt8.self, "database"))
                guard database?.slot != nil else {
                    throw DecodingFailure(what: "database of a read batch", offset: reader.offset)
                }
            }
            guard flags & stalenessBit != 0 else { return }
            staleness = Staleness(
                boundMilliseconds: Int(try reader.read(UInt32.self, "staleness bound")),
                ageNanoseconds: 1000 * UInt64(try reader.read(UInt32.self, "age")))
        }

        /// The start of a batch. The caller appends the requests.
        package func header(number: UInt64) -> [UInt8] {
            var bytes: [UInt8] = []
            bytes.reserveCapacity(960)
            bytes.append(littleEndian: number | mark)
            bytes.append(
                ForwardFrame.flags(version, touchesKeys: touchesKeys, isTracked: false)
                    | (database == nil ? 0 : databaseBit) | (staleness == nil ? 0 : stalenessBit)
                    | (isOfOneClient ? oneClientBit : 0))
            if let database { bytes.append(database.rawValue) }
            if let staleness {
                bytes.append(littleEndian: UInt32(clamping: staleness.boundMilliseconds))
                bytes.append(littleEndian: UInt32(clamping: staleness.ageNanoseconds / 1000))
            }
            return bytes
        }
    }

    /// `UInt64` number · `UInt8` ``loopCount`` · `UInt8` count · for each request, `UInt32` where its reply ends · the replies.
    package struct Reply {
        package let number: UInt64
        /// The node's count of event loops; 0 from a follower that can't serve reads now.
        package let loopCount: Int
        package let frame: [UInt8]
        private let ends: Range<Int>
        private let limit: Int

        package init(decoding frame: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
            var reader = ByteReader(frame, in: range)
            number = try reader.read(UInt64.self, "batch number") & ~mark
            loopCount = Int(try reader.read(UInt8.self, "count of event loops"))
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
    /// Longer replies are forwarded, so that the leader paces them.
    package static var replyByteLimit: Int { 256 << 10 }

    private let number: UInt64
    package let options: Options
    /// The frame that it came in, and where that has the requests.
    package let frame: [UInt8]
    package let requests: Range<Int>

    /// The reply that makes a sender of release 0.4.0 forward its reads, if `body` is a batch in that release's format for followers.
    package static func refusal(ofOldFormat body: Span<UInt8>) -> [UInt8]? {
        guard body.count >= 8, body.littleEndian(UInt64.self, at: 0) & mark == 0 else { return nil }
        return [UInt8](copying: body.extracting(first: 8)) + [UInt8](repeating: 0, count: 9)
    }

    package init(decoding frame: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(frame, in: range)
        number = try reader.read(UInt64.self, "batch number")
        options = try Options(reading: &reader)
        (self.frame, requests) = (frame, reader.offset..<range.upperBound)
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

private var mark: UInt64 { 1 << 63 }
private var stalenessBit: UInt8 { 32 }
private var databaseBit: UInt8 { 16 }
private var oneClientBit: UInt8 { 8 }
