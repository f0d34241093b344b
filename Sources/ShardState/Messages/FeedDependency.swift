import Primitives

/// An entry of another shard, whose keyspace events must reach subscribers before the rest of a feed.
///
/// A spread key's events come from the shard that has its custody, so each change of custody puts one into the new shard's feeds.
package struct FeedDependency: Equatable, Sendable {
    /// A slot of that shard.
    package let slot: SlotID
    package let index: LogIndex

    package init(slot: SlotID, index: LogIndex) { (self.slot, self.index) = (slot, index) }

    /// Decodes ``bytes``.
    package init?(_ bytes: Span<UInt8>) {
        guard bytes.count == 10, bytes.littleEndian(UInt16.self, at: 0) < SlotID.count else {
            return nil
        }
        slot = SlotID(bytes.littleEndian(UInt16.self, at: 0))
        index = LogIndex(bytes.littleEndian(UInt64.self, at: 2))
    }

    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: slot.rawValue)
        bytes.append(littleEndian: index.rawValue)
        return bytes
    }

    /// Whether a feed at `position` has all records of the entry.
    package func isMet(at position: FeedPosition) -> Bool {
        (position.index, position.ordinal) >= (index, UInt64.max)
    }
}
