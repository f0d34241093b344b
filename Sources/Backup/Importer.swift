import Glibc
import Keyspace
import Primitives

/// Imports a file of Redis: checks all of it, writes its keys as a restore does, and compares what the cluster then holds
/// (docs/decisions/0050).
package struct Importer {
    package enum Progress: Equatable, Sendable {
        case receiving(byteCount: Int)
        case checking(percent: Int)
        case writing(percent: Int, keyCount: Int)
        case readingBack(byteCount: Int)
        case comparing(percent: Int)
    }

    package struct Outcome: Sendable {
        package var summary: ImportSummary
        /// Why the cluster has not taken libraries of functions.
        package var refusedLibraries: [String] = []
        /// Keys that the cluster has as the file has them.
        package var equalCount = 0
        /// Keys that have expired meanwhile, or parts of which have.
        package var expiredCount = 0
        package var differing = ImportSummary.KeyGroup(
            reason: "they are missing in the cluster, or differ from the file")
    }

    private let path: String
    private let isSharded: Bool
    private let report: (Progress) -> Void

    /// - Parameters:
    ///   - path: The file.
    ///   - isSharded: Whether database 0 goes to the sharded keyspace; else to what the plain listener has as database 0.
    ///   - report: Called for each key.
    package init(_ path: String, isSharded: Bool, report: @escaping (Progress) -> Void) {
        self.path = path
        self.isSharded = isSharded
        self.report = report
    }

    /// Checks the file without a cluster.
    package func check() throws(BackupFailure) -> ImportSummary {
        try ImportedFile(path).read(
            zero: isSharded ? .sharded : .whole(0), now: Int64(time(nil)) * 1000
        ) { report(.checking(percent: $1)) }
    }

    /// Imports the file.
    ///
    /// - Parameters:
    ///   - access: The cluster.
    ///   - replacesKeys: Whether it may have keys. Those that the file has too are replaced.
    ///   - willBegin: Is told what the file holds before anything is written.
    /// - Returns: What came of it.
    /// - Throws: ``BackupFailure``; its text says if keys were written.
    package func run(
        to access: ClusterAccess, replacesKeys: Bool, willBegin: (ImportSummary) -> Void
    ) throws(BackupFailure) -> Outcome {
        let file = try ImportedFile(path)
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        let zero = isSharded ? .sharded : DatabaseZero.kind(in: facts.parameters) ?? .whole(0)
        // The cluster's clock says what has expired: this machine's may be ahead.
        let (keyCount, now) = try caller.totals()
        guard keyCount == 0 || replacesKeys else {
            throw .refused(
                "the cluster has \(keyCount) keys already, in its numbered databases or the sharded keyspace: "
                    + "--replace overwrites keys that are also in the file and keeps the others")
        }
        var hasCollections = false
        let summary = try file.read(zero: zero, now: now) { key, percent in
            if key.pieces[0].type.isCollection { hasCollections = true }
            report(.checking(percent: percent))
        }
        if hasCollections { try caller.checkCollections(else: "nothing was imported: the file") }
        willBegin(summary)
        var outcome = Outcome(summary: summary)
        for library in summary.libraries {
            if let error = try caller.load(library, replaces: replacesKeys) {
                outcome.refusedLibraries.append(error)
            }
        }
        try explaining("The import is not complete. \(KeyWriter.consequence)") {
            () throws(BackupFailure) in
            let writer = KeyWriter(caller, writeByteLimit: facts.writeByteLimit)
            try file.readAgain(summary, zero: zero, now: now) {
                key, percent throws(BackupFailure) in
                for piece in key.pieces { try writer.write(piece, to: key.database) }
                report(.writing(percent: percent, keyCount: writer.progress.keyCount))
            }
            try caller.waitForAll()
        }
        try explaining("All keys were written, but they are not compared with the file.") {
            () throws(BackupFailure) in
            let held = try HeldKeys(caller) { report(.readingBack(byteCount: $0)) }
            try file.readAgain(summary, zero: zero, now: now) { key, percent in
                outcome.compare(key, with: held)
                report(.comparing(percent: percent))
            }
        }
        return outcome
    }
}

extension Importer.Outcome {
    fileprivate mutating func compare(_ key: ImportedKey, with held: HeldKeys) {
        if held.contains(key.fingerprint) {
            equalCount += 1
        } else if held.hasOutlived(key) {
            expiredCount += 1
        } else {
            differing.add(key.name, in: key.number)
        }
    }
}
