import Primitives

/// What the key of a sharded stream holds: how the entries are spread over partitions.
///
/// A partition is a stream of its own, in a slot of its own, with a key that clients don't see. See
/// docs/decisions/0028.
package struct StreamSharding: Equatable, Sendable {
    /// Tells the stream from others that the slot has had; see ``ExecutionContext/nextToken()``.
    package var incarnation: UInt64
    package var partitionCount: Int
    /// The field of an entry whose value chooses the partition.
    package var field: [UInt8]
    /// Whether all partitions have been made.
    package var isReady = false
    /// Whether the partitions have the dead letters of the stream's work queues.
    package var holdsDeadLetters = false

    /// How many partitions there may be: the last three digits of an ID name one.
    package static let partitionLimit = 1000

    package init(incarnation: UInt64, partitionCount: Int, field: [UInt8]) {
        self.incarnation = incarnation
        self.partitionCount = partitionCount
        self.field = field
    }

    // MARK: As bytes

    private static let headerByteCount = 11
    private static let readyBit: UInt8 = 1
    private static let deadLettersBit: UInt8 = 2

    /// `nil` when the bytes are none.
    package init?(_ bytes: Span<UInt8>) {
        guard bytes.count > Self.headerByteCount else { return nil }
        incarnation = (0..<8).reduce(0) { $0 | UInt64(bytes[$1]) << UInt64(8 * $1) }
        partitionCount = Int(bytes[8]) | Int(bytes[9]) << 8
        let flags = bytes[10]
        field = [UInt8](copying: bytes.extracting(Self.headerByteCount...))
        isReady = flags & Self.readyBit != 0
        holdsDeadLetters = flags & Self.deadLettersBit != 0
        guard 1...Self.partitionLimit ~= partitionCount,
            flags & ~(Self.readyBit | Self.deadLettersBit) == 0
        else { return nil }
    }

    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: incarnation)
        bytes.append(littleEndian: UInt16(partitionCount))
        bytes.append((isReady ? Self.readyBit : 0) | (holdsDeadLetters ? Self.deadLettersBit : 0))
        return bytes + field
    }

    // MARK: Partitions

    /// The partition of an entry, by the value that its field has.
    package func partition(of value: Span<UInt8>) -> Int { Int(crc16(value)) % partitionCount }

    /// The partition that an entry with this ID is in; `nil` when there can't be such an entry.
    package func partition(of id: StreamID) -> Int? {
        let number = Int(id.sequence % UInt64(Self.partitionLimit))
        return number < partitionCount ? number : nil
    }

    /// The key of a partition of a stream whose own key has the slot `home`. The partitions' slots are spread evenly.
    package func key(of partition: Int, home: SlotID) -> [UInt8] {
        let distance = partition * SlotID.count / partitionCount
        let slot = SlotID(UInt16((Int(home.rawValue) + distance) % SlotID.count))
        var key: [UInt8] = []
        key.reserveCapacity(PartitionKey.byteCount)
        key.append(UInt8(ascii: "{"))
        key.append(contentsOf: slot.shortestTag)
        key.append(UInt8(ascii: "}"))
        key.append(holdsDeadLetters ? PartitionKey.deadLettersMark : PartitionKey.entriesMark)
        key.append(littleEndian: home.rawValue)
        key.append(littleEndian: incarnation)
        return key
    }
}

/// Tells a sharded stream from all others: the slot of its key, which of those that the slot has had it is, and whether it
/// has the dead letters of another one.
package struct ShardedStreamOrigin: Hashable, Sendable {
    package var slot: UInt16
    package var incarnation: UInt64
    package var holdsDeadLetters: Bool

    package init(slot: UInt16, incarnation: UInt64, holdsDeadLetters: Bool) {
        self.slot = slot
        self.incarnation = incarnation
        self.holdsDeadLetters = holdsDeadLetters
    }
}

/// What the keys of partitions look like: a hash tag of two bytes, a mark, and what tells the stream from others.
package enum PartitionKey {
    fileprivate static let entriesMark: UInt8 = 1
    static let deadLettersMark: UInt8 = 2
    fileprivate static let byteCount = 15
    private static let markIndex = 4

    package static func isOne(_ key: Span<UInt8>) -> Bool {
        key.count == byteCount && key[markIndex] <= deadLettersMark && key[markIndex] > 0
            && key[0] == UInt8(ascii: "{") && key[3] == UInt8(ascii: "}")
    }

    /// Which sharded stream `key` is a partition of: the slot of its own key, and its incarnation.
    package static func origin(of key: Span<UInt8>) -> ShardedStreamOrigin? {
        guard isOne(key) else { return nil }
        return ShardedStreamOrigin(
            slot: UInt16(key[markIndex + 1]) | UInt16(key[markIndex + 2]) << 8,
            incarnation: UInt64(bitPattern: key.littleEndianInteger(at: markIndex + 3)),
            holdsDeadLetters: key[markIndex] == deadLettersMark)
    }

    /// Whether it is a partition, but none of dead letters.
    package static func holdsEntries(_ key: Span<UInt8>) -> Bool {
        isOne(key) && key[markIndex] == entriesMark
    }

    /// Where the entries go that the work queues of a partition give up; `nil` for other keys.
    static func deadLetterKey(of key: Span<UInt8>) -> [UInt8]? {
        guard holdsEntries(key) else { return nil }
        var name = [UInt8](copying: key)
        name[markIndex] = deadLettersMark
        return name
    }
}
