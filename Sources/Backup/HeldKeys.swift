import Keyspace
import Primitives

/// The keys of a cluster, each as its fingerprint and that of its name. They are read as for a backup.
struct HeldKeys {
    private var fingerprints: [UInt64] = []
    /// No shard's clock was further when it was read.
    private(set) var time = Int64.min

    /// Reads all shards. `visit` is given each key that has not expired, perhaps twice; `report` is told how many bytes have come.
    init(
        _ caller: ClusterCaller, visit: (_ name: [UInt8], DatabaseID) -> Void = { _, _ in },
        report: (Int) -> Void
    ) throws(BackupFailure) {
        var byteCount = 0
        let secret = UInt64.random(in: 0...UInt64.max)
        try caller.forEachShard { slot throws(BackupFailure) in
            let countBefore = fingerprints.count
            var reader: ShardReader?
            // Of each database, the records of the large value whose pieces come.
            var large = SortedMap<DatabaseID, [UInt8]>()
            return try ShardCopier(caller: caller, slot: slot).run { part throws(BackupFailure) in
                if case .shard(let shard) = part {
                    fingerprints.removeLast(fingerprints.count - countBefore)
                    (reader, large, time) = (ShardReader(shard), SortedMap(), max(time, shard.time))
                }
                guard case .snapshot(let bytes) = part else { return }
                try reader?.take(bytes) { piece, database in
                    guard piece.isLast else {
                        return large[database, default: []].append(contentsOf: piece.records)
                    }
                    let before = piece.isFirst ? [] : large[database] ?? []
                    if !piece.isFirst { large[database] = nil }
                    let end = add(
                        before + piece.records, of: piece.key, in: database, secret: secret)
                    if end > time { visit(piece.key, database) }
                }
                byteCount += bytes.count
                report(byteCount)
            }
        }
        fingerprints.sort()
    }

    func contains(_ fingerprint: UInt64) -> Bool { fingerprints.containsSorted(fingerprint) }

    /// Whether the cluster lacks the key, or has it otherwise, only because it or a field of it has expired.
    func hasOutlived(_ key: ImportedKey) -> Bool {
        key.endsAt <= time
            || key.changesAt <= time
                && contains(Keyspace.fingerprint(ofName: key.name, in: key.database))
    }

    /// - Returns: When all of the key has expired.
    private mutating func add(
        _ records: [UInt8], of key: [UInt8], in database: DatabaseID, secret: UInt64
    ) -> Int64 {
        var keyspace = Keyspace(hashSecret: secret, isWhole: true)
        var place = keyspace.locate(key.span, now: .min)
        // A key that can't be read counts as missing.
        guard (try? keyspace.restore(records, of: key.span, at: &place)) == true else {
            return .max
        }
        fingerprints.append(keyspace.fingerprint(of: key, in: database))
        fingerprints.append(Keyspace.fingerprint(ofName: key, in: database))
        if let outline = keyspace.outline(of: key, in: database) { fingerprints.append(outline) }
        return keyspace.locate(key.span, now: .min).end
    }
}

extension [UInt64] {
    /// Looks for a number among sorted ones.
    func containsSorted(_ number: UInt64) -> Bool {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < number { low = middle + 1 } else { high = middle }
        }
        return low < count && self[low] == number
    }
}
