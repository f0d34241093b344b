import Commands
package import Primitives
package import RDB

/// What an export has written, and what the file doesn't preserve.
package struct ExportSummary: Sendable {
    /// The keys with one kind of loss.
    package struct AffectedKeys: Sendable {
        package fileprivate(set) var count = 0
        package fileprivate(set) var examples: [String] = []
    }

    private static let exampleLimit = 5

    package internal(set) var rows: [BackupSummary.Row] = []
    package internal(set) var expiredCount = 0
    package internal(set) var byteCount = 0
    package private(set) var losses = SortedMap<RDBLoss, AffectedKeys>()
    package private(set) var libraryCount = 0
    /// RDB files hold no scripts, users or parameters.
    package private(set) var scriptCount = 0
    package private(set) var users: [UserName] = []
    package private(set) var parameters: [String] = []

    package var keyCount: Int { rows.reduce(0) { $0 + $1.keyCount } }

    mutating func record(_ found: [RDBLoss], of key: [UInt8], in database: DatabaseID) {
        guard !found.isEmpty else { return }
        for loss in RDBLoss.allCases where found.contains(loss) {
            var keys = losses[loss] ?? AffectedKeys()
            keys.count += 1
            if keys.count <= Self.exampleLimit {
                let place = database.number.map { "database \($0)" } ?? "the sharded keyspace"
                keys.examples.append("\(quoted(key: key)) in \(place)")
            }
            losses[loss] = keys
        }
    }

    /// Records what the source holds besides keys.
    mutating func record(_ source: BackupSummary) {
        (libraryCount, scriptCount) = (source.libraryCount, source.scripts.count)
        for (name, value) in source.header.parameters.namedValues {
            if name == BackupCommands.userParameter {
                let words = [UInt8](hexadecimalDigits: value.utf8)?.sizedWords
                users.append(UserName(words?.first ?? []))
            } else if name != DatabaseID.kindSetting {
                parameters.append(ParameterTable.nameToRestore(name) ?? name)
            }
        }
    }
}
