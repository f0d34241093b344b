import Node
import Primitives

/// The last entry of each group that a recovery applies.
package struct RecoveryPlan {
    /// A logged flush has the wall time of its client's node, and each shard stamps it with its own clock.
    private static let flushToleranceMilliseconds: Int64 = 1000
    private static let lookBackMilliseconds: Int64 = 60_000

    package let time: Int64
    /// The stamp of the earliest flush before which a shard stops.
    package private(set) var excludedFlush: Int64?
    /// The stamp of the last flush that is applied, if it is so recent that this may be a mistake.
    package private(set) var includedFlush: Int64?
    /// The metadata's is the first.
    private(set) var cuts: [(history: GroupHistory, index: LogIndex)] = []

    /// Plans the state at `time`. With `stopsBeforeFlush`, a shard that has flushes around then stops just before the first.
    package init(_ cluster: ClusterHistory, time: Int64, stopsBeforeFlush: Bool)
        throws(BackupFailure)
    {
        self.time = time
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
                !stopsBeforeFlush || !mayBeginAfterFlush(period, of: history)
            else {
                missing.append(history.group)
                continue
            }
            let index = try recovering { try cut(history, in: period, stopsBeforeFlush) }
            cuts.append((history, index))
        }
        guard missing.isEmpty else {
            throw .badHistory(
                (stopsBeforeFlush ? "the second before " : "")
                    + "\(timestampText(time)) is out of reach for \(ClusterHistory.names(of: missing))\n"
                    + cluster.summary)
        }
        guard !stopsBeforeFlush || excludedFlush != nil else {
            let hint = includedFlush.map { " There is one at \(timestampText($0))." } ?? ""
            throw .badHistory(
                "no flush was found within a second of \(timestampText(time)).\(hint) "
                    + "--to recovers to a time, whatever followed it")
        }
    }

    /// Whether the period's first snapshot is so late that it may already reflect the flush.
    private func mayBeginAfterFlush(_ period: GroupHistory.Period, of history: GroupHistory) -> Bool
    {
        let first = period.indexes.lowerBound
        return history.group != .directory && first != history.birth?.index ?? .zero
            && period.times.lowerBound > time - Self.flushToleranceMilliseconds
    }

    private mutating func cut(
        _ history: GroupHistory, in period: GroupHistory.Period, _ stopsBeforeFlush: Bool
    ) throws -> LogIndex {
        let (log, time) = (history.log, time)
        let index = try log.lastIndex(until: time, in: period.indexes)
        guard history.group != .directory else { return index }
        let tolerance = stopsBeforeFlush ? Self.flushToleranceMilliseconds : 0
        var flushes: [(index: LogIndex, time: Int64)] = []
        try log.read(
            after: try log.lastIndex(until: time - Self.lookBackMilliseconds, in: period.indexes),
            through: try log.lastIndex(until: time + tolerance, in: period.indexes)
        ) { entries in
            flushes += entries.filter(\.hasFlush).map { ($0.index, $0.stamp) }
        }
        for flush in flushes {
            if flush.time > time - tolerance {
                excludedFlush = min(flush.time, excludedFlush ?? .max)
                return flush.index.previous
            }
            includedFlush = max(flush.time, includedFlush ?? .min)
        }
        return index
    }
}
