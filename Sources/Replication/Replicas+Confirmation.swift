import Consensus
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Confirms leadership for everything that is answered without the log (docs/internals/consensus.md).
extension Replicas {
    /// Whether the shard's applied state is current for the request that the session is executing. The view must be fresh.
    @inline(always)
    package func isCurrent(
        _ shard: ShardIndex, for session: SessionIndex, now: Moment,
        _ services: borrowing LoopServices
    ) -> Bool {
        now.boot < shards[shard].view.readableUntil
            || services.connections[session].readTicket < shards[shard].view.ticketLimit
    }

    /// Makes a request wait until ``isCurrent(_:for:now:_:)`` holds.
    ///
    /// - Returns: `nil` if this replica can't confirm that it leads.
    @inline(never)
    package mutating func awaitConfirmation(
        of shard: ShardIndex, for requester: Requester, now: Moment,
        using services: inout LoopServices
    ) -> Disposition? {
        guard shards[shard].raft.hasCommittedOwnTerm else { return nil }
        let session = requester.session
        var ticket = services.connections[session].readTicket
        // Its state is not ready, which no round would change.
        guard shards[shard].view.ticketLimit > .confirmed,
            shards[shard].confirmation.limit <= ticket
        else {
            shards[shard].viewTurn = 0
            return .wait(.leader(shards[shard].group))
        }
        if ticket == .unissued {
            ticket = readTicket
            services.connections[session].holdInput(with: ticket)
        } else if requester.sequence == nil {
            // A pipeline over many shards would otherwise take their rounds one after another.
            _ = confirmAwakeShards(ticket, now: now)
        }
        // A request that is being sent again is retried in every turn.
        let isSuspended = requester.sequence == nil || services.connections[session].isRemote
        requestRound(
            on: shard, ticket, for: isSuspended ? services.connections.reference(to: session) : nil)
        return .wait(.confirmation)
    }

    /// Suspends a client whose input begins with a read of the shard, if that would have to wait for a round.
    package mutating func holdInput(
        of session: SessionIndex, forRoundOf shard: ShardIndex, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        guard servesAnyKey(shard, now: now), !isCurrent(shard, for: session, now: now, services),
            case .wait(.confirmation)? = awaitConfirmation(
                of: shard, for: Requester(session), now: now, using: &services)
        else { return false }
        services.connections.suspend(session, until: .confirmation, now: now)
        return true
    }

    /// Requests a round for each awake shard that is led here and needs one for `ticket`.
    ///
    /// - Returns: Whether none does.
    package mutating func confirmAwakeShards(
        _ ticket: ReadTicket, except confirmed: [GroupID] = [], now: Moment
    ) -> Bool {
        var areConfirmed = true
        for shard in shards.indices
        where shards[shard].isLeader && shards[shard].confirmation.limit <= ticket {
            guard shards[shard].isOfShard, !shards[shard].raft.isAsleep,
                shards[shard].raft.hasCommittedOwnTerm, !confirmed.contains(shards[shard].group),
                !shards[shard].raft.hasLease(now: now)
            else { continue }
            requestRound(on: shard, ticket, for: nil)
            areConfirmed = false
        }
        return areConfirmed
    }

    /// Requests the round that a read with `ticket` needs. Returns `false` if the shard is not led here, or needs something else.
    package mutating func requestRound(on shard: ShardIndex, for ticket: ReadTicket) -> Bool {
        guard shards[shard].isLeader, shards[shard].raft.hasCommittedOwnTerm,
            shards[shard].view.ticketLimit > .confirmed, shards[shard].confirmation.limit <= ticket
        else { return false }
        requestRound(on: shard, ticket, for: nil)
        return true
    }

    mutating func requestRound(
        on shard: ShardIndex, _ ticket: ReadTicket, for session: SessionReference?
    ) {
        let wasListed = shards[shard].confirmation.needsRound
        shards[shard].confirmation.request(ticket, for: session)
        if !wasListed, shards[shard].confirmation.needsRound { unconfirmedShards.append(shard) }
    }

    /// Sends at most one round for each shard, at the end of the turn.
    @inline(never)
    package mutating func sendReadRounds(now: Moment, using services: inout LoopServices) {
        readTicket = readTicket.next
        var keptCount = 0
        for position in unconfirmedShards.indices {
            let shard = unconfirmedShards[position]
            if shards[shard].confirmation.isRoundDue(now: now.boot) {
                services.statistics.roundReads += 1
                let round = shards[shard].raft.sendReadRound(now: now, into: &raftEffects)
                shards[shard].confirmation.noteRound(round, limit: readTicket, now: now.boot)
                handleRaftEffects(of: shard, now: now, using: &services)
            } else if shards[shard].confirmation.needsRound {
                unconfirmedShards[keptCount] = shard
                keptCount += 1
            }
        }
        unconfirmedShards.removeLast(unconfirmedShards.count - keptCount)
    }

    // MARK: Followers' votes

    /// Tells the leaders to which this turn has forwarded requests that their followers here are still in their terms.
    @inline(never)
    package mutating func sendReadVotes(using services: inout LoopServices) {
        while let shard = forwardingShards.popLast() {
            shards[shard].hasForwarded = false
            guard let leader = shards[shard].raft.leader, !shards[shard].raft.isAmnesiac,
                services.cluster.knows(FeatureVersion.readVotes, leader.node)
            else { continue }
            services.outbox.prepend(
                ReadVote(
                    group: shards[shard].group, replica: shards[shard].replica,
                    term: shards[shard].raft.term), toRequestsFor: leader.node)
        }
    }

    /// Whether the vote of `node` and the leader's own are a quorum.
    package func isConfirmed(by vote: ReadVote, of node: NodeID) -> Bool {
        guard let shard = shardIndexes[vote.group] else { return false }
        return shards[shard].raft.isConfirmed(
            by: Member(replica: vote.replica, node: node), in: vote.term)
    }
}
