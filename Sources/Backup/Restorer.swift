import Client
import Commands
import Glibc
import Keyspace
import Primitives
import RESP
import ShardState
import Topology

/// Restores a backup: writes every key to a cluster, as clients write.
package enum Restorer {
    /// How a restore treats a cluster that has keys.
    package enum ExistingKeys: Sendable {
        case refuse, replace, keep
    }

    package struct Options: Sendable {
        let existing: ExistingKeys
        let selection: KeySelection
        /// Whether the backup's users are made in any case, also in the place of others.
        package var replacesUsers = false
        /// Whether whole database 0 goes to the sharded keyspace.
        package var isSharded = false
        /// Whether TTLs are extended by the backup's age.
        package var extendsTTLs = false
        /// Applies with ``ExistingKeys/keep``.
        package var keptKeys = KeptKeyPlan()
        /// Whether a backup that can't fit the cluster's memory is refused.
        package var checksMemory = true

        package init(existing: ExistingKeys, selection: KeySelection) {
            self.existing = existing
            self.selection = selection
        }

        /// Whether the cluster's parameters, users, scripts and functions stay as they are.
        package var isKeysOnly: Bool { existing == .keep || !selection.isEverything }

        func target(of database: DatabaseID) -> DatabaseID {
            isSharded && database == .whole(0) ? .sharded : database
        }
    }

    /// What came of it.
    package struct Outcome: Sendable {
        package var summary: BackupSummary
        /// Parameters that the cluster has not taken over, with its reasons.
        package var refusedParameters: [String]
        package var users: UserRestorer.Outcome
        /// How many keys the cluster has evicted meanwhile, by rules that the backup doesn't replace.
        package var evictedKeyCount: Int
        package var writtenKeyCount: Int
        /// Includes the kept keys, but not the merged ones.
        package var existingKeyCount: Int
        /// Of those, how many have the backup's value or got it earlier.
        package var unchangedKeyCount: Int
        package var expiredKeyCount: Int
        package var keptKeys: KeptKeys
        package var skippedLockCount: Int

        /// The backup's `min-replicas-to-write`, which a smaller cluster may never meet.
        package var minReplicaCount: Int {
            summary.header.parameters.value(named: ParameterTable.minReplicasKey).flatMap {
                Int($0)
            } ?? 0
        }
    }

    /// Restores a backup. All of the file is checked before anything is written.
    ///
    /// - Parameters:
    ///   - input: The backup.
    ///   - access: The cluster.
    ///   - options: What to restore, and how.
    ///   - willBegin: Is told what the backup holds before anything is written. Keys that are too large are left out.
    ///   - warn: Receives what the operator must know even if the restore fails.
    ///   - report: Called now and then.
    /// - Returns: What came of it.
    /// - Throws: ``BackupFailure``. Some of the keys may be restored then.
    package static func run(
        _ input: BackupInput, to access: ClusterAccess, options: Options,
        willBegin: (BackupSummary) -> Void, warn: (String) -> Void,
        report: @escaping (BackupProgress) -> Void
    ) throws(BackupFailure) -> Outcome {
        var (options, selection) = (options, options.selection)
        var (checked, refused) = try survey(input, &selection, options)
        let caller = try ClusterCaller(access, keepsExisting: options.existing == .keep)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        if options.keptKeys.database == .whole(0),
            let zero = DatabaseZero.kind(in: facts.parameters)
        {
            options.keptKeys.database = zero
        }
        try options.keptKeys.check(checked.rows, isSharded: options.isSharded)
        let clocks = try checkTarget(caller, facts, for: checked, selection, options)
        let (hadKeys, now) = (clocks.target.keyCount > 0, clocks.target.time)
        let isForeign = facts.id != checked.header.clusterID
        let receipts = try takesTerms(caller, options) ? ReceiptBook(checked.header) : nil
        // One amount for all shards, so that a sharded stream's partitions still expire together.
        var deadlineShift: DeadlineShift?
        if options.extendsTTLs {
            deadlineShift = DeadlineShift(from: checked.shards.map(\.time).min() ?? now, to: now)
        } else if isForeign {
            deadlineShift = .convert(from: .none, to: try caller.clockCorrection())
        }
        if isForeign { caller.lastWords = try clocks.lastWords() }
        if options.checksMemory {
            try MemoryCheck(caller, checked, options, selection, hasKeys: hadKeys)?
                .run(input, shifting: deadlineShift, receipts, now: now)
        }
        willBegin(checked)
        if isForeign { try clocks.raiseTokens() }
        // A cluster that has been in use may have revoked the backup's tokens, and issued greater ones.
        let dropsTokens = caller.keepsExisting || hadKeys || !isForeign
        if hadKeys, options.existing == .replace, selection.omitsStreams {
            warn(
                "capture streams that --match omits get no event and no capture-gap for the restored keys: rebuild what their consumers derive"
            )
        }
        if options.isKeysOnly {
            checked.header.parameters = []
        } else {
            try restoreScripts(of: checked, caller, replaces: options.existing == .replace)
        }
        let prefixes = SpreadRules(among: checked.header.parameters).goal
        if !options.isSharded {
            refused += try restoreSpreadRules(prefixes, caller, hadKeys: hadKeys)
        }
        refused += try setParameters(checked.header.parameters, caller) {
            !isLate($0) && $0 != ParameterTable.staleUsers.name
        }
        let suspension = try EvictionSuspension(
            for: checked.header.parameters,
            dividesQuota: caller.spreadRules.isActive && caller.spreadRules.goal != prefixes, caller
        )
        if let command = suspension.undoCommand {
            warn("eviction is suspended during the restore. If you interrupt it, run \(command)")
        }
        var isSuspended = true
        defer {
            if isSuspended, let command = suspension.undoCommand, !suspension.undo() {
                warn("eviction may still be suspended: run \(command)")
            }
        }
        try suspension.begin()
        let before = try caller.evictedKeyCounts()
        let writer = KeyWriter(caller, writeByteLimit: facts.writeByteLimit)
        var keys = KeyRestorer(
            caller: caller, writer: writer, options: options, selection: selection,
            tooLarge: checked.tooLarge, dropsTokens: dropsTokens, receipts: receipts, report: report
        )
        try keys.run(input, shifting: deadlineShift, enforcesQuota: suspension.enforcesQuota)
        let skipped = caller.takeSkipped(next: SkippedKeys(namingExpired: true))
        let writtenCount = writer.progress.keyCount - skipped.count
        var existing = skipped.existing
        for key in keys.movedQueues { existing[key] = .skipped }
        let kept = try explaining(
            "The missing keys are restored, but not all copies. Fix the cause, and run the same command again."
        ) { () throws(BackupFailure) in
            try KeptKeys(
                existing, in: input, shifting: deadlineShift, options, receipts, writer,
                caller)
        }
        let evicted = try caller.evictedKeyCounts().reduce(0) {
            $0 + $1.value - before[$1.key, default: $1.value]
        }
        refused += try setParameters(checked.header.parameters, caller, where: isLate)
        isSuspended = false
        let users = try UserRestorer.run(
            checked.header.parameters, caller, as: access.server.user,
            options.replacesUsers ? .all : hadKeys ? .none : .missing)
        refused += try setStalenessRules(among: checked.header.parameters, caller)
        return Outcome(
            summary: checked, refusedParameters: refused, users: users,
            evictedKeyCount: evicted,
            writtenKeyCount: writtenCount,
            existingKeyCount: skipped.unchangedCount + existing.count
                - kept.keys.count { $0.isMerged || $0.isSkipped },
            unchangedKeyCount: skipped.unchangedCount, expiredKeyCount: skipped.expiredCount,
            keptKeys: kept,
            skippedLockCount: dropsTokens ? checked.lockCount : 0)
    }

    /// Whether the parameter is set after the keys, because the cluster could otherwise refuse or evict them, or not sync them.
    private static func isLate(_ name: String) -> Bool {
        name.hasPrefix("maxmemory") || name == ParameterTable.minReplicasKey
            || name == DurabilityRules.parameterName
    }

    /// Verifies the whole file, and applies the options to its summary. Also returns the parameters that they exclude.
    private static func survey(
        _ input: BackupInput, _ selection: inout KeySelection, _ options: Options
    ) throws(BackupFailure) -> (BackupSummary, refused: [String]) {
        var checked = try selection.survey(input)
        guard selection.isEverything || checked.keyCount > 0 else {
            throw .refused(
                "nothing was restored: --db and --match select no key of the backup. --verify lists its databases"
            )
        }
        var refused: [String] = []
        if options.isSharded {
            if let (index, _) = selection.indexedPrefixes.first {
                throw .refused(
                    "nothing was restored: the sharded keyspace can't have the backup's search index \(quoted(key: index)). "
                        + "Select keys without indexes by --match 'PREFIX*'")
            }
            try DatabaseZero.checkMerge(of: checked, in: input, selection)
            if !options.isKeysOnly { refused = checked.moveEvictionRuleOfDatabaseZero() }
        }
        return (checked, refused)
    }

    /// Fails if the cluster can't take the backup. Changes nothing.
    private static func checkTarget(
        _ caller: ClusterCaller, _ facts: ClusterCaller.ClusterFacts, for backup: BackupSummary,
        _ selection: KeySelection, _ options: Options
    ) throws(BackupFailure) -> RestoreClocks {
        if let reason = backup.objection(
            toDatabaseZero: DatabaseZero.kind(in: facts.parameters), isSharded: options.isSharded)
        {
            throw .refused(reason)
        }
        for (index, prefix) in selection.indexedPrefixes {
            guard let rule = caller.spreadRules.prefix(overlapping: prefix.span) else { continue }
            throw .refused(
                "nothing was restored: the backup's search index \(quoted(key: index)) can't cover spread keys. "
                    + "Run martlet spread --remove '\(rule)' first, or select keys without indexes by --match 'PREFIX*'"
            )
        }
        let clocks = try RestoreClocks(of: backup, caller)
        guard clocks.target.keyCount == 0 || options.existing != .refuse else {
            throw .refused(
                "the cluster has \(keysText(clocks.target.keyCount)) already: --keep-existing restores only the missing keys, and "
                    + "--replace also overwrites those that are in the backup")
        }
        try clocks.checkOrder()
        if caller.keepsExisting {
            try checkConditionalWrites(caller, for: "--keep-existing")
        } else if selection.hasNumberedStreams {
            // Both came with the same feature version.
            try checkConditionalWrites(caller, for: "a sharded stream in a numbered database")
        }
        if backup.rows.hasCollections {
            try caller.checkCollections(else: "nothing was restored: the backup")
        }
        if backup.rows.hasDocuments {
            try caller.checkDocuments(else: "nothing was restored: the backup")
        }
        return clocks
    }

    /// Gives the backup's spread rules to a cluster without keys or rules. Returns the reason if that is refused.
    private static func restoreSpreadRules(
        _ prefixes: [String], _ caller: ClusterCaller, hadKeys: Bool
    ) throws(BackupFailure) -> [String] {
        guard !prefixes.isEmpty, prefixes != caller.spreadRules.prefixes else { return [] }
        if hadKeys || caller.spreadRules.isActive {
            return ["\(SpreadRules.parameter): a cluster with keys or rules keeps its own"]
        }
        do { try SpreadEditor(caller).change(adding: prefixes) } catch {
            guard case .refused(let reason) = error else { throw error }
            return ["\(SpreadRules.parameter): \(reason)"]
        }
        return []
    }

    private static func checkConditionalWrites(_ caller: ClusterCaller, for subject: String)
        throws(BackupFailure)
    {
        guard try !caller.accepts("NX 0") else { return }
        throw .needsUpgrade(subject, to: FeatureVersion.conditionalRestore)
    }

    /// Whether the writes get ``RestoreTerms``. Fails if the options need them, and the cluster is too old.
    private static func takesTerms(_ caller: ClusterCaller, _ options: Options)
        throws(BackupFailure) -> Bool
    {
        guard caller.keepsExisting else { return false }
        if try caller.accepts("NX 0 MODE KEEP 0") { return true }
        guard options.keptKeys.mergesQueues || options.keptKeys.copies else { return false }
        throw .needsUpgrade("merging or copying existing keys", to: FeatureVersion.queueRestore)
    }

    /// Before any key: a cluster of a lower feature version refuses them.
    private static func restoreScripts(
        of backup: BackupSummary, _ caller: ClusterCaller, replaces: Bool
    ) throws(BackupFailure) {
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

    private static func setParameters(
        _ parameters: [String], _ caller: ClusterCaller, where isWanted: (String) -> Bool
    ) throws(BackupFailure) -> [String] {
        var refused: [String] = []
        let excluded = [
            DatabaseID.kindSetting, BackupCommands.userParameter, SpreadRules.parameter,
        ]
        for (key, value) in parameters.namedValues where !excluded.contains(key) && isWanted(key) {
            guard let name = ParameterTable.nameToRestore(key) else { continue }
            let reply = try caller.ask(
                ["CONFIG", "SET", name, value].map { Array($0.utf8) },
                slot: SlotID(0))
            if case .error(let error) = reply { refused.append("\(name): \(error)") }
        }
        return refused
    }

    /// Adds the users of `max-staleness-users` one by one, so that a missing one doesn't cost the others their bounds.
    private static func setStalenessRules(among parameters: [String], _ caller: ClusterCaller)
        throws(BackupFailure) -> [String]
    {
        let name = ParameterTable.staleUsers.name
        guard let value = parameters.value(named: name) else { return [] }
        var (accepted, refused) = ([String](), [String]())
        for (user, bound) in ((try? StalenessRules(value)) ?? StalenessRules()).bounds {
            let rules = accepted + ["\(user) \(bound)"]
            let errors = try setParameters([name, rules.joined(separator: " ")], caller) { _ in true
            }
            if errors.isEmpty { accepted = rules } else { refused += errors }
        }
        if accepted.isEmpty { refused += try setParameters([name, ""], caller) { _ in true } }
        return refused
    }
}
