import Journal
import ShardState
import Primitives

/// The states of one group that can be rebuilt, and from what. All times are wall time.
final class GroupHistory {
    /// What the data directories hold of a group.
    struct Findings {
        var logs: [[CommittedLog.Page]] = []
        var marks: [CommitMark] = []
        var ends: [StoredLogEnd] = []
        var snapshots: [LogIndex: SnapshotMetadata] = [:]
        var files: [LogIndex: StoredWAL] = [:]

        /// The wall time of the newest mark.
        var lastMarkTime: Int64? { WallClock.lastTime(of: marks) }

        /// The wall time of the newest entry, committed or not.
        var lastEntryTime: Int64? {
            let clock = WallClock(marks)
            return ends.map { clock.time(of: $0.stamp, in: $0.term) }.max()
        }
    }

    /// A state from which replay can start.
    struct Base {
        enum Source {
            case empty
            case snapshot(SnapshotMetadata, StoredWAL)
            /// The parent's state at the same index.
            case split(GroupHistory)
        }

        let index: LogIndex
        let time: Int64
        let source: Source
    }

    /// A base and the entries that follow it without a gap.
    struct Period {
        let indexes: ClosedRange<LogIndex>
        let times: ClosedRange<Int64>
    }

    let log: CommittedLog
    let clock: WallClock
    /// The entry that split this shard off, if the parent's log still has it.
    private(set) var birth: (parent: GroupID, index: LogIndex, time: Int64)?
    private(set) var periods: [Period] = []
    /// Whether the last period has every committed entry, by a ``QuorumEnd``.
    private(set) var isComplete = false
    private var bases: [Base] = []

    /// `older` are the groups with lower IDs, among which is a split shard's parent. `stoppedAt` is set if no node wrote to its
    /// directory after that was read or copied.
    init(_ group: GroupID, _ findings: Findings, older: [GroupHistory], stoppedAt: Int64?) throws {
        clock = WallClock(findings.marks)
        var proofs =
            findings.marks.map { (term: $0.term, index: $0.index) }
            + findings.snapshots.values.map { (term: $0.term, index: $0.index) }
        // A later committed entry shows that the majority's logs are damaged or outdated.
        let quorum = QuorumEnd(stoppedAt == nil ? [] : findings.ends).flatMap { end in
            proofs.allSatisfy { ($0.term, $0.index) <= (end.term, end.index) } ? end : nil
        }
        if let quorum { proofs.append((quorum.term, quorum.index)) }
        log = CommittedLog(group, logs: findings.logs, proofs: proofs)
        guard !log.splices(findings.logs) else {
            throw BackupFailure.refused(
                "these directories have diverging histories of \(ClusterHistory.names(of: [group])), as when both sides "
                    + "continue after a forced recovery: give only those of one side")
        }
        if group.isChild {
            // A split records the child's first state as a snapshot, which may never get a file.
            if let first = findings.snapshots.keys.min() { try findBirth(at: first, in: older) }
        } else if let first = try log.entry(at: LogIndex(1)) {
            bases.append(Base(index: .zero, time: clock.time(of: first), source: .empty))
        }
        for (index, wal) in findings.files {
            guard let snapshot = findings.snapshots[index], !log.isReplaced(snapshot) else {
                continue
            }
            bases.append(
                Base(
                    index: index, time: clock.time(of: snapshot.stamp, in: snapshot.term),
                    source: .snapshot(snapshot, wal)))
        }
        bases.sort { $0.index < $1.index }
        try findPeriods(findings.marks, quorum, stoppedAt: stoppedAt)
    }

    var group: GroupID { log.group }

    func period(at time: Int64) -> Period? { periods.last { $0.times.contains(time) } }

    /// The nearest base of an index that is in a period.
    func base(of index: LogIndex) -> Base {
        guard let base = bases.last(where: { $0.index <= index }) else {
            preconditionFailure("entry \(index) of group \(group) is in no period")
        }
        return base
    }

    /// Lends `body` a function that returns a snapshot file's next bytes, and names the file if it is corrupt.
    func read<Result>(
        _ snapshot: SnapshotMetadata, in wal: StoredWAL,
        _ body: (() throws -> [UInt8]) throws -> Result
    ) throws -> Result {
        let file = try wal.open(.snapshot(group, snapshot.index))
        var offset = 0
        do {
            return try body {
                let bytes = try file.read(1 << 20, at: offset)
                offset += bytes.count
                return bytes
            }
        } catch let error as DecodingFailure {
            throw BackupFailure.badHistory(
                "\(file.path) is unusable: no readable \(error.what). Use another node's data directory instead"
            )
        }
    }

    private func findBirth(at index: LogIndex, in older: [GroupHistory]) throws {
        for parent in older where parent.group.family == group.family {
            guard let entry = try parent.log.entry(at: index), entry.child == group else {
                continue
            }
            birth = (parent.group, index, parent.clock.time(of: entry))
            if parent.periods.contains(where: { $0.indexes.contains(index.previous) }) {
                bases.append(
                    Base(index: index, time: parent.clock.time(of: entry), source: .split(parent)))
            }
        }
    }

    private func findPeriods(_ marks: [CommitMark], _ quorum: QuorumEnd?, stoppedAt: Int64?) throws
    {
        for base in bases where periods.last?.indexes.contains(base.index) != true {
            let end = log.end(after: base.index)
            // The next entry could have the same stamp.
            var time = (try log.entry(at: end).map { clock.time(of: $0) } ?? base.time) - 1
            for mark in marks where mark.index <= end {
                time = max(time, clock.time(of: mark.time, in: mark.term))
            }
            if let quorum, let stoppedAt, quorum.index <= end {
                (time, isComplete) = (max(time, stoppedAt), true)
            }
            guard time >= base.time else { continue }
            periods.append(Period(indexes: base.index...end, times: base.time...time))
        }
    }
}
