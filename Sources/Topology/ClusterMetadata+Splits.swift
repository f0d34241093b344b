package import Primitives

/// Splits of shards (docs/decisions/0053). The metadata plans one, the shard's log does it, and the metadata confirms it.
extension ClusterMetadata {
    /// The slots that a bootstrapped shard began with: those of its whole family.
    package func bootstrapSlots(of shard: GroupID) -> [ClosedRange<UInt16>] {
        slotTable.slots { $0.family == shard }
    }

    mutating func split(_ shard: GroupID, at slot: SlotID) -> MetadataOutcome {
        guard let record = shards[shard] else { return .refused("shard \(shard) does not exist") }
        if let reason = splitObjection(toChanging: shard) { return .refused(reason) }
        guard !record.isMoving else {
            return .refused("a replica of shard \(shard) is being moved")
        }
        guard self.shard(of: slot) == shard,
            slots(of: shard).first?.lowerBound != slot.rawValue
        else { return .refused("shard \(shard) can't be split at slot \(slot)") }
        guard shards.count + splits.count < ShardSplit.shardLimit else {
            return .refused("there are \(ShardSplit.shardLimit) shards already")
        }
        let family = (shards.keys + splits.values.map(\.child)).filter { $0.family == shard.family }
        splits[shard] = ShardSplit(
            child: (family.max() ?? shard).nextOfFamily, firstSlot: slot,
            replicas: record.replicas.map { Member(replica: allocateReplica(), node: $0.node) })
        return changed()
    }

    /// A shard that is to split stays on its nodes: elsewhere nobody would take the child's keys.
    func splitObjection(toChanging shard: GroupID) -> String? {
        splits[shard].map { _ in "shard \(shard) is being split" }
    }

    mutating func confirmSplit(into child: GroupID) -> MetadataOutcome {
        guard shards[child] == nil else { return .unchanged }
        return finishSplit(into: child) ? changed() : .refused("shard \(child) is not planned")
    }

    /// Gives a planned child its slots, and leaves the epoch as it is: a node that knows of the child needn't wait for the
    /// metadata's word.
    ///
    /// - Returns: Whether it was planned.
    package mutating func finishSplit(into child: GroupID) -> Bool {
        guard let (parent, split) = splits.first(where: { $0.1.child == child }),
            let record = shards[parent]
        else { return false }
        splits[parent] = nil
        shards[child] = ShardRecord(
            id: child, replicas: split.replicas, preferredLeader: record.preferredLeader,
            createdEpoch: epoch + 1)
        for range in slots(of: parent) where range.upperBound >= split.firstSlot.rawValue {
            slotTable.assign(
                SlotRange(
                    first: max(range.lowerBound, split.firstSlot.rawValue), last: range.upperBound,
                    shard: child, epoch: epoch + 1))
        }
        return true
    }

    // MARK: Snapshots

    func encodeSplits(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(splits.count))
        for (shard, split) in splits {
            bytes.append(littleEndian: shard.rawValue)
            split.encode(into: &bytes)
        }
    }

    mutating func decodeSplits(_ reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "splits")) {
            let shard = GroupID(try reader.read(UInt32.self, "shard that splits"))
            splits[shard] = try ShardSplit(reading: &reader)
        }
    }
}
