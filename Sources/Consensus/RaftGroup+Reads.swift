import Primitives

extension RaftGroup {
    /// Asks when a read that has just come in may be served.
    ///
    /// A permission in force when the read came stays good; ``hasLease(now:)`` is what must be asked
    /// again when serving is delayed.
    package mutating func requestRead(
        now: Moment, into effects: inout [RaftEffect]
    ) -> ReadPermission {
        guard role == .leader else { return .notLeader }
        guard hasCommittedOwnTerm else { return .notReady }
        if isAsleep, !hasLease(now: now) { endSleep(heardAt: now.boot, now: now, into: &effects) }
        if hasLease(now: now) { return .now }
        let round = reads.awaitNext()
        if reads.awaited.isEmpty { broadcastHeartbeat(now: now, into: &effects) }
        return reads.confirmed >= round ? .now : .afterRound(round)
    }

    /// Begins a round for reads, and returns its number. ``RaftEffect/readsConfirmed(through:)`` follows once a quorum has answered.
    ///
    /// It goes only to the followers that have formed the last quorum. If they don't answer, a tick sends a heartbeat to all.
    package mutating func sendReadRound(now: Moment, into effects: inout [RaftEffect]) -> UInt64 {
        precondition(role == .leader, "group \(group): a read round of a \(role)")
        let round = reads.awaitNext()
        if isAsleep {
            wake(heardAt: now.boot, now: now, into: &effects)
        } else {
            let suffices = quorum.isReached { voter in
                voter == replica || followerPosition(voter).map { followers[$0].isNearest } ?? false
            }
            sendRound(toAll: !suffices, now: now, into: &effects)
        }
        return round
    }

    /// Whether this leader and `voter` are a quorum in `term`.
    ///
    /// No later term had a leader when `voter` stated its own. So the statement confirms the reads that had begun by then.
    package func isConfirmed(by voter: Member, in term: Term) -> Bool {
        guard hasCommittedOwnTerm, term == self.term,
            let position = followerPosition(voter.replica),
            followers[position].member == voter
        else { return false }
        return quorum.isReached { $0 == replica || $0 == voter.replica }
    }

    /// Whether no other leader can have been elected at `now`.
    ///
    /// It counts from when the newest confirmed round was sent: each voter that answered it refuses
    /// its vote for as long as it has promised, from when the round came.
    package func hasLease(now: Moment) -> Bool { now.boot < leaseEnd }

    /// Until when no other leader can be elected, as far as is known now; zero without a lease.
    ///
    /// The same rule as ``hasLease(now:)``, for a host that asks many times between two messages.
    package var leaseEnd: Instant {
        guard hasCommittedOwnTerm else { return .zero }
        if isSoleVoter { return .distantFuture }
        if isLeaseForfeited, settings.fault != .leaseKeptAfterTransfer { return .zero }
        // An empty lease would be in force again if a restored machine's clock had gone back.
        guard leaseMilliseconds > 0 else { return .zero }
        return reads.confirmedSent?.advanced(milliseconds: leaseMilliseconds) ?? .zero
    }

    /// The last entry that is committed and durable here, and the time on the shard's clock until which no later one was committed.
    package func commitPoint(now: Moment) -> (index: LogIndex, term: Term, time: Int64)? {
        let index = min(commitIndex, durableIndex)
        guard index > .zero, let entryTerm = log.term(at: index), var time = log.stamp(at: index)
        else { return nil }
        guard index == commitIndex else { return (index, entryTerm, max(0, time - 1)) }
        if hasCommittedOwnTerm, let confirmed = isSoleVoter ? now.boot : reads.confirmedSent {
            time = max(time, stamp(now: now) - Int64(now.boot.milliseconds(since: confirmed)))
        } else if lastHeartbeat.term == entryTerm, lastHeartbeat.commitIndex <= commitIndex {
            time = max(time, lastHeartbeat.clock)
        }
        // That millisecond was not over.
        return (commitIndex, entryTerm, max(0, time - 1))
    }

    /// Sends a heartbeat to every follower, which begins a round.
    mutating func broadcastHeartbeat(
        idleLoop: UInt8? = nil, now: Moment, into effects: inout [RaftEffect]
    ) {
        sendRound(toAll: true, idleLoop: idleLoop, now: now, into: &effects)
    }

    private mutating func sendRound(
        toAll: Bool, idleLoop: UInt8? = nil, now: Moment, into effects: inout [RaftEffect]
    ) {
        if toAll { heartbeatDue = now.boot.advanced(milliseconds: settings.heartbeatMilliseconds) }
        let (round, promise) = reads.send(at: now.boot, toAll: toAll, settings)
        let heartbeat = RaftMessage.Heartbeat(
            commitIndex: commitIndex, clock: stamp(now: now), round: round)
        for position in followers.indices where toAll || followers[position].isNearest {
            var request = message(.heartbeat(heartbeat), to: followers[position].member, term: term)
            request.appliedIndex = applyBacklog.appliedIndex
            request.promiseMilliseconds = promise
            request.idleLoop = idleLoop
            effects.append(.send(request))
        }
        confirmRounds(now: now, into: &effects)
    }

    /// Finds the latest round that enough voters have answered.
    mutating func confirmRounds(now: Moment, into effects: inout [RaftEffect]) {
        let latest = reads.latest
        let confirmed = quorum.highestReached(from: UInt64(0)) { voter in
            if voter == replica { return latest }
            return followerPosition(voter).map { followers[$0].answeredRound } ?? 0
        }
        if confirmed > reads.confirmed {
            for position in followers.indices {
                followers[position].isNearest =
                    followers[position].answeredRound >= confirmed
                    && configuration.hasVote(followers[position].member.replica)
            }
        }
        if reads.confirm(confirmed, now: now.boot) {
            effects.append(.readsConfirmed(through: confirmed))
        }
        updateLease()
        if reads.isNextAwaited, reads.awaited.isEmpty {
            broadcastHeartbeat(now: now, into: &effects)
        }
    }

    /// Sets the lease to nine tenths of what a quorum of the present configuration has promised; clocks may differ in rate.
    mutating func updateLease() {
        leaseMilliseconds = settings.leaseMilliseconds
        if leaseMilliseconds == 0 || settings.fault == .leaseIgnoresPromises { return }
        let promised = quorum.highestReached(from: 0) { voter in
            if voter == replica { return Int(UInt16.max) }
            guard let position = followerPosition(voter),
                followers[position].answeredRound >= reads.confirmed
            else { return 0 }
            return followers[position].promiseMilliseconds
        }
        leaseMilliseconds = min(
            leaseMilliseconds, min(promised, reads.confirmedPromiseMilliseconds) * 9 / 10)
    }
}

/// When a read may be served from applied state.
package enum ReadPermission: Equatable, Sendable {
    /// At once, if everything up to `readFloor` is applied.
    case now
    /// Once `readsConfirmed` reaches this round, and everything up to `readFloor` is applied.
    case afterRound(UInt64)
    /// The leader has no committed entry of its own term yet.
    case notReady
    case notLeader
}
