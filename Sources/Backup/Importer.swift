import Glibc
import Keyspace
import Primitives

/// Imports a file of Redis: checks all of it, writes its keys as a restore does, and compares what the cluster then holds.
/// An AOF is first replayed into a temporary RDB file.
package final class Importer {
    package enum Progress: Equatable, Sendable {
        case receiving(byteCount: Int)
        case checking(percent: Int)
        case writing(percent: Int, keyCount: Int)
        case readingBack(byteCount: Int)
        case comparing(percent: Int)
    }

    package struct Outcome: Sendable {
        package var summary: ImportSummary
        package var clusterID = ""
        /// Includes keys that the cluster had before. 0 if the user may not run `INFO`.
        package var evictedKeyCount = 0
        /// Why the cluster has not taken libraries of functions.
        package var refusedLibraries: [String] = []
        /// Keys that the cluster has as the file has them.
        package var equalCount = 0
        /// Keys that have expired meanwhile, or parts of which have.
        package var expiredCount = 0
        package var differing = ImportSummary.KeyGroup(
            reason: "missing in the cluster, or different from the file")
        /// Why the verification has used memory instead of a temporary file.
        package var spillFailure: BackupFailure?
    }

    private let path: String
    private let isSharded: Bool
    private let report: (Progress) -> Void
    private let aof: AppendOnlyFiles?
    private var opened: ImportedFile?

    /// - Parameters:
    ///   - path: The file.
    ///   - aof: The files of `path`, if it is known to be an AOF.
    ///   - isSharded: Whether database 0 goes to the sharded keyspace; else to what the plain listener has as database 0.
    ///   - report: Called for each key or batch.
    package init(
        _ path: String, aof: AppendOnlyFiles? = nil, isSharded: Bool,
        report: @escaping (Progress) -> Void
    ) {
        self.path = path
        self.aof = aof
        self.isSharded = isSharded
        self.report = report
    }

    /// Checks the file without a cluster.
    package func check(temporaryDirectory: String) throws(BackupFailure) -> ImportSummary {
        try open(spoolingIn: temporaryDirectory).check(
            zero: isSharded ? .sharded : .whole(0), now: Int64(time(nil)) * 1000
        ) { self.report(.checking(percent: $0)) }
    }

    /// Imports the file.
    ///
    /// - Parameters:
    ///   - access: The cluster.
    ///   - replacesKeys: Whether it may have keys. Those that the file has too are replaced.
    ///   - temporaryDirectory: For a compressed file or an AOF, and for the verification.
    ///   - willBegin: Is told what the file holds before anything is written.
    /// - Returns: What came of it.
    /// - Throws: ``BackupFailure``; its text says if keys were written.
    package func run(
        to access: ClusterAccess, replacesKeys: Bool, temporaryDirectory: String,
        willBegin: (ImportSummary) -> Void
    ) throws(BackupFailure) -> Outcome {
        let file = try open(spoolingIn: temporaryDirectory)
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        let zero = isSharded ? .sharded : DatabaseZero.kind(in: facts.parameters) ?? .whole(0)
        // The cluster's clock says what has expired: this machine's may be ahead.
        let (keyCount, now, _) = try caller.totals()
        guard keyCount == 0 || replacesKeys else {
            throw .refused(
                "the cluster has \(keysText(keyCount)) already, in its numbered databases or the sharded keyspace: "
                    + "--replace overwrites keys that are also in the file and keeps the others")
        }
        file.correction = try caller.clockCorrection()
        let summary = try file.check(zero: zero, now: now) { self.report(.checking(percent: $0)) }
        if summary.rows.hasCollections {
            try caller.checkCollections(else: "nothing was imported: the file")
        }
        if summary.rows.hasDocuments {
            try caller.checkDocuments(else: "nothing was imported: the file")
        }
        willBegin(summary)
        var outcome = Outcome(summary: summary, clusterID: facts.id)
        let evictedBefore = try? caller.evictedKeyCounts()
        for library in summary.libraries {
            if let error = try caller.load(library, replaces: replacesKeys) {
                outcome.refusedLibraries.append(error)
            }
        }
        var verifier = ImportVerifier(
            keyCount: keyCount + summary.keyCount, directory: temporaryDirectory)
        try explaining("The import is not complete. \(KeyWriter.consequence)") {
            () throws(BackupFailure) in
            let writer = KeyWriter(caller, writeByteLimit: facts.writeByteLimit)
            file.recordByteLimit = writer.partByteCount
            try file.readAgain(summary, zero: zero, now: now) {
                batch, percent throws(BackupFailure) in
                try writer.write(batch.records, to: batch.database)
                verifier.expect(batch)
                self.report(.writing(percent: percent, keyCount: writer.progress.keyCount))
            } _: { key, percent throws(BackupFailure) in
                for piece in key.pieces { try writer.write(piece, to: key.database) }
                verifier.expect(key)
                report(.writing(percent: percent, keyCount: writer.progress.keyCount))
            }
            try caller.waitForAll()
        }
        let verdict = try explaining(
            "All keys were written, but they are not compared with the file."
        ) {
            () throws(BackupFailure) in try verify(caller, &verifier)
        }
        (outcome.equalCount, outcome.expiredCount) = (verdict.equalCount, verdict.expiredCount)
        outcome.spillFailure = verifier.spillFailure
        for (node, count) in (try? caller.evictedKeyCounts()) ?? [:] {
            outcome.evictedKeyCount += max(0, count - (evictedBefore?[node] ?? count))
        }
        guard verdict.differingCount > 0 else { return outcome }
        // Only the file has the names.
        try file.readAgain(summary, zero: zero, now: now) { key, percent in
            if verdict.examples.contains(key.fingerprint) {
                outcome.differing.add(key.name, in: key.number)
            }
            report(.comparing(percent: percent))
        }
        outcome.differing.raiseCount(to: verdict.differingCount)
        return outcome
    }

    private func open(spoolingIn directory: String) throws(BackupFailure) -> ImportedFile {
        if let opened { return opened }
        let parts = if let aof { aof } else { try AppendOnlyFiles.named(path) }
        let file =
            if let parts {
                try parts.replay(named: path, spoolingIn: directory)
            } else {
                try ImportedFile(path, spoolingIn: directory)
            }
        opened = file
        return file
    }

    private func verify(_ caller: ClusterCaller, _ verifier: inout ImportVerifier)
        throws(BackupFailure) -> ImportVerifier.Verdict
    {
        var (time, byteCount) = (Int64.min, 0)
        let start = verifier
        try ClusterCut.read(caller) {
            verifier = start
            return true
        } _: { copier throws(BackupFailure) in
            let checkpoint = verifier
            return try copier.fingerprints { shardTime in
                (verifier, time) = (checkpoint, max(time, shardTime))
            } visit: { key, _, _ in
                verifier.find(name: key.name, contents: key.contents)
            } report: {
                byteCount += $0
                report(.readingBack(byteCount: byteCount))
            }
        }
        return try verifier.verdict(at: time) { report(.comparing(percent: $0)) }
    }
}

extension ImportVerifier {
    fileprivate mutating func expect(_ key: ImportedKey) {
        expect(
            name: Keyspace.fingerprint(ofName: key.name, in: key.database),
            contents: key.fingerprint, changesAt: key.changesAt, endsAt: key.endsAt)
    }

    fileprivate mutating func expect(_ batch: ImportedBatch) {
        for key in batch.records.keys {
            let hashes = batch.fingerprint(of: key)
            expect(
                name: hashes.name, contents: hashes.contents, changesAt: key.deadline,
                endsAt: key.deadline)
        }
    }
}
