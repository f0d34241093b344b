import Primitives

/// An event loop of another node.
package struct PeerLoop: Comparable, Sendable {
    package let node: NodeID
    package let loop: UInt8

    package init(node: NodeID, loop: UInt8) { (self.node, self.loop) = (node, loop) }

    package static func < (left: Self, right: Self) -> Bool {
        (left.node, left.loop) < (right.node, right.loop)
    }
}

/// An idle group sleeps: its leader sends no heartbeats, and its followers run no election timers. The host must then watch the peers of
/// ``RaftEffect/fellAsleep(_:)``, and wake the group when one of them is silent or awake.
///
/// Sleep only suppresses messages and timers. It extends no lease and releases no promise, so safety doesn't depend on the host.
extension RaftGroup {
    /// How often a sleeping leader sends its clock, which bounds the drift of its followers' estimates.
    private static let clockRefreshMilliseconds = 60_000

    /// Resumes heartbeats and timers, as if the peers had last been heard at `heardAt`.
    package mutating func wake(heardAt: Instant, now: Moment, into effects: inout [RaftEffect]) {
        guard isAsleep else { return }
        endSleep(heardAt: heardAt, now: now, into: &effects)
        if role == .leader { broadcastHeartbeat(now: now, into: &effects) }
    }

    /// Updates a follower's free memory, which a sleeping leader doesn't learn from responses.
    package mutating func note(memoryLeft: Int, of node: NodeID) {
        for position in followers.indices where followers[position].member.node == node {
            followers[position].memoryLeft = memoryLeft
        }
    }

    /// ``idleLoop``, unless the replica itself has a reason to stay awake.
    var sleepOffer: UInt8? { impairment == .none && !isAmnesiac ? idleLoop : nil }

    /// Whether every follower has applied the whole log and has offered to sleep.
    func maySleep(now: Moment) -> Bool {
        guard sleepOffer != nil, hasCommittedOwnTerm, commitIndex == log.lastIndex,
            transfer == nil, !isLeaseForfeited, !isChangingConfiguration, reads.awaited.isEmpty,
            !reads.isNextAwaited
        else { return false }
        return followers.allSatisfy { follower in
            follower.sleepOffer != nil && follower.state == .replicate
                && follower.match == commitIndex
                && follower.applyBacklog.appliedIndex == commitIndex
                && now.boot.milliseconds(since: follower.lastHeard) < settings.electionMilliseconds
        }
    }

    /// Sends the heartbeat that tells the followers to sleep. They answer it only to refuse.
    mutating func orderSleep(now: Moment, into effects: inout [RaftEffect]) {
        if !isAsleep {
            let peers = followers.compactMap { follower in
                follower.sleepOffer.map { PeerLoop(node: follower.member.node, loop: $0) }
            }
            effects.append(.fellAsleep(peers))
        }
        broadcastHeartbeat(idleLoop: sleepOffer, now: now, into: &effects)
        reads.pause()
        (isAsleep, sleepRound) = (true, reads.latest)
        heartbeatDue = now.boot.advanced(milliseconds: Self.clockRefreshMilliseconds)
    }

    /// Whether this follower obeys a heartbeat that orders it to sleep.
    mutating func sleeps(
        after heartbeat: RaftMessage.Heartbeat, in message: RaftMessage,
        into effects: inout [RaftEffect]
    ) -> Bool {
        guard let loop = message.idleLoop, sleepOffer != nil,
            commitIndex == heartbeat.commitIndex, commitIndex == log.lastIndex
        else { return false }
        (isAsleep, sleepRound, hasSleptSinceStamp) = (true, heartbeat.round, true)
        effects.append(.fellAsleep([PeerLoop(node: message.from.node, loop: loop)]))
        return true
    }

    /// Whether a message was sent before the group fell asleep, and so must not wake it.
    func predatesSleep(_ message: RaftMessage) -> Bool {
        guard message.term == term else { return false }
        switch message.body {
        case .heartbeat(let heartbeat): return heartbeat.round <= sleepRound
        case .heartbeatResponse(let round, _, _, _): return round < sleepRound
        default: return false
        }
    }

    mutating func tickAsleep(now: Moment, into effects: inout [RaftEffect]) {
        clock.advance(now: now)
        if sleepOffer == nil {
            wake(heardAt: now.boot, now: now, into: &effects)
        } else if role == .leader, now.boot >= heartbeatDue {
            orderSleep(now: now, into: &effects)
        }
    }

    /// Restarts the timers. A leader's caller sends a heartbeat next, unless it steps down.
    @inline(never)
    mutating func endSleep(heardAt: Instant, now: Moment, into effects: inout [RaftEffect]) {
        (isAsleep, lastTick, wasLate) = (false, now.boot, false)
        effects.append(.woke)
        let timeout = settings.electionMilliseconds
        guard role == .leader else {
            refusalDeadline = max(refusalDeadline, heardAt.advanced(milliseconds: timeout))
            var heard = now
            heard.boot = heardAt
            resetElectionDeadline(heard)
            // The leader may be alive, and needs time to wake too.
            let grace = now.boot.advanced(milliseconds: 2 * settings.heartbeatMilliseconds)
            electionDeadline = max(electionDeadline, grace)
            return
        }
        if settings.fault == .wakingRenewsLease { reads.forgeConfirmation(at: now.boot) }
        quorumCheckDue = now.boot.advanced(milliseconds: timeout)
        for position in followers.indices {
            followers[position].lastHeard = max(followers[position].lastHeard, heardAt)
            followers[position].sleepOffer = nil
        }
    }
}
