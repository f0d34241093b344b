import Keyspace
package import Primitives

/// What database 0 of the plain listener is in a cluster, or was when a backup was taken. Where the two differ, its
/// clients wouldn't find what is restored.
package enum DatabaseZero {
    /// - Parameter parameters: Names and values in turn.
    /// - Returns: `nil` where an earlier version of Martlet has not told.
    package static func kind(in parameters: [String]) -> DatabaseID? {
        let name = parameters.value(named: DatabaseID.kindSetting)
        return [.sharded, .whole(0)].first { $0.kindName == name }
    }

    /// The quota of database 0 in a value of `maxmemory-databases`, if its policy evicts.
    static func evictingQuota(in rules: String) -> Int? {
        guard let rule = (try? EvictionRules(except: rules))?[.whole(0)] else { return nil }
        return rule.policy != .none && rule.quota > 0 ? rule.quota : nil
    }

    /// Fails if whole database 0 and the sharded keyspace of a backup share a key name. Needs 8 bytes per key of the smaller one.
    static func checkMerge(
        of backup: BackupSummary, in input: BackupInput, _ selection: KeySelection
    ) throws(BackupFailure) {
        let isZeroSmaller = backup.keyCount(in: .whole(0)) < backup.keyCount(in: .sharded)
        let smaller: DatabaseID = isZeroSmaller ? .whole(0) : .sharded
        let larger: DatabaseID = isZeroSmaller ? .sharded : .whole(0)
        guard backup.has(smaller) else { return }
        var hashes: [UInt64] = []
        _ = try BackupContents.read(input) { piece, database in
            guard piece.isFirst, database == smaller, selection.contains(piece, in: database) else {
                return
            }
            hashes.append(Keyspace.fingerprint(ofName: piece.key, in: .sharded))
        }
        hashes.sort()
        _ = try BackupContents.read(input) { piece, database throws(BackupFailure) in
            guard database == larger,
                hashes.containsSorted(Keyspace.fingerprint(ofName: piece.key, in: .sharded))
            else { return }
            throw .refused(
                "nothing was restored: key \(quoted(key: piece.key)) is both in database 0 and in the sharded "
                    + "keyspace, so --sharded would lose one value. Rename or delete one, and back up again"
            )
        }
    }
}

extension BackupSummary {
    /// Why the backup can't be restored into a cluster.
    ///
    /// - Parameters:
    ///   - kind: What database 0 is there; `nil` where that isn't known.
    ///   - isSharded: Whether the user wants database 0 in the sharded keyspace.
    /// - Returns: `nil` when all keys can be seen by those who saw them before.
    package func objection(toDatabaseZero kind: DatabaseID?, isSharded: Bool) -> String? {
        guard let kind, !isSharded else { return nil }
        let former = DatabaseZero.kind(in: header.parameters) ?? (has(.whole(0)) ? .whole(0) : kind)
        guard former != kind, has(former) else { return nil }
        return
            "the backup is of a cluster with \(DatabaseID.kindSetting) = \"\(former.kindName)\", and this "
            + "one has \"\(kind.kindName)\": clients of database 0 would find no key. Restore it into a "
            + "cluster that was bootstrapped with \(DatabaseID.kindSetting) = \"\(former.kindName)\", or add --sharded "
            + "to restore database 0 into the sharded keyspace"
    }

    /// Gives database 0's rule in `maxmemory-databases` to the sharded keyspace, unless that has keys of its own.
    ///
    /// - Returns: A warning if the rule doesn't move with the keys.
    mutating func moveEvictionRuleOfDatabaseZero() -> [String] {
        let name = "maxmemory-databases"
        guard has(.whole(0)), let place = header.parameters.dropLast().firstIndex(of: name) else {
            return []
        }
        let rules = header.parameters[place + 1].split(separator: " ").map(String.init)
        guard let rule = rules.first(where: { $0.hasPrefix("0:") }) else { return [] }
        guard !has(.sharded) else {
            return [
                "\(name): '\(rule)' does not apply to the sharded keyspace, which has other keys too"
            ]
        }
        let others = rules.filter { $0 != rule && !$0.hasPrefix("sharded:") }
        header.parameters[place + 1] = (["sharded\(rule.dropFirst())"] + others).joined(
            separator: " ")
        return []
    }

    fileprivate func keyCount(in database: DatabaseID) -> Int {
        rows.reduce(0) { $0 + ($1.database == database ? $1.keyCount : 0) }
    }

    fileprivate func has(_ database: DatabaseID) -> Bool {
        rows.contains { $0.database == database }
    }
}
