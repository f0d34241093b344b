import Commands
import Keyspace

/// What a script that runs in the ``QueueReserve`` has done to queues. One script may enqueue or fetch, so it is judged by its effect.
///
/// It counts only what is equal on all replicas. It is small because every script's ``ScriptRun`` carries it.
struct QueueTally {
    /// The elements added to long queues, less those removed from any collection.
    private var surplus: Int32 = 0
    /// Whether it has removed an element or claimed a stream's entry.
    private var hasTaken = false
    private var hasStored = false

    /// Records a write. `before` and `after` are the sizes of its keys.
    mutating func record(_ row: DispatchTable.Row, before: [QueueSize], after: [QueueSize]) {
        assert(before.count == after.count, "\(before.count) keys became \(after.count)")
        for (before, after) in zip(before, after) {
            let added = before.isLongQueue ? max(0, after.count - before.count) : 0
            // Producers trim their streams.
            let removed = before.type == .stream ? 0 : max(0, before.count - after.count)
            surplus = Int32(clamping: Int(surplus) + added - removed)
            if removed > 0 || before.type == .stream && row.handsOut { hasTaken = true }
        }
        if row.needsMemory { hasStored = true }
    }

    /// Whether the script may keep its writes.
    func isAllowed(in memory: ScriptTerms.Memory) -> Bool {
        surplus <= 0 && (memory == .reserve || !hasStored || hasTaken)
    }
}
