import Consensus
import Journal
import NodeProtocol
import Primitives
import Sessions

/// Applies ``Probation`` to the replicas.
extension Replicas {
    /// Before the replicas are hosted: a dropped last write may have been acknowledged, so they stay amnesiac across restarts.
    mutating func distrustTail(
        of recovery: borrowing WriteAheadLog.Recovery, using services: inout LoopServices
    ) {
        guard services.probation.isActive, services.settings.fault != .droppedTailTrusted else {
            return
        }
        // A power failure tears unsynced periodic entries, and those must not keep the other databases unavailable.
        if recovery.mayLackLastWrite, !recovery.groups.contains(where: \.mayLackPeriodicEntries) {
            wal.declareAmnesia()
            services.probation.requireCatchUp()
            services.outbox.log(
                .info,
                "WAL: the last write is invalid and may have been acknowledged: votes count again after catching up"
            )
        } else if services.settings.durability == .sync,
            recovery.groups.contains(where: { $0.isAmnesiac && $0.quarantine == nil })
        {
            services.probation.requireCatchUp()
        }
    }

    /// Whether a replica must ignore `node` for now.
    @inline(never)
    func isEmbargoed(
        _ group: GroupID, from node: NodeID, now: Moment, using services: inout LoopServices
    ) -> Bool {
        guard !services.probation.admits(from: node, now: now.boot), let index = shardIndexes[group]
        else { return false }
        return shards[index].raft.isUnconfirmed
    }

    /// A peer has seen the node's previous run end where its data directory says.
    package mutating func acceptVoucher(
        awaitsVoters: Bool, now: Moment, using services: inout LoopServices
    ) {
        guard services.probation.mayEndByVoucher else { return }
        for index in shards.indices {
            shards[index].raft.confirmData(awaitsVoters: awaitsVoters, now: now)
        }
        endProbation(using: &services)
    }

    /// Ends the probation if every replica has caught up. The metadata must be current, so that none is missing.
    package mutating func endProbationIfCaughtUp(using services: inout LoopServices) {
        guard !splits.awaitsChildren,
            !shards.indices.contains(where: { shards[$0].raft.isUnconfirmed })
        else { return }
        endProbation(using: &services)
    }

    private func endProbation(using services: inout LoopServices) {
        services.probation.end()
        services.outbox.post(.probationEnded, to: .controlPlane)
    }
}
