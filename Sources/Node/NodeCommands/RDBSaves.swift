import Primitives
import Replication
import Sessions
import Telemetry

/// `SAVE` and `BGSAVE` on a node with an RDB file: one save in progress, and one that stands for all later requests.
///
/// The first event loop queues the requests and reports the status. Every loop counts the changes to its own replicas.
struct RDBSaves: Sendable {
    private struct Save {
        /// The query numbers of clients blocked in `SAVE`.
        var queries: [UInt64] = []
        /// Whether a client may be polling `LASTSAVE` for a change.
        var isPolled = false
    }

    private(set) var status: SaveStatus
    private var current: Save?
    private var next: Save?
    /// Each replica's change count at the start of the latest save, and of the latest successful one.
    private var startCounts = SortedMap<GroupID, Int>()
    private var savedCounts = SortedMap<GroupID, Int>()

    init(now: Moment) { status = SaveStatus(lastSecond: now.wallMilliseconds / 1000) }

    /// Starts or queues a save. `query` is `nil` for `BGSAVE`.
    mutating func request(query: UInt64?, now: Moment, into outbox: inout Outbox) {
        var save = next ?? Save()
        if let query { save.queries.append(query) } else { save.isPolled = true }
        next = save
        if current == nil { startNext(now: now, into: &outbox) }
    }

    mutating func noteStart(_ replicas: borrowing Replicas) {
        startCounts = Self.changeCounts(replicas)
    }

    /// Returns the queries to answer.
    mutating func finish(_ outcome: RDBSaveOutcome, now: Moment, into outbox: inout Outbox)
        -> [UInt64]
    {
        if case .saved = outcome { savedCounts = startCounts }
        guard let save = current.take() else { return [] }
        switch outcome {
        case .failed: status.hasFailed = true
        case .saved(let lossCount):
            (status.hasFailed, status.lossCount) = (false, lossCount)
            status.count += 1
            status.lastSecond = max(
                now.wallMilliseconds / 1000, status.lastSecond + (save.isPolled ? 1 : 0))
        }
        startNext(now: now, into: &outbox)
        return save.queries
    }

    /// Replaces the figures of snapshots with those of the file.
    func amend(_ report: inout LoopReport, isFirstLoop: Bool, _ replicas: borrowing Replicas) {
        report.saves = isFirstLoop ? status : .neutral
        report.changeCount = 0
        for (group, count) in Self.changeCounts(replicas) {
            // A rebuilt replica counts from 0 again.
            let saved = savedCounts[group] ?? 0
            report.changeCount += count < saved ? count : count - saved
        }
    }

    private mutating func startNext(now: Moment, into outbox: inout Outbox) {
        current = next.take()
        status.isRunning = current != nil
        guard let current else { return }
        // `LASTSAVE` must change, and must not be in the future.
        let isEarly = current.isPolled && now.wallMilliseconds / 1000 == status.lastSecond
        outbox.add(
            .saveRDB(delayMilliseconds: isEarly ? 1000 - Int(now.wallMilliseconds % 1000) : 0))
    }

    private static func changeCounts(_ replicas: borrowing Replicas) -> SortedMap<GroupID, Int> {
        var counts = SortedMap<GroupID, Int>()
        for shard in replicas.shards.indices where !replicas.shards[shard].isRetired {
            counts[replicas.shards[shard].group] = replicas.shards[shard].summary.changeCount
        }
        return counts
    }
}
