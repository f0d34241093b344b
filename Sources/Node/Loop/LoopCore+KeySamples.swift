import NodeProtocol
package import Primitives
import PubSub
import RESP
import Replication
import ScatterGather
import Sessions
import ShardState
package import Telemetry

/// Connects ``KeySampler`` to requests and ticks, and ``KeySamplePolls`` and ``InventoryPolls`` to the shell.
extension LoopCore {
    /// Returns the answers to an observer's earlier polls, and sends the next one.
    package mutating func collectKeySamples(
        for observer: UInt64, asking poll: KeySampleAnswers.Poll, now: Moment
    ) -> KeySampleAnswers {
        guard replicas.wal.isOpen else { return KeySampleAnswers() }
        return administration.keySamplePolls.collect(
            for: observer, asking: poll, through: &peerQueries, now: now.boot, using: &services)
    }

    /// See ``InventoryPolls/exchange(_:through:now:using:)``.
    package mutating func exchange(_ polls: [InventoryPoll], now: Moment) -> InventoryPoll.Answers?
    {
        guard replicas.wal.isOpen else { return [] }
        return administration.inventoryPolls.exchange(
            polls, through: &peerQueries, now: now.boot, using: &services)
    }

    @inline(never)
    mutating func sampleKeys(of request: borrowing Request, row: Int, from index: SessionIndex) {
        guard services.connections[index].database == KeySampler.database else { return }
        let id = services.connections.id(of: index)
        let command = services.executor.table.commands[row]
        let mayBlock = services.executor.table.mayWait(request, row)
        let isQueued = services.connections[index].transaction.isOpen
        services.executor.keySampler.add(
            request, row: row, command, mayBlock: mayBlock,
            connection: UInt64(id.index) << 32 | UInt64(id.generation), isQueued: isQueued)
    }

    @inline(never)
    mutating func sampleElementKeys(of request: borrowing Request, row: Int, on shard: ShardIndex) {
        let command = services.executor.table.commands[row]
        services.executor.keySampler.addElementKeys(
            of: request, command, on: replicas.shards[shard].ownedMachine)
    }

    @inline(never)
    mutating func tickKeySampler(now: Instant) {
        services.executor.keySampler.closeIdleWindows(now: now)
        subscribers.noteListeners(using: &services)
        var machines: [StateMachine] = []
        for (group, index) in replicas.shardIndexes
        where group != .metadata && replicas.shards[index].isLeader {
            if let machine = replicas.shards[index].machine { machines.append(machine) }
        }
        services.executor.keySampler.scan(machines)
    }
}
