package import Primitives

/// What database 0 of the plain listener is in a cluster, or was when a backup was taken. Where the two differ, its
/// clients wouldn't find what is restored.
package enum DatabaseZero {
    /// - Parameter parameters: Names and values in turn.
    /// - Returns: `nil` where an earlier version of Martlet has not told.
    package static func kind(in parameters: [String]) -> DatabaseID? {
        guard let place = parameters.firstIndex(of: DatabaseID.kindSetting),
            place.isMultiple(of: 2), place + 1 < parameters.count
        else { return nil }
        return [.sharded, .whole(0)].first { $0.kindName == parameters[place + 1] }
    }
}

extension BackupSummary {
    /// Why the backup can't be restored into a cluster.
    ///
    /// - Parameter kind: What database 0 is there; `nil` where that isn't known.
    /// - Returns: `nil` when all keys can be seen by those who saw them before.
    package func objection(toDatabaseZero kind: DatabaseID?) -> String? {
        guard let kind else { return nil }
        let former = DatabaseZero.kind(in: header.parameters) ?? (has(.whole(0)) ? .whole(0) : kind)
        guard former != kind, has(former) else { return nil }
        return
            "the backup is of a cluster with \(DatabaseID.kindSetting) = \"\(former.kindName)\", and this "
            + "one has \"\(kind.kindName)\": clients of database 0 would find no key. Restore it into a "
            + "cluster that was bootstrapped with \(DatabaseID.kindSetting) = \"\(former.kindName)\""
    }

    private func has(_ database: DatabaseID) -> Bool { rows.contains { $0.database == database } }
}
