import Keyspace
import Primitives

/// The 64-bit hashes by which an import compares a key with its source.
struct KeyFingerprint {
    private static let hashSecret = UInt64.random(in: 0...UInt64.max)

    /// See ``Keyspace/fingerprint(ofName:in:)``.
    let name: UInt64
    /// See ``Keyspace/fingerprint(of:in:)``. It is 0 for unreadable records.
    private(set) var contents: UInt64 = 0
    /// See ``Keyspace/outline(of:in:)``.
    private(set) var outline: UInt64?
    /// When all of the key has expired.
    private(set) var endsAt = Int64.max

    /// `range` holds all snapshot records of the key.
    init(_ bytes: [UInt8], in range: Range<Int>, of key: Span<UInt8>, in database: DatabaseID) {
        name = Keyspace.fingerprint(ofName: key, in: database)
        if let hash = RecordHash(bytes, in: range) {
            (contents, endsAt) = (hash.value ^ name, hash.deadline)
        } else {
            decode(Array(bytes[range]), of: [UInt8](copying: key), in: database)
        }
    }

    private mutating func decode(_ records: [UInt8], of key: [UInt8], in database: DatabaseID) {
        var keyspace = Keyspace(hashSecret: Self.hashSecret, isWhole: true)
        var place = keyspace.locate(key.span, now: .min)
        guard (try? keyspace.restore(records, of: key.span, at: &place)) == true else { return }
        contents = keyspace.fingerprint(of: key, in: database)
        outline = keyspace.outline(of: key, in: database)
        endsAt = keyspace.locate(key.span, now: .min).end
    }
}

extension ShardCopier {
    /// Reads the shard's keys.
    ///
    /// - Parameters:
    ///   - begin: Is given the snapshot's time. Each call voids the keys that this shard has yielded so far.
    ///   - visit: Is given each key.
    ///   - report: Is given the size of each received chunk.
    /// - Returns: The shard.
    /// - Throws: If the shard can't be read.
    func fingerprints(
        begin: (Int64) -> Void, visit: (KeyFingerprint, _ name: [UInt8], DatabaseID) -> Void,
        report: (Int) -> Void
    ) throws(BackupFailure) -> ShardFacts {
        var reader: ShardReader?
        // Each database's large value whose last piece is still to come.
        var large = SortedMap<DatabaseID, [UInt8]>()
        return try run { part throws(BackupFailure) in
            if case .shard(let shard) = part {
                (reader, large) = (ShardReader(shard), SortedMap())
                begin(shard.time)
            }
            guard case .snapshot(let bytes) = part else { return }
            try reader?.take(bytes) { piece, database in
                var records = piece.records
                if !piece.isFirst || !piece.isLast {
                    large[database, default: []].append(contentsOf: records)
                    guard piece.isLast else { return }
                    (records, large[database]) = (large[database] ?? [], nil)
                }
                let key = KeyFingerprint(
                    records, in: records.indices, of: piece.key.span, in: database)
                visit(key, piece.key, database)
            }
            report(bytes.count)
        }
    }
}
