import Keyspace
import Primitives

/// Makes the keys of a cluster what they are on the servers that an import follows. Each write sets a whole key, so it may be
/// done twice, and the cluster may have let the key expire meanwhile.
final class Mirror {
    /// A server, and the link that names its changes.
    struct Source {
        let server: SourceServer
        let link: ReplicaLink
    }

    /// What to do with keys that differ from those in a file.
    enum Remedy {
        case overwrite
        /// The same, unless most keys of a server's database would be removed: it may have been emptied by mistake.
        case overwriteSome
        /// Nothing.
        case none
    }

    struct Comparison {
        var summaries: [ImportSummary] = []
        /// Keys that only the cluster had, and has no more.
        var removedCount = 0
        /// Keys that are still different, though no server has changed them lately.
        var differing = ImportSummary.KeyGroup(
            reason: "not the same in the cluster and on the old server")
    }

    /// A key from this size on is read again after a pause, of a second for each MB: `DUMP` stops its server meanwhile.
    private static let largeByteCount = 64 << 10
    /// So many keys are asked for at a time, or fewer that are known to have so many bytes.
    private static let batchCount = 100
    private static let batchByteCount = 4 << 20

    private let caller: ClusterCaller
    private let writer: KeyWriter
    /// Where database 0 goes.
    private let zero: DatabaseID
    private let report: (Importer.Progress) -> Void
    /// How large each large key was when it was last read, and when it may be read again.
    private var sizes: [SourceKey: Int] = [:]
    private var pauses: [SourceKey: ContinuousClock.Instant] = [:]
    /// The libraries that the servers had when they were last asked.
    private var libraries: [[UInt8]: [UInt8]] = [:]
    /// Why the cluster has not taken some of them, by name.
    private(set) var refusedLibraries: [[UInt8]: String] = [:]
    /// How many changed keys were written.
    private(set) var copiedCount = 0

    init(
        _ caller: ClusterCaller, writeByteLimit: Int, zero: DatabaseID,
        report: @escaping (Importer.Progress) -> Void
    ) {
        self.caller = caller
        writer = KeyWriter(caller, writeByteLimit: writeByteLimit)
        self.zero = zero
        self.report = report
    }

    // MARK: All keys

    /// Compares the cluster with files that servers have sent. No key may have been copied since one of them was made, and their
    /// links must have noted all changes before that.
    ///
    /// - Parameters:
    ///   - files: Each with its server.
    ///   - remedy: For the keys that differ.
    ///   - willBegin: Is told what each file holds before anything is written.
    /// - Returns: What was found.
    /// - Throws: If a file is damaged, or the cluster can't be asked or written to.
    func compare(
        _ files: [(source: Source, file: ImportedFile)], remedy: Remedy,
        willBegin: (Source, ImportSummary) -> Void = { _, _ in }
    ) throws(BackupFailure) -> Comparison {
        let now = try caller.totals().time
        var comparison = Comparison()
        var names: [UInt64] = []
        for (source, file) in files {
            let summary = try file.read(zero: zero, now: now) { key, percent in
                names.append(Keyspace.fingerprint(ofName: key.name, in: key.database))
                noteSize(key.byteCount, of: SourceKey(database: key.number, name: key.name))
                report(.checking(percent: percent))
            }
            willBegin(source, summary)
            comparison.summaries.append(summary)
        }
        names.sort()
        var extras: Set<SourceKey> = []
        // For each server and database, how many more of the cluster's keys would stay than go.
        var balances = files.map { _ in [UInt64: Int]() }
        let held = try HeldKeys(caller) { name, database in
            guard let place = files.firstIndex(where: { $0.source.server.has(name) }),
                let key = sourceKey(name, in: database, of: files[place].source.server)
            else { return }
            let isExtra = !names.containsSorted(Keyspace.fingerprint(ofName: name, in: database))
            if isExtra { extras.insert(key) }
            balances[place][key.database, default: 0] += isExtra ? -1 : 1
        } report: {
            report(.readingBack(byteCount: $0))
        }
        let mends =
            remedy == .overwrite
            || remedy == .overwriteSome && balances.flatMap(\.values).allSatisfy { $0 >= 0 }
        if mends {
            try remove(Array(extras))
            comparison.removedCount = extras.count
        }
        for key in extras where !mends && !files.contains(where: { isChanged(key, on: $0.source) })
        {
            comparison.differing.add(key.name, in: key.database)
        }
        for (source, file) in files {
            var writtenCount = 0
            _ = try file.read(zero: zero, now: now) { key, percent throws(BackupFailure) in
                report(
                    mends
                        ? .writing(percent: percent, keyCount: writtenCount)
                        : .comparing(percent: percent))
                guard !held.contains(key.fingerprint) else { return }
                writtenCount += 1
                guard !mends else { return try write(key) }
                if !isExplained(key, held, on: source) {
                    comparison.differing.add(key.name, in: key.number)
                }
            }
        }
        try caller.waitForAll()
        return comparison
    }

