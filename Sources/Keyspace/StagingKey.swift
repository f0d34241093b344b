import Primitives

/// The key under which a large value's parts accumulate while its own key stays open to clients.
///
/// It has the form of a ``PartitionKey``, which hides it from clients, with a home slot that no stream can have.
package enum StagingKey {
    /// An abandoned value expires this long after its latest part.
    static let lifetimeMilliseconds: Int64 = 5 * 60_000

    /// It is in the slot of its value's key, so that a shard split keeps the two together.
    static func name(in slot: SlotID, transfer: Int64) -> [UInt8] {
        var name = [UInt8(ascii: "{")] + slot.shortestTag
        name += [UInt8(ascii: "}"), PartitionKey.deadLettersMark]
        name.append(littleEndian: UInt16.max)
        name.append(littleEndian: transfer)
        precondition(matches(name.span), "a staging key would be visible to clients")
        return name
    }

    package static func matches(_ key: Span<UInt8>) -> Bool {
        PartitionKey.origin(of: key)?.slot == UInt16.max
    }
}
