import Commands
import Keyspace
import Primitives
import RESP

/// What a script that runs in the ``QueueReserve`` has done to queues. One script may enqueue or fetch, so it is judged by its effect.
///
/// It counts only what is equal on all replicas.
struct QueueTally {
    private var addedCount = 0
    private var removedCount = 0
    private var hasClaimed = false
    private var hasStored = false

    /// Records a write. `before` and `after` are the sizes of its keys.
    mutating func record(_ row: DispatchTable.Row, before: [QueueSize], after: [QueueSize]) {
        assert(before.count == after.count, "\(before.count) keys became \(after.count)")
        for (before, after) in zip(before, after) {
            if before.isLongQueue { addedCount += max(0, after.count - before.count) }
            // Producers trim their streams.
            if !before.isStream { removedCount += max(0, before.count - after.count) }
            if before.isStream, row.handsOut { hasClaimed = true }
        }
        if row.needsMemory { hasStored = true }
    }

    /// Whether the script may keep its writes.
    func isAllowed(in memory: ScriptTerms.Memory) -> Bool {
        addedCount <= removedCount
            && (memory == .reserve || !hasStored || removedCount > 0 || hasClaimed)
    }
}

extension StateMachine {
    /// The sizes of a request's keys.
    @inline(never)
    func queueSizes(
        of request: borrowing Request, _ keys: KeyPositions, in database: DatabaseID, now: Int64
    ) -> [QueueSize] {
        var sizes: [QueueSize] = []
        withKeyspace(of: database) { keyspace in
            for index in keys.indices(in: request) ?? [] {
                sizes.append(keyspace.queueSize(of: request[index], now: now))
            }
        }
        return sizes
    }
}
