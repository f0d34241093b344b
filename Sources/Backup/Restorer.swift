import Commands
import Glibc
import Keyspace
import Primitives

/// Restores a backup: writes every key to a cluster, as clients write.
package enum Restorer {
    /// Bytes between two progress reports, each of which reads the clock.
    private static let reportByteCount = 4 << 10

    /// What came of it.
    package struct Outcome: Sendable {
        package var summary: BackupSummary
        /// Parameters that the cluster has not taken over, with its reasons.
        package var refusedParameters: [String]
        package var users: UserRestorer.Outcome
        /// How many keys the cluster has evicted meanwhile, by rules that the backup doesn't replace.
        package var evictedKeyCount: Int

        /// The backup's `min-replicas-to-write`, which a smaller cluster may never meet.
        package var minReplicaCount: Int {
            let texts = summary.header.parameters
            let position = stride(from: 0, to: texts.count - 1, by: 2).first {
                texts[$0] == ParameterTable.minReplicasKey
            }
            return position.flatMap { Int(texts[$0 + 1]) } ?? 0
        }
    }

    /// Restores a backup. All of the file is checked before anything is written.
    ///
    /// - Parameters:
    ///   - path: The file.
    ///   - access: The cluster.
    ///   - replacesKeys: Whether the cluster may have keys. Those that the backup has too are replaced.
    ///   - replacesUsers: Whether the backup's users are made in any case, also in the place of others.
    ///   - isSharded: Whether whole database 0 goes to the sharded keyspace.
    ///   - willBegin: Is told what the backup holds before anything is written. Keys that are too large are left out.
    ///   - report: Called now and then.
    /// - Returns: What came of it.
    /// - Throws: ``BackupFailure``. Some of the keys may be restored then.
    package static func run(
        _ path: String, to access: ClusterAccess, replacesKeys: Bool, replacesUsers: Bool,
        isSharded: Bool, willBegin: (BackupSummary) -> Void,
        report: @escaping (BackupProgress) -> Void
    ) throws(BackupFailure) -> Outcome {
        var checked = try BackupContents.read(path)
        var refused: [String] = []
        if isSharded {
            try DatabaseZero.checkMerge(of: checked, at: path)
            refused = checked.moveEvictionRuleOfDatabaseZero()
        }
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        if let reason = checked.objection(
            toDatabaseZero: DatabaseZero.kind(in: facts.parameters), isSharded: isSharded)
        {
            throw .refused(reason)
        }
        let hadKeys = try check(caller, against: checked, replacesKeys: replacesKeys)
        if checked.rows.hasCollections {
            try caller.checkCollections(else: "nothing was restored: the backup")
        }
        willBegin(checked)
        try restoreScripts(of: checked, caller, replaces: replacesKeys)
        // With them, the cluster may refuse or evict what is restored: the backup may have been taken while memory was full.
        let isLate = { (name: String) in
            name.hasPrefix("maxmemory") || name == ParameterTable.minReplicasKey
        }
        refused += try setParameters(checked.header.parameters, caller) { !isLate($0) }
        try suspendEviction(by: checked.header.parameters, caller)
        let before = try caller.evictedKeyCounts()
        let writer = KeyWriter(caller, writeByteLimit: facts.writeByteLimit)
        let summary = try explaining("The restore is not complete. \(KeyWriter.consequence)") {
            () throws(BackupFailure) in
            var reportedByteCount = 0
            let summary = try BackupContents.read(path) { piece, database throws(BackupFailure) in
                let key = BackupSummary.Key(database: database, name: piece.key)
                guard !checked.tooLarge.contains(key) else { return }
                let target = isSharded && database == .whole(0) ? .sharded : database
                try writer.write(piece, from: database, to: target)
                guard writer.progress.byteCount - reportedByteCount >= reportByteCount else {
                    return
                }
                reportedByteCount = writer.progress.byteCount
                report(writer.progress)
            }
            try caller.waitForAll()
            return summary
        }
        let evicted = try caller.evictedKeyCounts().reduce(0) {
            $0 + $1.value - before[$1.key, default: $1.value]
        }
        refused += try setParameters(checked.header.parameters, caller, where: isLate)
        let users = try UserRestorer.run(
            checked.header.parameters, caller, as: access.server.user,
            replacesUsers ? .all : hadKeys ? .none : .missing)
        return Outcome(
            summary: summary, refusedParameters: refused, users: users,
            evictedKeyCount: evicted)
    }

    /// Before any key: a cluster of a lower level refuses them.
    private static func restoreScripts(
        of backup: BackupSummary, _ caller: ClusterCaller, replaces: Bool
    ) throws(BackupFailure) {
        func words(_ line: String) -> [[UInt8]] {
            line.split(separator: " ").map { Array($0.utf8) }
        }
        var requests = backup.scripts.map { words("SCRIPT LOAD") + [$0] }
        if backup.libraryCount > 0 {
            let policy = words(replaces ? "REPLACE" : "APPEND")
            requests.insert(words("FUNCTION RESTORE") + [backup.libraries.payload] + policy, at: 0)
        }
        for request in requests {
            guard case .error(let error) = try caller.ask(request, slot: SlotID(0)) else {
                continue
            }
            if error.hasSuffix("already exists") {
                throw .refused(
                    "nothing was restored: the cluster has a name of the backup's functions (\(error)). "
                        + "--replace replaces a library of the same name; FUNCTION DELETE removes any other"
                )
            }
            throw .unavailable(
                "no key was restored: the cluster refuses the backup's scripts or functions: \(error)"
            )
        }
    }

    /// Makes sure that nothing is overwritten unasked, and that the cluster's time is not behind the backup's: tokens of
    /// locks, and IDs in streams, must be greater than those that were given out before.
    ///
    /// - Returns: Whether the cluster has keys.
    private static func check(
        _ caller: ClusterCaller, against backup: BackupSummary, replacesKeys: Bool
    ) throws(BackupFailure) -> Bool {
        let (keyCount, earliest) = try caller.totals()
        guard keyCount == 0 || replacesKeys else {
            throw .refused(
                "the cluster has \(keyCount) keys already: --replace overwrites keys that are also in the backup "
                    + "and keeps the others")
        }
        let latest = backup.shards.map(\.time).max() ?? 0
        guard earliest >= latest else {
            throw .refused(
                "the cluster's clock is \((latest - earliest) / 1000 + 1) s behind the time of the backup: "
                    + "correct the nodes' clocks first")
        }
        return keyCount > 0
    }

    private static func setParameters(
        _ parameters: [String], _ caller: ClusterCaller, where isWanted: (String) -> Bool
    ) throws(BackupFailure) -> [String] {
        var refused: [String] = []
        for position in stride(from: 0, to: parameters.count - 1, by: 2)
        where ![DatabaseID.kindSetting, BackupCommands.userParameter].contains(parameters[position])
            && isWanted(parameters[position])
        {
            guard let name = ParameterTable.nameToRestore(parameters[position]) else { continue }
            let reply = try caller.ask(
                ["CONFIG", "SET", name, parameters[position + 1]].map { Array($0.utf8) },
                slot: SlotID(0))
            if case .error(let error) = reply { refused.append("\(name): \(error)") }
        }
        return refused
    }

    /// Has nothing evicted by the cluster's own rules where those of the backup will take their place.
    private static func suspendEviction(by parameters: [String], _ caller: ClusterCaller)
        throws(BackupFailure)
    {
        var suspended: [String] = []
        for position in stride(from: 0, to: parameters.count - 1, by: 2) {
            let (name, value) = (parameters[position], parameters[position + 1])
            if name == "maxmemory-policy" { suspended += [name, "noeviction"] }
            guard name == "maxmemory-databases" else { continue }
            let rules = value.split(separator: " ").map { $0.prefix { $0 != ":" } + ":noeviction" }
            suspended += [name, rules.joined(separator: " ")]
        }
        // A cluster that refuses them evicts nothing, and refuses the backup's own too.
        _ = try setParameters(suspended, caller) { _ in true }
    }
}
