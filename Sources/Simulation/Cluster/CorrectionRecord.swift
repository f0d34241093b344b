import Primitives

/// The clock corrections that the shards have applied, as far as the checkers must know of them.
struct CorrectionRecord {
    private(set) var firstTime: UInt64?
    /// When a replica last applied one that may have set a script's `TIME` back.
    private(set) var lastStepBack: UInt64?
    private var lastIndexes = SortedMap<GroupID, LogIndex>()
    /// A split's child inherits a lag, so each is compared with the greatest of any shard.
    private var greatestLag: Int64 = 0

    /// - Returns: Whether it is new, and may be a step back.
    mutating func note(lag: Int64, at index: LogIndex, of group: GroupID, now: UInt64) -> Bool {
        firstTime = firstTime ?? now
        guard index > lastIndexes[group] ?? .zero else { return false }
        lastIndexes[group] = index
        greatestLag = max(greatestLag, lag)
        // A correction moves the time by 2 s or more.
        guard lag < greatestLag - 1_000 else { return false }
        lastStepBack = now
        return true
    }
}
