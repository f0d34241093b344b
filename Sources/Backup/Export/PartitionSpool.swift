import EventLoop
import Keyspace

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
    private var extents: [[UInt8]: [Range<Int>]] = [:]

    init(directory: String) { self.directory = directory }

    /// The partitions that were not taken.
    var keys: [[UInt8]] { extents.keys.sorted { $0.lexicographicallyPrecedes($1) } }

    mutating func append(_ piece: SnapshotPieces.Piece) throws(BackupFailure) {
        if storage == nil { storage = Storage(try BackupOutput.temporaryFile(in: directory)) }
        try onDisk { () throws(SystemError) in try storage?.file.write(piece.records, at: byteCount)
        }
        extents[piece.key, default: []].append(byteCount..<byteCount + piece.records.count)
        byteCount += piece.records.count
    }

    mutating func take(_ key: [UInt8]) throws(BackupFailure) -> DecodedKey? {
        guard let storage, let ranges = extents.removeValue(forKey: key) else { return nil }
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
