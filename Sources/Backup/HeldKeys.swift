import Keyspace
import Primitives

/// The keys of a cluster, each as its fingerprint and that of its name. They are read as for a backup.
struct HeldKeys {
    private var fingerprints: [UInt64] = []
    /// No shard's clock was further when it was read.
    private(set) var time = Int64.min

    /// Reads all shards. `visit` is given each key that has not expired, perhaps twice; `report` is told how many bytes have come.
    init(
        _ caller: ClusterCaller, visit: (_ name: [UInt8], DatabaseID) -> Void,
        report: (Int) -> Void
    ) throws(BackupFailure) {
        var byteCount = 0
        try ClusterCut.read(caller) {
            fingerprints = []
            return true
        } _: { copier throws(BackupFailure) in
            let countBefore = fingerprints.count
            return try copier.fingerprints { shardTime in
                fingerprints.removeLast(fingerprints.count - countBefore)
                time = max(time, shardTime)
            } visit: { key, name, database in
                fingerprints.append(key.contents)
                fingerprints.append(key.name)
                if let outline = key.outline { fingerprints.append(outline) }
                if key.endsAt > time { visit(name, database) }
            } report: {
                byteCount += $0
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
}

extension [UInt64] {
    /// Looks for a number among sorted ones.
    func containsSorted(_ number: UInt64) -> Bool {
        let index = partitionPoint { $0 < number }
        return index < count && self[index] == number
    }
}
