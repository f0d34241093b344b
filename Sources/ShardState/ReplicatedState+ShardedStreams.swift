import Keyspace
import Primitives
import Topology

extension FeatureVersion {
    /// Numbered databases have sharded streams.
    package static var numberedStreams: UInt16 { 15 }
    /// A flush of the sharded keyspace deletes a sharded stream as a whole.
    package static var wholeStreamFlush: UInt16 { 15 }
}

/// The names of sharded streams, in all of a shard's databases.
extension ReplicatedState {
    package var hasShardedStreams: Bool {
        @inline(__always) get { mayHaveShardedStreams && findShardedStreams() }
    }

    /// The layout that a key holds, if it names a sharded stream.
    package func sharding(of key: Span<UInt8>, in database: DatabaseID, now: Int64)
        -> StreamSharding?
    {
        func find(in keyspace: borrowing Keyspace) -> StreamSharding? {
            guard keyspace.shardedStreamCount > 0 else { return nil }
            let place = keyspace.locate(key, now: now)
            guard place.type == .sharding else { return nil }
            return StreamSharding(keyspace.bytes(at: place))
        }
        guard let number = database.number else { return find(in: keyspace) }
        return find(in: numberedDatabases[number].keyspace)
    }

    /// Whether a `FLUSHDB` would delete the names of sharded streams, but not their partitions on other shards.
    ///
    /// A node that flushes all shards, as it always does with spread rules, names another slot than the database's.
    package func flushStrandsPartitions(of database: DatabaseID, at slot: SlotID?) -> Bool {
        guard let number = database.number, slot == database.slot else { return false }
        return numberedDatabases[number].keyspace.shardedStreamCount > 0
            && (database != SpreadRules.database || spreadRules.areAllKeysHome)
    }

    @inline(never)
    private func findShardedStreams() -> Bool {
        keyspace.shardedStreamCount > 0
            || heldDatabases.contains { $0.keyspace.shardedStreamCount > 0 }
    }
}
