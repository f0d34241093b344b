import Commands
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// A leader's decisions on the durability of its shard's entries (docs/internals/storage.md).
enum PeriodicEntries {
    /// What the leader must log, because its metadata is newer than the shard's ``ShardDurability``.
    static func change(
        of shard: borrowing Shard, now: Moment, _ cluster: borrowing ClusterView
    ) -> ShardDurability? {
        guard shard.isLeader, shard.kind == .shard, let machine = shard.machine, machine.isReady,
            machine.featureVersion >= FeatureVersion.periodicDatabases,
            machine.durability.periodic != cluster.periodicDatabases,
            machine.durability.epoch < cluster.metadata.epoch,
            shard.canPropose(now: now), !shard.isHalted
        else { return nil }
        return ShardDurability(periodic: cluster.periodicDatabases, epoch: cluster.metadata.epoch)
    }

    /// Whether the shard's open batch may become a periodic entry.
    ///
    /// - Complexity: O(commands), up to the first one that must be synced.
    @inline(never)
    static func allowsOpenBatch(
        of shard: borrowing Shard, now: Moment, _ services: borrowing LoopServices
    ) -> Bool {
        guard let machine = shard.machine, shard.appliedTerm == shard.raft.term else {
            return false
        }
        var databases = machine.durability.periodic
        databases.formIntersection(services.cluster.periodicDatabases)
        // Another shard acts on relayed events.
        for queue in machine.captureOutbox.queues { databases.remove(queue.database) }
        let stamp = shard.stamp(now: now)
        let syncedStamp = shard.periodicTail.synced?.stamp ?? shard.appliedStamp
        guard !databases.isEmpty, stamp - syncedStamp < ShardDurability.horizonMilliseconds else {
            return false
        }
        if services.settings.fault == .syncWriteInPeriodicEntry {
            databases = DatabaseMask(bits: .max)
        }
        return shard.open.operations.allSatisfy {
            databases.contains($0.location.database) && !changesShard($0, services)
        } && allows(shard.payload.span, in: databases, on: machine, at: stamp)
    }

    /// Whether the request changes what all of the shard's databases share, such as its functions and channels.
    private static func changesShard(
        _ operation: borrowing PendingOperation, _ services: borrowing LoopServices
    ) -> Bool {
        guard operation.row >= 0 else { return false }
        switch services.executor.table.rows[Int(operation.row)].script {
        case nil: return services.executor.table.heard[Int(operation.row)].message != nil
        case .run?, .probe?, .keep?: return false
        case .scripts?, .functions?, .keyLoan?, .capture?, .durability?: return true
        }
    }

    private static func allows(
        _ payload: Span<UInt8>, in databases: DatabaseMask, on machine: StateMachine,
        at stamp: Int64
    ) -> Bool {
        var offset = EntryPayload.headerByteCount
        while offset < payload.count {
            guard let command = try? EntryPayload.command(of: payload, at: &offset) else {
                return false
            }
            switch command.kind {
            case .request, .chainHead, .chained, .shadow, .evict, .budget:
                guard databases.contains(command.location.database) else { return false }
            case .expire:
                if machine.hasDeadline(dueAt: stamp, outside: databases) { return false }
            case .scriptTerms, .scriptTime, .streamNodeSize, .eventClasses, .literal: break
            case .flushDatabase, .checkState, .poison, .endWait, .part, .joined, .split, .settle,
                .subscriberCounts, .scriptGrant, .relayed, .spreadRules, .keyLoan, .durability,
                .clockCorrection:
                return false
            }
        }
        return true
    }
}