    /// What a key of the cluster is called on a server; `nil` where the server has no such database.
    private func sourceKey(_ name: [UInt8], in database: DatabaseID, of server: SourceServer)
        -> SourceKey?
    {
        guard !PartitionKey.isOne(name.span) else { return nil }
        if database == zero { return SourceKey(database: 0, name: name) }
        guard let number = database.number, number > 0, server.hasDatabases else { return nil }
        return SourceKey(database: UInt64(number), name: name)
    }

    private func isChanged(_ key: SourceKey, on source: Source) -> Bool {
        source.link.use { $0.changed.contains(key) }
    }

    /// Whether a key differs for a good reason. It is copied later then.
    private func isExplained(_ key: ImportedKey, _ held: HeldKeys, on source: Source) -> Bool {
        let named = SourceKey(database: key.number, name: key.name)
        // A server doesn't tell its replicas when it has last seen the consumers of a stream.
        guard held.hasOutlived(key) || key.outline.map(held.contains) == true else {
            return isChanged(named, on: source)
        }
        source.link.use { _ = $0.changed.insert(named) }
        return true
    }

    // MARK: Keys that have changed

    /// Copies the keys that a server has changed, as they are now. With `isFinal` no large key has a pause.
    ///
    /// - Returns: How many there were, and those that Martlet can't take.
    func copyChanges(of source: Source, isFinal: Bool) throws(BackupFailure) -> (
        count: Int, leftOut: [ImportSummary.KeyGroup]
    ) {
        let now = ContinuousClock.now
        pauses = pauses.filter { $0.value > now }
        let keys = source.link.use { state -> [SourceKey] in
            guard state.file == nil else { return [] }
            let resting = isFinal ? [] : pauses.keys.filter { state.changed.contains($0) }
            defer { state.changed = Set(resting) }
            return Array(state.changed.subtracting(resting))
        }.sorted { $0.database < $1.database }
        var leftOut: [ImportSummary.KeyGroup] = []
        var rest = keys[...]
        while !rest.isEmpty {
            var byteCount = 0
            let batch = rest.prefix(Self.batchCount).prefix { key in
                defer { byteCount += sizes[key] ?? 0 }
                return byteCount < Self.batchByteCount
            }
            do throws(BackupFailure) {
                leftOut += try copy(batch, of: source)
            } catch {
                source.link.use { $0.changed.formUnion(rest) }
                try caller.waitForAll()
                throw error
            }
            rest = rest.dropFirst(batch.count)
        }
        // Else a key's next value could overtake this one.
        try caller.waitForAll()
        return (keys.count, leftOut)
    }

    private func copy(_ keys: ArraySlice<SourceKey>, of source: Source) throws(BackupFailure)
        -> [ImportSummary.KeyGroup]
    {
        let (values, again) = try source.server.dump(keys)
        source.link.use { $0.changed.formUnion(again) }
        for key in keys where !sizes.isEmpty { sizes[key] = nil }
        for (key, byteCount) in values.sizes { noteSize(byteCount, of: key) }
        var missing = Set(keys)
        let summary = try values.read(
            named: "a value of \(source.server.access.address)", zero: zero
        ) { key throws(BackupFailure) in
            missing.remove(SourceKey(database: key.number, name: key.name))
            try write(key)
        }
        try remove(Array(missing))
        copiedCount += keys.count
        return summary.leftOut
    }

    private func write(_ key: ImportedKey) throws(BackupFailure) {
        for piece in key.pieces { try writer.write(piece, to: key.database) }
    }

    private func noteSize(_ byteCount: Int, of key: SourceKey) {
        guard byteCount >= Self.largeByteCount else { return }
        sizes[key] = byteCount
        pauses[key] = .now + .seconds(Double(byteCount) / 1e6)
    }

    private func remove(_ keys: [SourceKey]) throws(BackupFailure) {
        for start in stride(from: 0, to: keys.count, by: Self.batchCount) {
            var removals = DumpedKeys()
            for key in keys[start...].prefix(Self.batchCount) { removals.addRemoval(of: key) }
            _ = try removals.read(named: "a list of removals", zero: zero) {
                key throws(BackupFailure) in
                try write(key)
            }
        }
    }

    // MARK: Functions

    /// Loads the servers' libraries, and removes those that they have dropped. With `replaces` also in the place of others of
    /// the same names.
    func copyLibraries(of sources: [Source], replaces: Bool) throws(BackupFailure) {
        var present: [[UInt8]: [UInt8]] = [:]
        for source in sources { present.merge(try source.server.libraries()) { first, _ in first } }
        for name in libraries.keys
        where present[name] == nil && refusedLibraries.removeValue(forKey: name) == nil {
            try caller.removeLibrary(named: name)
        }
        for (name, text) in present where libraries[name] != text {
            let isOwn = libraries[name] != nil && refusedLibraries[name] == nil
            refusedLibraries[name] = try caller.load(text, replaces: replaces || isOwn)
        }
        libraries = present
    }
}
