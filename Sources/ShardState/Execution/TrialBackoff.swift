import Primitives

/// Decides which scripts get a trial run, so that those that usually write seldom run twice. Not replicated.
///
/// From the second failed trial in a row, each failure doubles the number of calls that skip the trial. An idle worker polls
/// slowly, so a pause since the last trial also earns a new one.
///
/// Invariant: a script skips at most ``longestSkip`` trials in a row, all within ``retryMilliseconds`` of its last one.
struct TrialBackoff {
    private struct Record {
        var failedAt: Instant
        /// How many calls the next failure makes skip the trial, and how many still skip it.
        var nextSkipCount: Int
        var skipCount: Int
    }

    static let longestSkip = 256
    static let retryMilliseconds = 20

    /// The scripts whose last trial failed.
    private var records = ScriptCache<Record>()

    /// Whether this call of the script gets a trial.
    mutating func admits(_ key: ScriptKey, now: Instant) -> Bool {
        guard var record = records[key], record.skipCount > 0,
            now.milliseconds(since: record.failedAt) < Self.retryMilliseconds
        else { return true }
        record.skipCount -= 1
        records.store(record, for: key)
        return false
    }

    mutating func noteSuccess(of key: ScriptKey) { records.remove(key) }

    mutating func noteFailure(of key: ScriptKey, now: Instant) {
        let skipCount = records[key]?.nextSkipCount ?? 0
        assert(skipCount <= Self.longestSkip, "\(skipCount) calls without a trial")
        let next = min(max(1, 2 * skipCount), Self.longestSkip)
        records.store(Record(failedAt: now, nextSkipCount: next, skipCount: skipCount), for: key)
    }
}
