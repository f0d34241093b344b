import Keyspace
import Primitives

/// Decides which scripts get a trial run, so that those that usually write seldom run twice. Not replicated.
///
/// From the second failed trial in a row, each failure doubles the number of calls that skip the trial. An idle worker polls
/// slowly, so a pause since the last trial also earns a new one.
///
/// Invariant: a script skips at most ``longestSkip`` trials in a row, all within ``retryMilliseconds`` of its last one.
struct TrialBackoff {
    /// A script, by the first argument of its request: its text, its SHA-1 or the name of a function.
    struct Key: Equatable {
        fileprivate let hash: UInt64

        init(_ script: Span<UInt8>) { hash = Keyspace.hash(of: script) }
    }

    private struct Record {
        var key: Key?
        var failedAt = Instant.zero
        /// How many calls the next failure makes skip the trial, and how many still skip it.
        var nextSkipCount = 0
        var skipCount = 0
    }

    static let longestSkip = 256
    static let retryMilliseconds = 20
    private static let recordCount = 512

    /// A direct-mapped cache of the scripts whose last trial failed.
    private var records = [Record](repeating: Record(), count: TrialBackoff.recordCount)

    /// Whether this call of the script gets a trial.
    mutating func admits(_ key: Key, now: Instant) -> Bool {
        let position = Self.position(of: key)
        guard records[position].key == key, records[position].skipCount > 0,
            now.milliseconds(since: records[position].failedAt) < Self.retryMilliseconds
        else { return true }
        records[position].skipCount -= 1
        return false
    }

    mutating func noteSuccess(of key: Key) {
        let position = Self.position(of: key)
        if records[position].key == key { records[position] = Record() }
    }

    mutating func noteFailure(of key: Key, now: Instant) {
        let position = Self.position(of: key)
        let skipCount = records[position].key == key ? records[position].nextSkipCount : 0
        assert(skipCount <= Self.longestSkip, "\(skipCount) calls without a trial")
        records[position] = Record(
            key: key, failedAt: now, nextSkipCount: min(max(1, 2 * skipCount), Self.longestSkip),
            skipCount: skipCount)
    }

    private static func position(of key: Key) -> Int { Int(key.hash % UInt64(recordCount)) }
}
