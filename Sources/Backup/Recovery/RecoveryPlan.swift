package import Primitives
import ShardState

/// The last entry of each group that a recovery applies.
package struct RecoveryPlan {
    package enum Point {
        case time(Int64)
        /// Before the flush that a node logged with this time; `nil` for all databases.
        case beforeFlush(Int64, DatabaseID?)
        /// Before a shard's entry, which a script's flush is logged with.
        case beforeEntry(LogIndex, stamp: Int64)
    }

    /// A logged flush has the wall time of its client's node, and reaches each shard a little later.
    private static let flushToleranceMilliseconds: Int64 = 1000
    /// Among several flushes, only one this close is taken for the logged one.
    private static let matchMilliseconds: Int64 = 50
    private static let searchMilliseconds: Int64 = 60_000

    private let point: Point
    /// Set if the point is one that ``ClusterHistory/flushes(in:)`` lists, whose entries are known.
    private var listed: LoggedFlush?
    package let time: Int64
    /// The time of the earliest flush before which a shard stops.
    package private(set) var excludedFlush: Int64?
    /// The time of the last flush that is applied, if it is so recent that this may be a mistake.
    package private(set) var includedFlush: Int64?
    /// The metadata's is the first.
    private(set) var cuts: [(history: GroupHistory, index: LogIndex)] = []

    package init(_ cluster: ClusterHistory, at point: Point) throws(BackupFailure) {
        self.point = point
        var stopsBeforeFlush = false
        switch point {
        case .time(let given): time = given
        case .beforeFlush(let given, let database):
            (time, stopsBeforeFlush) = (given, true)
            listed = try cluster.flushes(
                in: given - Self.searchMilliseconds...given + Self.searchMilliseconds
            )
            .first { $0.time == given && $0.database == database }
        case .beforeEntry(let index, let stamp):
            guard let found = try recovering({ try cluster.time(ofEntry: index, stamp: stamp) })
            else {
                throw .badHistory(
                    "entry \(index) of \(timestampText(stamp)) is out of reach\n" + cluster.summary
                        + Self.advice(for: stamp, cluster))
            }
            time = found
        }
        var missing: [GroupID] = []
        for history in cluster.groups.values {
            var ownTime = time
            if let birth = history.birth,
                let parent = cuts.first(where: { $0.history.group == birth.parent })
            {
                guard parent.index >= birth.index else { continue }
                ownTime = max(time, birth.time)
            } else if time < cluster.beginning(of: history) {
                continue
            }
            guard let period = history.period(at: ownTime),
                try recovering({ [self] in try !mayBeginAfterFlush(period, of: history) })
            else {
                missing.append(history.group)
                continue
            }
            let index = try recovering { try cut(history, in: period) }
            cuts.append((history, index))
        }
        guard missing.isEmpty else {
            throw .badHistory(
                (stopsBeforeFlush ? "the second before " : "")
                    + "\(timestampText(time)) is out of reach for \(ClusterHistory.names(of: missing))\n"
                    + cluster.summary + Self.advice(for: time, cluster))
        }
        guard !stopsBeforeFlush || excludedFlush != nil else {
            throw .badHistory(
                "no flush was found within a second of \(timestampText(time)): it may have been refused, or delayed. "
                    + "--to recovers to a time, whatever followed it")
        }
    }

    /// Whether the period's first snapshot is so late that it may already reflect the flush.
    private func mayBeginAfterFlush(_ period: GroupHistory.Period, of history: GroupHistory) throws
        -> Bool
    {
        guard history.group != .metadata else { return false }
        let first = period.indexes.lowerBound
        switch point {
        case .time: return false
        case .beforeEntry(let entry, let stamp):
            return try first >= entry && history.log.entry(at: entry)?.stamp == stamp
        case .beforeFlush:
            return first != history.birth?.index ?? .zero
                && period.times.lowerBound > time - Self.flushToleranceMilliseconds
        }
    }

    private static func advice(for time: Int64, _ cluster: ClusterHistory) -> String {
        guard let end = cluster.recoverableTimes.last?.upperBound, (1...5000).contains(time - end)
        else { return "" }
        return "\nthe history of a running node trails by about a second: try again"
    }

    private mutating func cut(_ history: GroupHistory, in period: GroupHistory.Period) throws
        -> LogIndex
    {
        let (log, clock, time) = (history.log, history.clock, time)
        func lastIndex(_ offset: Int64) throws -> LogIndex {
            try log.lastIndex(until: time + offset, by: clock, in: period.indexes)
        }
        // Wall times need not ascend across an election that no mark has followed.
        let isAtEnd = history.isComplete && time == history.periods.last?.times.upperBound
        var index = isAtEnd ? period.indexes.upperBound : try lastIndex(0)
        guard history.group != .metadata else { return index }
        // Only a named flush is looked for after the time.
        let end =
            if case .beforeFlush = point { try lastIndex(Self.searchMilliseconds) } else { index }
        var finder = FlushFinder()
        try log.read(
            after: try lastIndex(-Self.searchMilliseconds),
            through: end
        ) { entries in
            for entry in entries { finder.read(entry, time: clock.time(of: entry)) }
        }
        switch point {
        case .time: break
        case .beforeEntry(let entry, let stamp):
            if period.indexes.contains(entry.previous), try log.entry(at: entry)?.stamp == stamp {
                (index, excludedFlush) = (entry.previous, time)
            }
        case .beforeFlush(_, let database):
            if let entry = listed?.index(in: history.group), period.indexes.contains(entry.previous)
            {
                (index, excludedFlush) = (entry.previous, time)
                break
            }
            let candidates = finder.flushes.filter { !$0.isSpread || listed?.isSpread != false }
            guard let flush = try Self.first(of: candidates, at: time, in: database) else {
                break
            }
            (index, excludedFlush) = (flush.index.previous, min(flush.time, excludedFlush ?? .max))
        }
        for flush in finder.flushes where flush.index <= index {
            includedFlush = max(flush.time, includedFlush ?? .min)
        }
        return index
    }

    /// Where the command logged at `time` begins in a shard. Its part in each database is the flush nearest to that time.
    ///
    /// - Throws: If there are several and none matches: clock skew or a delay can put a later flush nearer than the logged one.
    private static func first(
        of flushes: [FlushFinder.Flush], at time: Int64, in database: DatabaseID?
    ) throws -> FlushFinder.Flush? {
        let near = flushes.filter { abs($0.time - time) <= flushToleranceMilliseconds }
        var parts: [FlushFinder.Flush] = []
        for database in database.map({ [$0] }) ?? Array(DatabaseID.all) {
            let candidates = near.filter { $0.database == database }
            guard let nearest = candidates.min(by: { abs($0.time - time) < abs($1.time - time) })
            else { continue }
            if abs(nearest.time - time) > matchMilliseconds,
                candidates.contains(where: { $0.index != nearest.index })
            {
                throw BackupFailure.badHistory(
                    "\(timestampText(time)) is ambiguous: \(database.prose) was flushed at "
                        + candidates.map { timestampText($0.time) }.joined(separator: ", ")
                        + ". The clock of the node that logged it may differ. Put one of these times into the recovery point"
                )
            }
            parts.append(nearest)
        }
        return parts.min { $0.index < $1.index }
    }
}
