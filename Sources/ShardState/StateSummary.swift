import Commands
import Primitives
import Telemetry

/// What routing and reports need of a ``StateMachine``, also while a worker thread has it.
package struct StateSummary {
    package let featureVersion: UInt16
    package let slots: ServedSlots
    package let keyCount: Int
    package let keyspaceByteCount: Int
    package let memoryByteCount: Int
    package let garbageCount: Int
    package let garbageByteCount: Int
    package let countedGarbageByteCount: Int
    package let queuedEventByteCount: Int
    package let requestCount: Int
    package let changeCount: Int
    package let hasShardedStreams: Bool
    package let scripts: ScriptStore
    /// By the raw value of each ``DatabaseID``; empty for the metadata.
    package let databaseByteCounts: [Int]
    package let sharded: DatabaseCounts
    package let numberedDatabases: [DatabaseCounts]

    package init(of machine: StateMachine, countsTimedHashes: Bool = false) {
        (featureVersion, slots, scripts) = (
            machine.requiredFeatureVersion, machine.slots, machine.scripts
        )
        (keyCount, keyspaceByteCount) = (machine.keyCount, machine.keyspaceByteCount)
        memoryByteCount = machine.memoryByteCount
        (garbageCount, garbageByteCount) = (machine.garbageCount, machine.garbageByteCount)
        countedGarbageByteCount = machine.countedGarbageByteCount
        (requestCount, changeCount) = (machine.readCount &+ machine.writeCount, machine.changeCount)
        queuedEventByteCount = machine.captureOutbox.byteCount
        hasShardedStreams = machine.hasShardedStreams
        databaseByteCounts =
            machine.kind == .shard ? DatabaseID.all.map(machine.memoryByteCount(of:)) : []
        sharded = DatabaseCounts(machine.keyspace, countsTimedHashes: countsTimedHashes)
        numberedDatabases = machine.numberedDatabases.map {
            DatabaseCounts($0.keyspace, countsTimedHashes: countsTimedHashes)
        }
    }
}
