import Commands
import Keyspace
import Primitives
import Telemetry

/// What routing and reports need of a ``StateMachine``, also while a worker thread has it.
struct StateSummary {
    let level: UInt16
    let slots: ServedSlots
    let keyCount: Int
    let keyspaceByteCount: Int
    let memoryByteCount: Int
    let garbageCount: Int
    let garbageByteCount: Int
    let requestCount: Int
    let changeCount: Int
    let hasShardedStreams: Bool
    let scripts: ScriptStore
    /// By the raw value of each ``DatabaseID``; empty for the directory.
    let databaseByteCounts: [Int]
    let sharded: DatabaseCounts
    let numberedDatabases: [DatabaseCounts]

    init(of machine: StateMachine) {
        (level, slots, scripts) = (machine.applyLevel, machine.slots, machine.scripts)
        (keyCount, keyspaceByteCount) = (machine.keyCount, machine.keyspaceByteCount)
        memoryByteCount = machine.memoryByteCount
        (garbageCount, garbageByteCount) = (machine.garbageCount, machine.garbageByteCount)
        (requestCount, changeCount) = (machine.readCount &+ machine.writeCount, machine.changeCount)
        hasShardedStreams = machine.keyspace.shardedStreamCount > 0
        databaseByteCounts =
            machine.kind == .shard ? DatabaseID.all.map(machine.memoryByteCount(of:)) : []
        sharded = DatabaseCounts(machine.keyspace)
        numberedDatabases = machine.numberedDatabases.map { DatabaseCounts($0.keyspace) }
    }
}
