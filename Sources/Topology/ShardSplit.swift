package import Primitives

/// How a shard splits (docs/decisions/0053): the metadata's plan, and the entry of the shard's log that carries it out.
package struct ShardSplit: Equatable, Sendable {
    package var child: GroupID
    /// The child gets the shard's slots from this one on.
    package var firstSlot: SlotID
    /// The child's first voters, on the nodes of the shard's own. Sorted by replica.
    package var replicas: [Member]

    /// No more shards are made by splits.
    package static let shardLimit = 1024

    /// Where a shard with these slots is halved; `nil` if it has only one.
    package static func middle(of slots: ClosedRange<UInt16>) -> SlotID? {
        slots.count > 1 ? SlotID(slots.lowerBound + UInt16(slots.count / 2)) : nil
    }

    package func replica(on node: NodeID) -> ReplicaID? {
        replicas.first { $0.node == node }?.replica
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: child.rawValue)
        bytes.append(littleEndian: firstSlot.rawValue)
        Configuration(voters: replicas).encode(into: &bytes)
    }
}

extension ShardSplit {
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let offset = reader.offset
        child = GroupID(try reader.read(UInt32.self, "child of a shard"))
        firstSlot = try reader.readSlot()
        replicas = try Configuration(reading: &reader).voters
        guard child.isChild, firstSlot.rawValue > 0, !replicas.isEmpty else {
            throw DecodingFailure(what: "split of a shard", offset: offset)
        }
    }
}

extension ByteReader {
    package mutating func readSlot() throws(DecodingFailure) -> SlotID {
        let (start, number) = (offset, try read(UInt16.self, "slot"))
        guard number < SlotID.count else { throw DecodingFailure(what: "slot", offset: start) }
        return SlotID(number)
    }
}
