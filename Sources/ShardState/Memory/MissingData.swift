import Primitives

/// How much a lagging follower will grow when it catches up.
///
/// Leaders admit writes by the free memory that followers report. A follower that answers heartbeats without receiving entries must
/// count those entries, or its leaders would grant the same memory again and again.
///
/// Invariant: ``byteCount`` is 0 unless a recent report describes an entry that the replica has not applied.
package struct MissingData: Sendable {
    /// How often a leader reports its size to a lagging follower.
    package static let reportMilliseconds = 50

    private var report: (byteCount: Int, index: LogIndex, at: Instant)?
    /// As last measured.
    package private(set) var byteCount = 0

    /// The entry after which the shard has the size that is counted; `nil` if that is the replica's own.
    package var index: LogIndex? { byteCount > 0 ? report?.index : nil }

    package mutating func note(leaderByteCount: Int, after index: LogIndex, now: Instant) {
        report = (leaderByteCount, index, now)
    }

    /// Updates ``byteCount`` for a replica that holds `ownByteCount`, including unapplied entries.
    package mutating func measure(ownByteCount: Int, applied: LogIndex, now: Instant) {
        // Without a leader, the report must not refuse the writes of other shards forever.
        guard let report, applied < report.index,
            now.milliseconds(since: report.at) < 20 * Self.reportMilliseconds
        else { return self = MissingData() }
        byteCount = max(0, report.byteCount - ownByteCount)
    }
}
