import Keyspace
package import Primitives

/// What a restore does with the old version of a key that exists.
package struct KeptKeyPlan: Sendable {
    package enum ListEnd: String, CaseIterable, Sendable {
        case left, right
    }

    /// Whether the old entries of lists and streams go in front of the new ones.
    package var mergesQueues = false
    /// Where the consumers of lists pop.
    package var listFront: ListEnd?
    /// Other old versions are copied to names with this prefix, or into this database, if either is set.
    package var prefix: [UInt8] = []
    package var database: DatabaseID?

    package init() {}

    /// Dramatiq keeps a queue's messages in a hash, whose name is the queue's with this suffix.
    package static var messagesSuffix: String { ".msgs" }

    static func holdsMessages(_ key: [UInt8], _ type: ValueType) -> Bool {
        type == .hash && key.suffix(messagesSuffix.utf8.count).elementsEqual(messagesSuffix.utf8)
    }

    package var copies: Bool { !prefix.isEmpty || database != nil }

    func mode(for piece: SnapshotPieces.Piece) -> RestoreTerms.Mode {
        guard mergesQueues, piece.isQueue else { return .keep }
        return listFront == .right ? .mergeRight : .mergeLeft
    }

    func copy(of key: BackupSummary.Key) -> BackupSummary.Key {
        BackupSummary.Key(database: database ?? key.database, name: prefix + key.name)
    }

    /// Fails if the plan can't apply to the selected keys.
    func check(_ rows: [BackupSummary.Row], isSharded: Bool) throws(BackupFailure) {
        if mergesQueues, listFront == nil, rows.contains(where: { $0.type == ValueType.list.name })
        {
            throw .refused(
                "nothing was restored: the backup has lists, so --merge-queues needs the end from which workers take jobs: "
                    + "--pop-from right for Sidekiq, Celery and BullMQ, or --pop-from left for RQ and Dramatiq"
            )
        }
        let targets = rows.map { isSharded && $0.database == .whole(0) ? .sharded : $0.database }
        if prefix.isEmpty, let database, targets.contains(database) {
            throw .refused(
                "nothing was restored: --kept-db names a database that is being restored. Choose another, or add --kept-prefix"
            )
        }
    }
}

extension SnapshotPieces.Piece {
    /// Whether it is of a list, of a stream that is no partition, or of a hash with a queue's messages.
    var isQueue: Bool {
        type == .list || type == .stream && !PartitionKey.isOne(key.span)
            || KeptKeyPlan.holdsMessages(key, type)
    }

    /// Whether workers may take a job from it, whose data is in other keys.
    var mayNameJobs: Bool { [.list, .stream, .sortedSet].contains(type) }
}
