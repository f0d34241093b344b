import Primitives
import ShardState
import Telemetry

/// An event loop's `SAVE` and `BGSAVE`: one in progress, and one that stands for all later requests.
///
/// All event loops get the same time for a save, so their lowest ``SaveStatus/lastSecond`` changes when the last of them is done.
package struct Saves: Sendable {
    private struct Save {
        var second: Int64
        /// The query numbers of clients that wait in `SAVE`.
        var gathers: [UInt64] = []
    }

    package private(set) var status: SaveStatus
    private var current: Save?
    private var next: Save?
    /// The entry that each replica's snapshot has yet to include.
    private var goals = SortedMap<ShardIndex, LogIndex>()
    private var failure: String?

    package init(now: Moment) { status = SaveStatus(lastSecond: now.wallMilliseconds / 1000) }

    package mutating func request(second: Int64, gather: UInt64?) {
        next = Save(second: max(second, next?.second ?? 0), gathers: next?.gathers ?? [])
        if let gather { next?.gathers.append(gather) }
        status.isRunning = true
    }

    func wantsSnapshot(of shard: ShardIndex, stored: @autoclosure () -> LogIndex) -> Bool {
        goals[shard].map { $0 > stored() } ?? false
    }

    mutating func noteFullDisk() {
        if !goals.isEmpty { failure = "ERR the node's disk has no space for a snapshot" }
    }

    /// Starts and ends saves.
    ///
    /// - Returns: The outcome for each client that has waited.
    package mutating func advance(_ shards: borrowing TypedArray<ShardIndex, Shard>, now: Moment)
        -> [ReplicaEvent]
    {
        if current == nil {
            guard let save = next.take() else { return [] }
            // Clients poll for a change, so a save may be dated to the next second.
            guard save.second != now.wallMilliseconds / 1000 + 1 else {
                next = save
                return []
            }
            current = save
            for index in shards.indices { goals[index] = shards[index].appliedIndex }
        }
        for (index, goal) in goals {
            let stored = shards[index].storedSnapshot?.metadata.index ?? .zero
            if shards[index].isRetired || stored >= goal && !shards[index].isSnapshotRecordOpen {
                goals[index] = nil
            } else if shards[index].isHalted {
                failure = "ERR shard \(shards[index].group) is halted and can't be saved"
            }
        }
        guard goals.isEmpty || failure != nil, let save = current.take() else { return [] }
        goals.removeAll()
        (status.isRunning, status.hasFailed) = (next != nil, failure != nil)
        if let failure = failure.take() {
            return save.gathers.map { .shardFailed(gather: $0, failure, mayBeDone: false) }
        }
        status.lastSecond = max(status.lastSecond, save.second)
        status.count += 1
        return save.gathers.map { .saved(gather: $0) }
    }
}
