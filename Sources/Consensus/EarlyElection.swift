import Primitives

/// A follower's plan to replace a leader whose node refuses connections, without waiting for the election timeout.
///
/// A refusal proves nothing: a firewall produces one while the leader still serves reads. It waives only the part of the timeout
/// that follows ``RaftGroup/promisedUntil``. Any message from a leader ends the plan, as does the regular timeout.
struct EarlyElection: Sendable {
    /// The interval between the campaigns of successive voters: two ticks.
    fileprivate static let staggerMilliseconds = 20
    /// The head start of the better candidates; see ``RaftGroup/defersElections``.
    fileprivate static let deferralMilliseconds = 150

    /// The suspected leader's term.
    fileprivate let term: Term
    fileprivate var campaignAt: Instant
    /// Whether a candidate had a shorter log. This replica then campaigns despite an ``ApplyBacklog``, and hands over afterwards.
    fileprivate var hasLongerLog = false
}

extension RaftGroup {
    /// Reports that the host's link to `node` broke, and that the node refused a new connection.
    ///
    /// - Returns: Whether this replica follows that node, and has begun to suspect it.
    package mutating func suspect(_ node: NodeID, now: Moment) -> Bool {
        guard role == .follower, leader?.node == node, earlyElection == nil else { return false }
        assert(!isAsleep, "the host wakes a group before it suspects the leader")
        if settings.fault == .promiseWaived { promisedUntil = now.boot }
        let rank = configuration.voters.count { $0.node != node && campaignsEarlier($0.replica) }
        let deferral = defersElections ? EarlyElection.deferralMilliseconds : 0
        earlyElection = EarlyElection(
            term: term,
            campaignAt: max(now.boot, promisedUntil).advanced(
                milliseconds: rank * EarlyElection.staggerMilliseconds + deferral))
        return true
    }

    /// Campaigns when this replica's turn has come. Voters ignore pre-votes until their own promises end, so these are repeated.
    mutating func continueEarlyElection(now: Moment, into effects: inout [RaftEffect]) {
        guard let plan = earlyElection, plan.term == term else { return }
        if role == .preCandidate {
            requestVotes(isTransfer: false, now: now, into: &effects)
        } else if now.boot >= plan.campaignAt, impairment == .none, !hasBacklog, !isAmnesiac,
            !hasApplyBacklog || plan.hasLongerLog
        {
            earlyElection?.campaignAt = .distantFuture
            campaign(now: now, into: &effects)
        }
    }

    /// Avoids a split vote after answering a pre-vote: the longer log goes first, then the earlier rank.
    mutating func orderEarlyElection(
        against rival: ReplicaID, _ request: RaftMessage.VoteRequest, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard earlyElection?.term == term else { return }
        let (own, other) = ((log.lastTerm, log.lastIndex), (request.lastTerm, request.lastIndex))
        if own > other {
            guard role == .follower else { return }
            earlyElection?.campaignAt = now.boot
            earlyElection?.hasLongerLog = true
            continueEarlyElection(now: now, into: &effects)
        } else if role == .follower || other > own || campaignsEarlier(rival) {
            becomeFollower(term, leader: leader, now: now, into: &effects)
            let retry = now.boot.advanced(milliseconds: 2 * settings.heartbeatMilliseconds)
            earlyElection?.campaignAt = retry
        }
    }

    /// The order differs between groups, which spreads a dead node's shards over the survivors.
    private func campaignsEarlier(_ other: ReplicaID) -> Bool {
        let salt = UInt64(group.rawValue) << 32
        return SplitMix64.mix(other.rawValue ^ salt) < SplitMix64.mix(replica.rawValue ^ salt)
    }
}
