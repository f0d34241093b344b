import Commands
import Primitives
import Sessions
import ShardState

/// Requests that are not done, or of which that isn't known.
extension Replicas {
    /// Fails the batches whose entries can't be committed any more, now that `entry` is.
    ///
    /// No other entry can be committed at `entry`'s index or before it. Terms never decrease along a log: so
    /// behind `entry` there can't be one of an older term. A batch of a newer term may be overwritten too, by
    /// an old entry that a later leader still had (Raft paper, figure 8).
    mutating func settleLostBatches(
        of index: ShardIndex, before entry: LogEntry, now: Moment,
        using services: inout LoopServices
    ) {
        while let oldest = shards[index].oldestProposed,
            oldest.term < entry.term || oldest.index < entry.index
                || oldest.index == entry.index && !oldest.isEntry(entry)
        {
            services.statistics.proposalsLost += 1
            let lost = shards[index].popProposed()
            failProposal(lost, of: index, now: now, using: &services)
        }
    }

    /// The batch's operations certainly were not done and won't be.
    mutating func failProposal(
        _ batch: Batch, of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        for operation in batch.operations {
            if operation.gather != 0 {
                add(
                    .shardFailed(
                        gather: operation.gather,
                        "TRYAGAIN a shard changed its leader; nothing was done", mayBeDone: false))
            } else {
                failRequest(
                    operation.ticket, slot: operation.location.slot, of: index, now: now,
                    using: &services)
            }
        }
        shards[index].resolve(through: batch.lastOperation)
    }

    /// A request was certainly not done. One that was forwarded is sent again; another one is answered once it is
    /// known who leads.
    mutating func failRequest(
        _ ticket: ReplyTicket, slot: SlotID, of index: ShardIndex, now: Moment,
        using services: inout LoopServices
    ) {
        if let session = services.connections.session(ticket.session),
            services.connections[session].isForwarded
        {
            add(.notDone(ticket))
        } else {
            shards[index].failedProposals.append(
                FailedProposal(ticket: ticket, since: now.boot, slot: slot))
        }
    }

    /// The batch's operations may have been done and may not.
    mutating func giveUp(on batch: Batch, of index: ShardIndex, using services: inout LoopServices)
    {
        for operation in batch.operations {
            if operation.gather != 0 {
                add(
                    .shardFailed(
                        gather: operation.gather, CommandError.partlyDone.text, mayBeDone: true))
                continue
            }
            let error = operation.isWrite ? CommandError.unknownFate : CommandError.lostRead
            services.fail(operation.ticket, error.text)
        }
        shards[index].resolve(through: batch.lastOperation)
    }

    /// Answers requests that have waited too long for their fate to be decided, or for a leader to be known.
    package mutating func failOverdue(now: Moment, using services: inout LoopServices) {
        for index in roster.due {
            while let oldest = shards[index].oldestProposed,
                now.boot.milliseconds(since: oldest.proposedAt)
                    >= services.settings.unknownMilliseconds,
                !wasRecentlyOffloaded(index, now: now, services),
                !services.stalls.isRecovering(now: now.boot)
            {
                let batch = shards[index].popProposed()
                giveUp(on: batch, of: index, using: &services)
            }
            answerFailedProposals(of: index, now: now, using: &services)
        }
    }

    mutating func answerFailedProposals(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        guard !shards[index].failedProposals.isEmpty else { return }
        let group = shards[index].group
        for proposal in exchange(&shards[index].failedProposals, with: []) {
            let isOwn = !hasGivenAway(proposal.slot, index)
            if shards[index].isLeader, isOwn {
                services.fail(
                    proposal.ticket, "TRYAGAIN the shard changed its leader; nothing was done")
            } else if let text = isOwn
                ? moved(slot: proposal.slot, group: group, by: services.cluster)
                : movedToChild(proposal.slot, of: group, by: services.cluster)
            {
                services.statistics.redirections += 1
                services.fail(proposal.ticket, text)
            } else if now.boot.milliseconds(since: proposal.since)
                >= services.settings.parkMilliseconds
            {
                services.statistics.refusals += 1
                services.fail(proposal.ticket, CommandError.clusterDown.text)
            } else {
                shards[index].failedProposals.append(proposal)
            }
        }
    }

    private func hasGivenAway(_ slot: SlotID, _ index: ShardIndex) -> Bool {
        let slots = shards[index].slots
        return !slots.ranges.isEmpty && !slots.serves(slot)
    }

    /// A `MOVED` error to the leader of the child that has got a slot, once one is known. It may be this node.
    private func movedToChild(_ slot: SlotID, of parent: GroupID, by cluster: borrowing ClusterView)
        -> String?
    {
        guard let child = cluster.metadata.shard(of: slot), child != parent,
            let leader = cluster.leaders[child]?.leader
        else { return nil }
        return cluster.movedError(slot, to: leader)
    }
}

/// The error for a request that has its place in a log behind the split that took its slot. Only a leader that was still
/// loading its snapshot, and had an old directory, has taken such a one.
func slotHasLeft(_ slot: SlotID) -> String { "TRYAGAIN slot \(slot) has left this shard" }
