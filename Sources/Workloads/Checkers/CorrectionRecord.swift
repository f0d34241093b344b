package import Primitives

/// The clock corrections that the shards have applied, as far as the checkers must know of them.
package struct CorrectionRecord {
    /// For this long after its step, a shard ignores the later times of shards that have yet to be corrected.
    private static var settlingTime: UInt64 { .seconds(60) }
    /// A correction moves the time by 2 s or more.
    private static var smallestStepMilliseconds: Int64 { 1_000 }

    /// When each was first applied, and the wall time that it set minus that moment, in milliseconds.
    private var corrections: [(time: UInt64, offset: Int64)] = []
    private var lastIndexes = SortedMap<GroupID, LogIndex>()

    package init() {}

    package var firstTime: UInt64? { corrections.first?.time }

    package mutating func note(wallTime: Int64, at index: LogIndex, of group: GroupID, now: UInt64)
    {
        guard index > lastIndexes[group] ?? .zero else { return }
        lastIndexes[group] = index
        corrections.append((now, Self.offset(of: wallTime, at: now)))
    }

    /// Whether a script's `TIME` may have fallen by `end`, because a correction found it to be ahead. It was requested at `time`.
    package func explainsFall(from microseconds: Int64, at time: UInt64, by end: UInt64) -> Bool {
        let offset = Self.offset(of: microseconds / 1000, at: time)
        return corrections.contains {
            $0.time <= end && time <= $0.time + Self.settlingTime
                && offset > $0.offset + Self.smallestStepMilliseconds
        }
    }

    private static func offset(of wallTime: Int64, at time: UInt64) -> Int64 {
        wallTime - Int64(time / .milliseconds(1))
    }
}
