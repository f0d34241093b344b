package import Primitives

/// How long a node had been in contact with its cluster. A disk snapshot holds an earlier mark than the node's peers remember, or a
/// later one than a peer that was down.
package struct LivenessMark: Equatable, Sendable {
    /// Identifies an unbroken history of the data directory: a node that no peer vouches for begins a higher era.
    package var era: UInt64
    /// Rises with each ``RollbackGuard/beatMilliseconds`` in which the node hears a peer.
    package var count: UInt64

    package init(era: UInt64, count: UInt64) { (self.era, self.count) = (era, count) }

    /// Era 0 stands for none.
    static func encode(_ mark: Self?, into bytes: inout [UInt8]) {
        bytes.append(littleEndian: mark?.era ?? 0)
        bytes.append(littleEndian: mark?.count ?? 0)
    }

    static func read(_ reader: inout ByteReader) throws(DecodingFailure) -> Self? {
        // Neither can overflow afterwards.
        let era = min(try reader.read(UInt64.self, "era"), .max / 2)
        let count = min(try reader.read(UInt64.self, "liveness count"), .max / 2)
        return era == 0 ? nil : Self(era: era, count: count)
    }
}

/// What a node tells a peer at each beat.
package struct LivenessReport: Equatable, Sendable {
    /// The sender's durable mark; `nil` while it doubts its own data directory.
    package var own: LivenessMark?
    /// The receiver's mark, as the sender remembers it.
    package var remembered: LivenessMark?
    /// Whether the sender wants a report at once.
    package var isAsking = false
    /// Whether the sender's probation has kept a group without a leader for a while.
    package var isWaiting = false
    /// The sender's wall clock, for the ``MajorityClock``.
    package var wallMilliseconds: Int64 = 0

    package init(own: LivenessMark?, remembered: LivenessMark?) {
        (self.own, self.remembered) = (own, remembered)
    }

    func encode(into bytes: inout [UInt8]) {
        LivenessMark.encode(own, into: &bytes)
        LivenessMark.encode(remembered, into: &bytes)
        bytes.append((isAsking ? 1 : 0) | (isWaiting ? 2 : 0))
        bytes.append(littleEndian: wallMilliseconds)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        own = try LivenessMark.read(&reader)
        remembered = try LivenessMark.read(&reader)
        let flags = try reader.read(UInt8.self, "liveness flags")
        (isAsking, isWaiting) = (flags & 1 != 0, flags & 2 != 0)
        wallMilliseconds = try reader.readStamp("wall clock")
    }
}

/// The file `liveness`: the node's own mark, and the last that it has heard from each peer.
///
/// The file has two slots, which are overwritten in turn, so a torn write leaves the previous record. In a slot, little-endian: sequence
/// number (`UInt64`), own mark, a count (`UInt16`) of node IDs with their marks, and the CRC-32C of all that.
package struct LivenessRecord: Equatable, Sendable {
    package static let fileName = "liveness"
    package static let fileByteCount = 2 * slotByteCount
    private static let slotByteCount = 4096
    /// As many as fit in a slot.
    static let peerLimit = 160

    private var sequence: UInt64 = 0
    package var own: LivenessMark?
    package var peers = SortedMap<NodeID, LivenessMark>()

    /// The newest intact record of the file. Without one, the record is empty.
    package init(file: [UInt8]) {
        guard file.count == Self.fileByteCount else { return }
        for start in [0, Self.slotByteCount] {
            let slot = Array(file[start..<start + Self.slotByteCount])
            if let found = try? Self(slot: slot), found.sequence > sequence { self = found }
        }
    }

    private init(slot: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(slot)
        sequence = try reader.read(UInt64.self, "sequence")
        own = try LivenessMark.read(&reader)
        for _ in 0..<(try reader.read(UInt16.self, "peers")) {
            let node = NodeID(try reader.read(UInt64.self, "peer"))
            peers[node] = try LivenessMark.read(&reader)
        }
        let end = reader.offset
        guard try reader.read(UInt32.self, "checksum") == crc32c(slot.span.extracting(0..<end))
        else { throw DecodingFailure(what: "checksum", offset: end) }
    }

    /// The next write to the file. After a failed one, `isRetry` keeps the other slot intact.
    package mutating func nextWrite(isRetry: Bool) -> (offset: Int, bytes: [UInt8]) {
        precondition(peers.count <= Self.peerLimit, "marks of \(peers.count) peers")
        sequence &+= isRetry ? 2 : 1
        var bytes: [UInt8] = []
        bytes.append(littleEndian: sequence)
        LivenessMark.encode(own, into: &bytes)
        bytes.append(littleEndian: UInt16(peers.count))
        for (node, mark) in peers {
            bytes.append(littleEndian: node.rawValue)
            LivenessMark.encode(mark, into: &bytes)
        }
        bytes.append(littleEndian: crc32c(bytes.span))
        return (Int(sequence % 2) * Self.slotByteCount, bytes)
    }
}
