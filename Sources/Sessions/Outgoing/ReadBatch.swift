import Primitives
import RESP
import ShardState

/// One client's consecutive reads, which its node or proxy delegates to a follower (docs/internals/consensus.md).
///
/// `UInt64` number · `UInt8` database · `UInt8` flags as in a forwarded request · a ``Staleness`` if a flag says so · the requests. A batch without requests is a probe.
package struct ReadBatch: Sendable {
    /// `UInt64` number · `UInt8` 1 if the follower had a read index · `UInt32` requests served · `UInt32` their byte count · their replies.
    package struct Reply {
        package let number: UInt64
        package var hadReadIndex = false
        package var count = 0
        package var requestByteCount = 0

        package init(number: UInt64) { self.number = number }

        /// Leaves `reader` at the replies.
        package init(reading reader: inout ByteReader) throws(DecodingFailure) {
            number = try reader.read(UInt64.self, "batch number")
            hadReadIndex = try reader.read(UInt8.self, "batch outcome") == 1
            count = Int(try reader.read(UInt32.self, "request count"))
            requestByteCount = Int(try reader.read(UInt32.self, "byte count"))
        }

        package func encode(_ replies: Span<UInt8>) -> [UInt8] {
            var bytes: [UInt8] = []
            bytes.append(addingCapacity: 17 + replies.count) { item in
                item.append(littleEndian: number)
                item.append(hadReadIndex ? 1 : 0)
                item.append(littleEndian: UInt32(count))
                item.append(littleEndian: UInt32(requestByteCount))
                item.append(copying: replies)
            }
            return bytes
        }
    }

    /// `UInt32` the client's bound in milliseconds · `UInt32` the greatest age that the state may have, in microseconds.
    package struct Staleness: Sendable {
        package let boundMilliseconds: Int
        /// Less than the bound after the client's own write.
        package let ageNanoseconds: UInt64

        package init(boundMilliseconds: Int, ageNanoseconds: UInt64) {
            (self.boundMilliseconds, self.ageNanoseconds) = (boundMilliseconds, ageNanoseconds)
        }
    }

    private static var stalenessBit: UInt8 { 32 }

    package let number: UInt64
    package let staleness: Staleness?
    package let location: KeyLocation
    package let version: RESPVersion
    package let touchesKeys: Bool
    /// The frame that it came in, and where that has the requests.
    package let frame: [UInt8]
    package let requests: Range<Int>

    package init(decoding frame: [UInt8], in range: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(frame, in: range)
        number = try reader.read(UInt64.self, "batch number")
        let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database"))
        let flags = try reader.read(UInt8.self, "RESP version")
        guard let database, let slot = database.slot,
            let version = RESPVersion(
                rawValue: flags & ~(ForwardFrame.noTouchBit | Self.stalenessBit))
        else { throw DecodingFailure(what: "header of a read batch", offset: range.lowerBound) }
        staleness =
            flags & Self.stalenessBit == 0
            ? nil
            : Staleness(
                boundMilliseconds: Int(try reader.read(UInt32.self, "staleness bound")),
                ageNanoseconds: 1000 * UInt64(try reader.read(UInt32.self, "age")))
        location = KeyLocation(slot: slot, database: database)
        (self.version, touchesKeys) = (version, flags & ForwardFrame.noTouchBit == 0)
        (self.frame, requests) = (frame, reader.offset..<range.upperBound)
    }

    package static func encode(
        _ requests: Span<UInt8>, number: UInt64, staleness: Staleness? = nil,
        of session: borrowing Session
    ) -> [UInt8] {
        let database = session.database
        let flags = ForwardFrame.flags(
            session.version, touchesKeys: session.touchesKeys, isTracked: false)
        var bytes: [UInt8] = []
        bytes.append(addingCapacity: 18 + requests.count) { item in
            item.append(littleEndian: number)
            item.append(database.rawValue)
            item.append(staleness == nil ? flags : flags | stalenessBit)
            if let staleness {
                item.append(littleEndian: UInt32(clamping: staleness.boundMilliseconds))
                item.append(littleEndian: UInt32(clamping: staleness.ageNanoseconds / 1000))
            }
            item.append(copying: requests)
        }
        return bytes
    }
}
