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
        /// The same, unless there is a dispute, a server was flushed or restarted, or most keys of a database would be removed.
        case overwriteSome
        /// Nothing.
        case none
    }

    struct Comparison {
        var summaries: [ImportSummary] = []
        /// Keys that only the cluster had, and has no more.
        var removedCount = 0
        /// Keys that are still different, and are disputed from now on.
        var differing = ImportSummary.KeyGroup(
            reason: "not the same in the cluster and on the source")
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
    /// The cluster may have the last copy of these. They are neither written nor removed until a comparison finds them equal, or
    /// the operator has them overwritten.
    private var disputedKeys: Set<SourceKey> = []
    private(set) var disputedLibraries: Set<[UInt8]> = []
    /// Whether a server may have lost libraries since they were last read.
    private var mayHaveLostLibraries = false

    var isDisputed: Bool { !disputedKeys.isEmpty || !disputedLibraries.isEmpty }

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
    /// - Throws: If a file is corrupt, or the cluster can't be asked or written to.
    func compare(
        _ files: [(source: Source, file: ImportedFile)], remedy: Remedy,
        willBegin: (Source, ImportSummary) -> Void = { _, _ in }
    ) throws(BackupFailure) -> Comparison {
        let now = try caller.totals().time
        var lost = files.map { entry in entry.source.link.use { $0.settle() } }
        var comparison = Comparison()
        var names: [UInt64] = []
        for (source, file) in files {
            file.correction = try caller.clockCorrection()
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
        for place in files.indices where remedy == .overwriteSome {
            // A flush during a break of the link shows only in this way.
            for (database, balance) in balances[place] where balance < 0 {
                lost[place].formUnion(.only(database))
            }
        }
        let mends =
            remedy == .overwrite
            || remedy == .overwriteSome && !isDisputed && lost.allSatisfy(\.isEmpty)
        if mends {
            try remove(Array(extras))
            comparison.removedCount = extras.count
        }
        var differing: Set<SourceKey> = []
        for (place, (source, file)) in files.enumerated() {
            let lostHere = lost[place]
            // A pending change doesn't excuse such a key: copying it would destroy the cluster's value.
            func isProtected(_ key: SourceKey) -> Bool {
                lostHere.covers(key) || disputedKeys.contains(key)
            }
            for key in extras where !mends && source.server.has(key.name) {
                if isProtected(key) || !isChanged(key, on: source) { differing.insert(key) }
            }
            var writtenCount = 0
            _ = try file.read(zero: zero, now: now) { key, percent throws(BackupFailure) in
                report(
                    mends
                        ? .writing(percent: percent, keyCount: writtenCount)
                        : .comparing(percent: percent))
                guard !held.contains(key.fingerprint) else { return }
                writtenCount += 1
                guard !mends else { return try write(key) }
                let named = SourceKey(database: key.number, name: key.name)
                let isHeld = held.contains(Keyspace.fingerprint(ofName: key.name, in: key.database))
                if isHeld && isProtected(named) || !isExplained(key, held, on: source) {
                    differing.insert(named)
                }
            }
            source.link.use { $0.haveLibrariesChanged = true }
        }
        for key in differing { comparison.differing.add(key.name, in: key.database) }
        disputedKeys = differing.union(
            disputedKeys.filter { key in !files.contains { $0.source.server.has(key.name) } })
        if lost.contains(.all) { mayHaveLostLibraries = true }
        if remedy == .overwrite { (disputedLibraries, mayHaveLostLibraries) = ([], false) }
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
            let unsettled = state.unsettled
            guard unsettled != .all else { return [] }
            var resting = isFinal ? [] : pauses.keys.filter { state.changed.contains($0) }
            if !unsettled.isEmpty { resting += Array(state.changed).filter(unsettled.covers) }
            defer { state.changed = Set(resting) }
            return Array(state.changed.subtracting(resting))
        }.filter { !disputedKeys.contains($0) }.sorted { $0.database < $1.database }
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
        let (values, again, end) = try source.server.dump(keys)
        let unsettled = try source.link.unsettled(at: end)
        guard !keys.contains(where: unsettled.covers) else {
            source.link.use { $0.changed.formUnion(keys) }
            return []
        }
        source.link.use { $0.changed.formUnion(again) }
        for key in keys where !sizes.isEmpty { sizes[key] = nil }
        for (key, byteCount) in values.sizes { noteSize(byteCount, of: key) }
        var missing = Set(keys)
        let summary = try values.read(
            named: "a value of \(source.server.access.address)", zero: zero,
            correction: try caller.clockCorrection()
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
    /// the same names. After a restart and during a dispute, a library becomes disputed instead of being replaced or removed.
    func copyLibraries(of sources: [Source], replaces: Bool) throws(BackupFailure) {
        var present: [[UInt8]: [UInt8]] = [:]
        for source in sources {
            let (texts, end) = try source.server.libraries()
            // The comparison that is due has the libraries read again.
            guard try source.link.unsettled(at: end) != .all else { return }
            present.merge(texts) { first, _ in first }
        }
        if mayHaveLostLibraries || isDisputed {
            disputedLibraries = Set(
                libraries.keys.filter {
                    present[$0] != libraries[$0] && refusedLibraries[$0] == nil
                })
            for name in disputedLibraries { present[name] = libraries[name] }
            mayHaveLostLibraries = false
        }
        for name in libraries.keys
        where present[name] == nil && refusedLibraries.removeValue(forKey: name) == nil {
            try caller.removeLibrary(named: name)
        }
        // A library that was refused may have clashed with one that is gone now.
        for (name, text) in present where libraries[name] != text || refusedLibraries[name] != nil {
            let isOwn = libraries[name] != nil && refusedLibraries[name] == nil
            refusedLibraries[name] = try caller.load(text, replaces: replaces || isOwn)
        }
        libraries = present
    }
}
