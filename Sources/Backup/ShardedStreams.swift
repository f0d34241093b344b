import Keyspace
import Primitives

/// Finds out whether a backup has all partitions of its sharded streams, and no others: one that was made or deleted
/// meanwhile is in some shards' snapshots only.
struct ShardedStreams {
    private var names: [(name: [UInt8], database: DatabaseID, sharding: StreamSharding)] = []
    private var partitions: Set<BackupSummary.Key> = []

    mutating func take(_ piece: SnapshotPieces.Piece, in database: DatabaseID) {
        guard piece.isFirst else { return }
        if PartitionKey.holdsEntries(piece.key.span) {
            partitions.insert(BackupSummary.Key(database: database, name: piece.key))
        } else if piece.type == .sharding, let sharding = Self.sharding(in: piece) {
            names.append((piece.key, database, sharding))
        }
    }

    static func sharding(in piece: SnapshotPieces.Piece) -> StreamSharding? {
        var keyspace = Keyspace(hashSecret: 0, isWhole: true)
        var place = keyspace.locate(piece.key.span, now: .min)
        guard (try? keyspace.restore(piece.records, of: piece.key.span, at: &place)) == true else {
            return nil
        }
        return StreamSharding(keyspace.bytes(at: place))
    }

    /// Streams that lack partitions, and how many partitions belong to none.
    func compare() -> (incomplete: [[UInt8]], leftoverCount: Int) {
        var rest = partitions
        var incomplete: [[UInt8]] = []
        for (name, database, sharding) in names where !sharding.holdsDeadLetters {
            var isComplete = true
            for number in 0..<sharding.partitionCount {
                let key = sharding.key(of: number, home: SlotID(key: name.span))
                if rest.remove(BackupSummary.Key(database: database, name: key)) == nil {
                    isComplete = false
                }
            }
            // One that is being made gets them when that is done again.
            if sharding.isReady, !isComplete { incomplete.append(name) }
        }
        return (incomplete, rest.count)
    }
}
