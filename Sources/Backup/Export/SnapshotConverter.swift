import Commands
import Keyspace
import Primitives
import RDB

/// Converts the keys of snapshots to an RDB file. A copy that was made between two shards is a checkpoint to restart from.
struct SnapshotConverter {
    private struct ShardedStream {
        let name: [UInt8]
        let database: DatabaseID
        let deadline: Int64
        let sharding: StreamSharding
    }

    private let options: Exporter.Options
    private var encoder: RDBEncoder
    private(set) var summary = ExportSummary()
    /// Each database's large value whose last piece is still to come.
    private var incomplete = SortedMap<DatabaseID, DecodedKey>()
    private var shardedStreams: [ShardedStream] = []
    private var partitions: PartitionSpool
    /// The source of the keys in the file's database `options.shardedDatabase`.
    private var occupant: DatabaseID?
    /// Keys and fields that have expired by this time are omitted.
    var now: Int64 = 0

    init(_ options: Exporter.Options) {
        self.options = options
        encoder = RDBEncoder(format: options.format, keepsDocuments: options.keepsDocuments)
        if options.isSave { encoder.markAsSaved() }
        partitions = PartitionSpool(directory: options.temporaryDirectory)
    }

    var bufferedByteCount: Int { encoder.bufferedByteCount }

    mutating func take(_ piece: SnapshotPieces.Piece, in database: DatabaseID) throws(BackupFailure)
    {
        if piece.type == .stream, PartitionKey.isOne(piece.key.span) {
            return try partitions.append(piece, in: database)
        }
        let key = (piece.isFirst ? nil : incomplete[database]) ?? DecodedKey(name: piece.key)
        try key.append(piece.records)
        guard piece.isLast else { return incomplete[database] = key }
        if !piece.isFirst { incomplete[database] = nil }
        if piece.type == .sharding {
            let place = key.locate(now: .min)
            if let sharding = Self.sharding(at: place, in: key.keyspace) {
                return shardedStreams.append(
                    ShardedStream(
                        name: key.name, database: database, deadline: place.deadline,
                        sharding: sharding))
            }
        }
        try write(key, in: database)
    }

    /// Converts one sharded stream, once all shards are read. Returns false if none was left.
    mutating func mergeNextStream() throws(BackupFailure) -> Bool {
        guard let stream = shardedStreams.popLast() else { return false }
        let (name, sharding) = (stream.name, stream.sharding)
        var found: [DecodedKey] = []
        var losses = [RDBLoss.partitioning]
        for number in 0..<sharding.partitionCount {
            if let partition = try partitions.take(
                sharding.key(of: number, home: SlotID(key: name.span)), in: stream.database)
            {
                losses += options.format.adapt(&partition.stream, now: now)
                found.append(partition)
            } else if sharding.isReady {
                losses.append(.missingPartitions)
            }
        }
        let merged = StreamMerge(partitions: found).key(named: name, deadline: stream.deadline)
        try write(merged, in: stream.database, losses: losses)
        return true
    }

    /// Ends the file with the function libraries of `source`.
    mutating func end(with source: BackupSummary) {
        for key in partitions.keys {
            summary.record([.orphanedPartition], of: key.name, in: key.database)
        }
        summary.record(source)
        encoder.end(libraries: source.libraries.payload)
    }

    mutating func flush(to output: any ExportOutput) throws(BackupFailure) {
        try encoder.flush { bytes, offset throws(BackupFailure) in
            try output.write(bytes, at: offset)
        }
        summary.byteCount = encoder.flushedByteCount
    }

    private static func sharding(at place: borrowing Place, in keyspace: borrowing Keyspace)
        -> StreamSharding?
    {
        StreamSharding(keyspace.bytes(at: place))
    }

    private mutating func write(
        _ key: DecodedKey, in database: DatabaseID, losses: [RDBLoss] = []
    ) throws(BackupFailure) {
        let place = key.locate(now: now)
        guard let type = place.type else {
            if place.hasEnded { summary.expiredCount += 1 }
            return
        }
        let number = database.number ?? options.shardedDatabase
        var losses = losses
        if encoder.append(key.name, at: place, in: &key.keyspace, database: number, losses: &losses)
        {
            if number == options.shardedDatabase { try occupy(by: database) }
            summary.rows.count(type.name, in: database)
        }
        let name = type == .index ? key.keyspace.catalogEntries.first?.name : nil
        summary.record(losses, of: name ?? key.name, in: database)
    }

    /// Redis aborts on a duplicate key. Finding one would take memory for every name, so two keyspaces never share a database.
    private mutating func occupy(by database: DatabaseID) throws(BackupFailure) {
        guard occupant == nil || occupant == database else {
            throw .refused(
                "database \(options.shardedDatabase) and the sharded keyspace both have keys, whose names may "
                    + "collide: choose an unused database for the sharded keyspace with 'martlet export --sharded-db'"
            )
        }
        occupant = database
    }
}
