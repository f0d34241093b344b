import EventLoop
import Keyspace
import Primitives

/// Keeps the partitions of sharded streams in a temporary file until all shards are read. A copy of an earlier spool continues from
/// there.
struct PartitionSpool {
    private final class Storage {
        let file: File

        init(_ file: consuming File) { self.file = file }
    }

    private let directory: String
    private var storage: Storage?
    private var byteCount = 0
    private var extents: [BackupSummary.Key: [Range<Int>]] = [:]

    init(directory: String) { self.directory = directory }

    /// The partitions that were not taken.
    var keys: [BackupSummary.Key] {
        extents.keys.sorted { $0.name.lexicographicallyPrecedes($1.name) }
    }

    mutating func append(_ piece: SnapshotPieces.Piece, in database: DatabaseID)
        throws(BackupFailure)
    {
        if storage == nil { storage = Storage(try BackupOutput.temporaryFile(in: directory)) }
        try onDisk { () throws(SystemError) in try storage?.file.write(piece.records, at: byteCount)
        }
        let key = BackupSummary.Key(database: database, name: piece.key)
        extents[key, default: []].append(byteCount..<byteCount + piece.records.count)
        byteCount += piece.records.count
    }

    mutating func take(_ key: [UInt8], in database: DatabaseID) throws(BackupFailure) -> DecodedKey?
    {
        guard let storage,
            let ranges = extents.removeValue(
                forKey: BackupSummary.Key(database: database, name: key))
        else { return nil }
        let partition = DecodedKey(name: key)
        for range in ranges {
            let records = try onDisk { () throws(SystemError) in
                try storage.file.read(range.count, at: range.lowerBound)
            }
            try partition.append(records)
        }
        return partition
    }
}
