import NodeProtocol
import Sessions
import ShardState

/// Decides which shards to check for background work, and requests the event-loop iterations that do it.
///
/// Checking all shards costs more than an iteration with few requests, so between ticks only the changed ones are checked.
///
/// Invariant: at most one ``CoreMessage/continueInBackground`` is outstanding.
struct BackgroundSchedule {
    private(set) var isTurnRequested = false
    private(set) var checksAllShards = true
    /// The shards to which this iteration has applied an entry.
    private(set) var changedShards: [ShardIndex] = []

    @inline(__always)
    mutating func noteChange(of index: ShardIndex) {
        if changedShards.last != index { changedShards.append(index) }
    }

    mutating func checkAllShards() { checksAllShards = true }

    /// Ends an iteration. `hasWork` is the result of the check; `nil` if there was none.
    @inline(__always)
    mutating func endTurn(hasWork: Bool?, using services: inout LoopServices) {
        if !changedShards.isEmpty { changedShards.removeAll(keepingCapacity: true) }
        guard let hasWork else { return }
        guard hasWork else { return checksAllShards = false }
        assert(!isTurnRequested, "a background iteration is requested twice")
        isTurnRequested = true
        services.outbox.post(.continueInBackground, to: .loop(services.settings.loopIndex))
    }

    mutating func beginRequestedTurn() { (isTurnRequested, checksAllShards) = (false, true) }
}
