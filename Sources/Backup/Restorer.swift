import Glibc
import Keyspace
import Primitives

/// Restores a backup: writes every key to a cluster, as clients write.
package final class Restorer {
    /// Parts of large values, at most.
    private static let partByteLimit = 256 << 10

    private let caller: ClusterCaller
    private let partByteCount: Int
    private let report: (BackupProgress) -> Void
    private var progress = BackupProgress()
    /// The large value of each database whose pieces come. Small ones come between them.
    private var large = SortedMap<DatabaseID, PartlySent>()
    /// Keys that are left out.
    private let tooLarge: [BackupSummary.Key]

    private struct PartlySent {
        var unsent: [UInt8] = []
        var sentByteCount = 0
    }

    private init(
        _ caller: ClusterCaller, writeByteLimit: Int, without tooLarge: [BackupSummary.Key],
        report: @escaping (BackupProgress) -> Void
    ) {
        self.tooLarge = tooLarge
        self.caller = caller
        partByteCount = max(256, min(Self.partByteLimit, writeByteLimit / 2))
        self.report = report
    }

    /// What came of it.
    package struct Outcome: Sendable {
        package var summary: BackupSummary
        /// Parameters that the cluster has not taken over, with its reasons.
        package var refusedParameters: [String]
    }

    /// Restores a backup. All of the file is checked before anything is written.
    ///
    /// - Parameters:
    ///   - path: The file.
    ///   - access: The cluster.
    ///   - replacesKeys: Whether the cluster may have keys. Those that the backup has too are replaced.
    ///   - willBegin: Is told what the backup holds before anything is written. Keys that are too large are left out.
    ///   - report: Called now and then.
    /// - Returns: What came of it.
    /// - Throws: ``BackupFailure``. Some of the keys may be restored then.
    package static func run(
        _ path: String, to access: ClusterAccess, replacesKeys: Bool,
        willBegin: (BackupSummary) -> Void, report: @escaping (BackupProgress) -> Void
    ) throws(BackupFailure) -> Outcome {
        var hasCollections = false
        let checked = try BackupContents.read(path) { piece, _ throws(BackupFailure) in
            if piece.type.isCollection { hasCollections = true }
        }
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        if let reason = checked.objection(
            toDatabaseZero: DatabaseZero.kind(in: facts.parameters))
        {
            throw .refused(reason)
        }
        try check(caller, against: checked, replacesKeys: replacesKeys)
        if hasCollections { try checkLevel(caller) }
        willBegin(checked)
        try restoreScripts(of: checked, caller, replaces: replacesKeys)
        let restorer = Restorer(
            caller, writeByteLimit: facts.writeByteLimit, without: checked.tooLarge, report: report)
        // With them, the cluster may refuse or evict what is restored: the backup may have been taken while memory was full.
        let isLate = { (name: String) in name.hasPrefix("maxmemory") }
        var refused = try restorer.setParameters(checked.header.parameters) { !isLate($0) }
        try restorer.suspendEviction(by: checked.header.parameters)
        let summary: BackupSummary
        do throws(BackupFailure) {
            summary = try BackupContents.read(path) { piece, database throws(BackupFailure) in
                try restorer.write(piece, to: database)
            }
            try caller.waitForAll()
        } catch {
            guard case .unavailable(let cause) = error else { throw error }
            throw .unavailable(
                "\(cause)\nThe restore is not complete: keys are missing, and a large one may hold only "
                    + "some of its bytes, as a string. Mend the cause, and run it again with --replace."
            )
        }
        refused += try restorer.setParameters(checked.header.parameters, where: isLate)
        return Outcome(summary: summary, refusedParameters: refused)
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
                "no key was restored: the backup has scripts or functions, which need a cluster of "
                    + "level \(ApplyLevel.scripts) with room for them: \(error)")
        }
    }

    /// Makes sure that the cluster takes lists, sets and sorted sets, by a write that changes nothing.
    private static func checkLevel(_ caller: ClusterCaller) throws(BackupFailure) {
        let key = Array("martlet restore".utf8)
        try caller.send(
            [Array("LTRIM".utf8), key, Array("0".utf8), Array("-1".utf8)],
            slot: SlotID(key: key.span), orDone: "WRONGTYPE",
            about: "nothing was restored: the backup has lists, sets or sorted sets, "
                + "which need a cluster of level \(ApplyLevel.collections)")
        try caller.waitForAll()
    }

    /// Makes sure that nothing is overwritten unasked, and that the cluster's time is not behind the backup's: tokens of
    /// locks, and IDs in streams, must be greater than those that were given out before.
    private static func check(
        _ caller: ClusterCaller, against backup: BackupSummary, replacesKeys: Bool
    ) throws(BackupFailure) {
        var keyCount = 0
        var earliest = Int64.max
        try caller.forEachShard { slot throws(BackupFailure) in
            let shard = try caller.shardFacts(of: slot)
            keyCount += shard.keyCount
            earliest = min(earliest, shard.time)
            return shard
        }
        guard keyCount == 0 || replacesKeys else {
            throw .refused(
                "the cluster has \(keyCount) keys already: with --replace those that the backup has "
                    + "too are replaced, and the others stay")
        }
        let latest = backup.shards.map(\.time).max() ?? 0
        guard earliest >= latest else {
            throw .refused(
                "the cluster's clock is \((latest - earliest) / 1000 + 1) s behind the time of the "
                    + "backup: set the clocks of its nodes right first")
        }
    }

    private func setParameters(
        _ parameters: [String], where isWanted: (String) -> Bool
    ) throws(BackupFailure) -> [String] {
        var refused: [String] = []
        for position in stride(from: 0, to: parameters.count - 1, by: 2)
        where parameters[position] != DatabaseID.kindSetting && isWanted(parameters[position]) {
            let reply = try caller.ask(
                ["CONFIG", "SET", parameters[position], parameters[position + 1]]
                    .map { Array($0.utf8) }, slot: SlotID(0))
            if case .error(let error) = reply {
                refused.append("\(parameters[position]): \(error)")
            }
        }
        return refused
    }

    /// Has nothing evicted by the cluster's own rules where those of the backup will take their place.
    private func suspendEviction(by parameters: [String]) throws(BackupFailure) {
        var suspended: [String] = []
        for position in stride(from: 0, to: parameters.count - 1, by: 2) {
            let (name, value) = (parameters[position], parameters[position + 1])
            if name == "maxmemory-policy" { suspended += [name, "noeviction"] }
            guard name == "maxmemory-databases" else { continue }
            let rules = value.split(separator: " ").map { $0.prefix { $0 != ":" } + ":noeviction" }
            suspended += [name, rules.joined(separator: " ")]
        }
        // A cluster that refuses them evicts nothing, and refuses the backup's own too.
        _ = try setParameters(suspended) { _ in true }
    }

    // MARK: Keys

    private func write(
        _ piece: SnapshotPieces.Piece, to database: DatabaseID
    ) throws(BackupFailure) {
        if !tooLarge.isEmpty,
            tooLarge.contains(BackupSummary.Key(database: database, name: piece.key))
        {
            return
        }
        var value = piece.isFirst ? PartlySent() : large[database, default: PartlySent()]
        // Each part has whole records.
        if !value.unsent.isEmpty, value.unsent.count + piece.records.count > partByteCount {
            try send(&value, piece.key, isLast: false, to: database)
        }
        value.unsent += piece.records
        guard piece.isLast else { return large[database] = value }
        try send(&value, piece.key, isLast: true, to: database)
        progress.keyCount += 1
        report(progress)
    }

    private func send(
        _ value: inout PartlySent, _ key: [UInt8], isLast: Bool, to database: DatabaseID
    ) throws(BackupFailure) {
        // Parts of one value must arrive in their order.
        let isPart = value.sentByteCount > 0
        if isPart { try caller.waitForAll() }
        var words = [
            Array("BACKUP.WRITE".utf8), Array((database.number.map(String.init) ?? "sharded").utf8),
            key, Array("\(value.sentByteCount)".utf8), value.unsent,
        ]
        if isLast { words.append(Array("LAST".utf8)) }
        // Where the last part was done and its reply was lost, there are no parts any more.
        try caller.send(
            words, slot: database.slot ?? SlotID(key: key.span),
            orDone: isPart && isLast ? "NOPARTS" : nil,
            about: "key '\(String(decoding: key, as: UTF8.self))'")
        value.sentByteCount += value.unsent.count
        progress.byteCount += value.unsent.count
        value.unsent = []
    }
}
