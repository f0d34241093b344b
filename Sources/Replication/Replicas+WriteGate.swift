import Commands
import Consensus
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Applies the ``WriteGate`` to requests.
extension Replicas {
    func lacksReplicas(_ shard: ShardIndex, now: Moment) -> Bool {
        writeGate.lacksReplicas(shards[shard].raft.progress, now: now.boot)
    }

    @inline(never)
    func isGated(
        _ request: borrowing Request, _ row: Int, on shard: ShardIndex, now: Moment,
        _ services: borrowing LoopServices
    ) -> Bool {
        (writeGate.isPaused || lacksReplicas(shard, now: now))
            && isStoppedByGate(request, row, on: shard, services)
    }

    /// Whether the gate applies to the request while it is closed.
    package func isStoppedByGate(
        _ request: borrowing Request, _ row: Int, on shard: ShardIndex,
        _ services: borrowing LoopServices
    ) -> Bool {
        writeGate.applies(to: request, row, on: shards[shard].ownedMachine, services)
    }

    /// The reply to a request that borrows keys from a shard with too few replicas; `nil` if it may run.
    package func errorForMissingReplicas(
        _ request: borrowing Request, _ row: Int, on shard: ShardIndex,
        _ services: borrowing LoopServices
    ) -> CommandError? {
        guard isStoppedByGate(request, row, on: shard, services) else { return nil }
        return services.executor.table.isTransaction(row)
            ? .discardedTransaction(because: .noReplicas) : .noReplicas
    }

    /// Delays or refuses a write that the ``WriteGate`` stops. Returns `nil` while it can't be decided.
    @inline(never)
    mutating func gate(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        if writeGate.isPaused { return .wait(.backlog(shards[shard].group)) }
        guard services.executor.table.isTransaction(row) else {
            return services.refuse(requester, .noReplicas)
        }
        // The refusal says that nothing was done, but a repeated `ONCE` may have been.
        if services.executor.beginsWithOnce(row, request) {
            guard !isBehindOwnWrite(requester.session, shard, services) else { return nil }
            guard isCurrent(shard, for: requester.session, now: now, services) else {
                return awaitConfirmation(of: shard, for: requester, now: now, using: &services)
            }
            if let disposition = dryRun(
                request, row, at: location, on: shard, for: requester, now: now, using: &services)
            {
                return disposition
            }
        }
        return services.refuse(
            requester, .discardedTransaction(because: .noReplicas))
    }

    /// The shards that this event loop leads and has paused, and of those only the ones without writes in flight if `areDrained`.
    package func pausedShards(areDrained: Bool) -> [GroupID] {
        guard writeGate.isPaused else { return [] }
        return shards.indices.filter {
            shards[$0].isLeader && shards[$0].isOfShard && (!areDrained || shards[$0].isDrained)
        }.map { shards[$0].group }
    }
}
