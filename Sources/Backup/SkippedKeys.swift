import Commands
import Keyspace
import RESP

/// The keys that a restore which keeps existing keys has not written as they are in the backup.
struct SkippedKeys {
    /// Keys that have the backup's value. That includes a write that was repeated after its reply was lost.
    private(set) var unchangedCount = 0
    private(set) var expiredCount = 0
    /// The other keys that exist or have a receipt, by their names in the cluster.
    private(set) var existing: [BackupSummary.Key: RestoreResult] = [:]

    /// Whether expired keys go into ``existing`` too. A backup of a cache may have millions.
    private let namesExpired: Bool

    init(namingExpired: Bool = false) { namesExpired = namingExpired }

    var count: Int { unchangedCount + expiredCount + existing.count }

    /// Takes the reply to a `BACKUP.WRITE … NX`.
    mutating func note(_ reply: Reply, to request: @autoclosure () -> [[UInt8]]) {
        guard let result = reply.text.flatMap(RestoreResult.init) else { return }
        switch result {
        case .written: break
        case .unchanged, .sameStream: unchangedCount += 1
        case .expired where !namesExpired: expiredCount += 1
        case .expired, .exists, .skipped, .merged, .mergedIntoQueue, .overlaps, .conflicts:
            let words = request()
            let word = words[1]
            guard let database = try? BackupCommands.database(word.span) else {
                preconditionFailure("a write to no database")
            }
            existing[BackupSummary.Key(database: database, name: words[2])] = result
        }
    }
}
