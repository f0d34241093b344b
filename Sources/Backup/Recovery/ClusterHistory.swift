import EventLoop
import Glibc
import Journal
import Primitives
import ShardState
import Topology

/// The history that some data directories of one cluster hold together.
package final class ClusterHistory {
    /// Findings that may explain why a time is out of reach.
    package private(set) var warnings: [String] = []
    /// The wall time of the newest entry in any log, committed or not.
    package private(set) var lastEntryTime: Int64 = 0
    /// Ascending, so the metadata comes first and parents precede their children.
    private(set) var groups = SortedMap<GroupID, GroupHistory>()
    /// When the metadata first names each shard.
    private var plannedAt: [GroupID: Int64] = [:]

    private var databaseZero = DatabaseID.whole(0)

    /// Waits until the history of running nodes, which trails by about a second, reaches `time`.
    package static func wait(for time: Int64, in directories: [String]) {
        // Older marks are those of stopped nodes and removed replicas.
        let recent = time - 10_000..<time
        for _ in 0..<30 {
            let marks = directories.flatMap { directory in
                (try? CommitMarks(decoding: FileSystem.read(directory + "/" + CommitMarks.fileName))
                    .all) ?? []
            }
            let ends = Dictionary(grouping: marks, by: \.group).values.compactMap(
                WallClock.lastTime)
            guard ends.contains(where: { recent.contains($0) }) else { return }
            ClusterCaller.sleep(.milliseconds(100))
        }
    }

    /// Reads the directories, without changing them. `report` gets the bytes read so far.
    ///
    /// `areStopped` promises that no node wrote to its directory after that was read or copied. The files can't tell: the copy of
    /// a running node looks like a crashed one, although its WALs end at different times.
    package init(directories: [String], areStopped: Bool, report: (Int) -> Void)
        throws(BackupFailure)
    {
        try recovering {
            let clusters = try directories.map(Self.cluster)
            if let other = clusters.firstIndex(where: { $0 != clusters[0] }) {
                throw BackupFailure.refused(
                    "\(directories[0]) and \(directories[other]) belong to different clusters")
            }
            if areStopped, let running = directories.first(where: Self.isInUse) {
                throw BackupFailure.refused(
                    "--stopped was given, but the node of \(running) is still running")
            }
            var findings: [GroupID: GroupHistory.Findings] = [:]
            var byteCount = 0
            for directory in directories {
                try read(directory, into: &findings) {
                    byteCount += $0
                    report(byteCount)
                }
            }
            lastEntryTime = findings.values.compactMap(\.lastEntryTime).max() ?? 0
            let lastMarkTime = findings.values.compactMap(\.lastMarkTime).max() ?? 0
            let stoppedAt = areStopped ? max(lastEntryTime, lastMarkTime) : nil
            let metadata = try GroupHistory(
                .metadata, findings[.metadata] ?? .init(), older: [], stoppedAt: stoppedAt)
            groups[.metadata] = metadata
            try findShards(in: metadata)
            for group in plannedAt.keys.sorted() {
                let history = try GroupHistory(
                    group, findings[group] ?? .init(), older: groups.values, stoppedAt: stoppedAt)
                groups[group] = history
            }
            let replaced = groups.values.filter(\.log.hasReplacedEntries).map(\.group)
            if !replaced.isEmpty {
                warnings.append(
                    "a forced recovery or a power failure replaced committed entries of \(Self.names(of: replaced)). "
                        + "To recover those instead, give only directories of nodes that never rejoined"
                )
            }
            let partial = groups.values.filter { !$0.isComplete }.map(\.group)
            if areStopped, !partial.isEmpty {
                warnings.append(
                    "these directories lack a majority of intact logs of \(Self.names(of: partial)), "
                        + "so the last writes may be missing: add those of other nodes")
            }
        }
    }

    /// The times at which the metadata and all shards can be rebuilt, in milliseconds since the epoch.
    package var recoverableTimes: [ClosedRange<Int64>] {
        guard groups.count > 1 else { return [] }
        var times = RangeSet<Int64>(0..<Int64.max)
        for history in groups.values {
            var own = RangeSet<Int64>(0..<beginning(of: history))
            for period in history.periods { own.insert(contentsOf: Range(period.times)) }
            times.formIntersection(own)
        }
        return times.ranges.map { ClosedRange($0) }
    }

    /// The recoverable times in words, or why there are none.
    package var summary: String {
        let lines = recoverableTimes.map {
            "recoverable from \(timestampText($0.lowerBound)) to \(timestampText($0.upperBound))"
        }
        let absent = groups.values.filter(\.periods.isEmpty).map(\.group)
        let advice =
            "these directories have no history of \(Self.names(of: absent)): add those of other nodes with journal.retention"
        return
            ((lines.isEmpty ? ["no time is recoverable"] : lines)
            + (absent.isEmpty ? [] : [advice]))
            .joined(separator: "\n")
    }

    /// The flushes in the shards' logs, oldest first. Flushes in scripts leave no entry of their own.
    package func flushes(in times: ClosedRange<Int64> = 0...Int64.max) throws(BackupFailure)
        -> [LoggedFlush]
    {
        var parts: [LoggedFlush.Part] = []
        for history in groups.values.dropFirst() {
            let (log, clock) = (history.log, history.clock)
            for period in history.periods {
                var finder = FlushFinder()
                try recovering {
                    try log.read(
                        after: log.lastIndex(
                            until: times.lowerBound, by: clock, in: period.indexes),
                        through: log.lastIndex(
                            until: times.upperBound, by: clock, in: period.indexes)
                    ) { entries in
                        for entry in entries { finder.read(entry, time: clock.time(of: entry)) }
                    }
                }
                parts += finder.flushes.map {
                    LoggedFlush.Part(
                        group: history.group, database: $0.database, index: $0.index, time: $0.time,
                        isSpread: $0.isSpread)
                }
            }
        }
        return LoggedFlush.assemble(parts, zero: databaseZero)
    }

    static func names(of groups: [GroupID]) -> String {
        let shards = groups.filter { $0 != .metadata }.map(\.description)
        var parts = groups.contains(.metadata) ? ["the cluster metadata"] : []
        if !shards.isEmpty {
            parts.append(
                (shards.count == 1 ? "shard " : "shards ") + shards.joined(separator: ", "))
        }
        return parts.joined(separator: " and ")
    }

    /// The wall time of the shard entry with this index and stamp.
    func time(ofEntry index: LogIndex, stamp: Int64) throws -> Int64? {
        for history in groups.values.dropFirst() {
            if let entry = try history.log.entry(at: index), entry.stamp == stamp {
                return history.clock.time(of: entry)
            }
        }
        return nil
    }

    /// The time from which a backup needs the group.
    func beginning(of history: GroupHistory) -> Int64 {
        history.group.isChild ? history.birth?.time ?? plannedAt[history.group] ?? 0 : 0
    }

    /// Rebuilds the metadata, and shows `visit` each state with its time.
    @discardableResult
    static func metadata(
        _ history: GroupHistory, from base: GroupHistory.Base, through index: LogIndex,
        visit: (ClusterMetadata, Int64) -> Void = { _, _ in }
    ) throws -> ClusterMetadata {
        var state = ClusterMetadata()
        if case .snapshot(let snapshot, let wal) = base.source {
            state = try history.read(snapshot, in: wal) { next in
                var blocks = SnapshotBlocks(index: snapshot.index)
                while case let bytes = try next(), !bytes.isEmpty { blocks.append(bytes[...]) }
                guard let block = try blocks.next() else {
                    throw DecodingFailure(what: "end", offset: 0)
                }
                return try ClusterMetadata(decoding: Array(blocks.pending[block]))
            }
        }
        visit(state, base.time)
        try history.log.read(after: base.index, through: index) { entries in
            for entry in entries where entry.kind == .command {
                if case .unknown(let reason) = state.apply(entry.payload.array) {
                    throw BackupFailure.badHistory(
                        "the cluster metadata needs a later release: \(reason)")
                }
                visit(state, history.clock.time(of: entry))
            }
        }
        return state
    }

    private func findShards(in metadata: GroupHistory) throws {
        for period in metadata.periods {
            let base = metadata.base(of: period.indexes.lowerBound)
            let last = try Self.metadata(metadata, from: base, through: period.indexes.upperBound) {
                state, time in
                for group in state.shards.keys + state.splits.values.map(\.child)
                where plannedAt[group] == nil {
                    plannedAt[group] = time
                }
            }
            databaseZero = DatabaseZero.kind(in: last.backupParameters) ?? databaseZero
        }
    }

    private func read(
        _ directory: String, into findings: inout [GroupID: GroupHistory.Findings],
        report: (Int) -> Void
    ) throws {
        // Before the log, so that a running node has written the entries that they name.
        for mark in try marks(in: directory) {
            findings[mark.group, default: .init()].marks.append(mark)
        }
        let prefix = "journal-"
        for name in try FileSystem.names(in: directory)
        where name.hasPrefix(prefix) && Int(name.dropFirst(prefix.count)) != nil {
            let wal = StoredWAL(path: directory + "/" + name)
            let scan = try wal.scan(report: report)
            warnings += scan.corruptSegments.map {
                "\(WALFile.segment($0)) of \(wal.path) is corrupt or incomplete"
            }
            for (group, end) in scan.ends { findings[group, default: .init()].ends.append(end) }
            for log in scan.logs {
                findings[log.group, default: .init()].logs.append(
                    log.pages.map { CommittedLog.Page(wal: wal, page: $0) })
            }
            for (group, snapshots) in scan.snapshots {
                for (index, snapshot) in snapshots {
                    findings[group, default: .init()].snapshots[index] = snapshot
                }
            }
            for case .snapshot(let group, let index) in try wal.files() {
                findings[group, default: .init()].files[index] = wal
            }
        }
    }

    private func marks(in directory: String) throws -> [CommitMark] {
        let path = directory + "/" + CommitMarks.fileName
        guard try FileSystem.exists(path) else {
            warnings.append(
                "\(directory) was written without journal.retention. Restart its node with that "
                    + "setting to recover from the log that it still has")
            return []
        }
        let bytes = try FileSystem.read(path)
        do { return try CommitMarks(decoding: bytes).all } catch {
            warnings.append("\(path) is ignored: it has no valid \(error.what)")
            return []
        }
    }

    /// Whether a node holds the directory's lock.
    private static func isInUse(_ directory: String) -> Bool {
        (try? File(directory + "/LOCK", O_RDONLY).lock()) == false
    }

    private static func cluster(of directory: String) throws -> ClusterID {
        let path = directory + "/identity"
        guard try FileSystem.exists(path) else {
            throw BackupFailure.refused("\(directory) is not a data directory: there is no \(path)")
        }
        let bytes = try FileSystem.read(path)
        guard let identity = try? NodeIdentity(decoding: bytes, clusterName: nil) else {
            throw BackupFailure.badHistory("\(path) is corrupt, or needs a later release")
        }
        guard case .member(let membership) = identity.phase else {
            throw BackupFailure.refused("the node of \(directory) has never joined a cluster")
        }
        return membership.clusterID
    }
}

/// Turns the errors of recovery's layers into a ``BackupFailure``.
func recovering<Result>(_ body: () throws -> Result) throws(BackupFailure) -> Result {
    do {
        return try body()
    } catch let failure as BackupFailure {
        throw failure
    } catch let error as SystemError {
        throw .file(error.description)
    } catch {
        throw .badHistory("\(error)")
    }
}
