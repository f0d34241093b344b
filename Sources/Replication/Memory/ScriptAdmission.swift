import Consensus
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Decides when a script that has outgrown its allowance gets a ``ScriptGrant`` (docs/internals/scripting.md).
///
/// The leader reserves the ``ScriptMemoryLock`` of each reachable replica's node, collects their offers, and logs the least.
///
/// Invariants:
/// - A leader reserves nodes in the order of their IDs, so that two leaders never wait for each other.
/// - A node offers memory only while the shard holds its lock.
/// - A reservation ends when its replica has applied the entry. Unless the script is running, it also ends when the leader stops
///   renewing it, so a shard without a leader holds up no other.
package struct ScriptAdmission {
    /// What ``Replicas`` has to do.
    enum Action {
        case send(MemoryNotice, to: NodeID)
        case propose(ScriptGrant, GroupID)
    }

    /// A leader's progress toward one grant.
    private struct Round {
        let index: LogIndex
        let term: Term
        var offers = SortedMap<NodeID, ScriptGrant>()
        var askedAt = SortedMap<NodeID, Instant>()
    }

    /// A shard's place in the queue for this node's lock.
    private struct Reservation {
        let index: LogIndex
        let ticket: UInt64
        var leader: NodeID
        var renewedAt: Instant
        var isAnswered = false
        var heldSince: Instant?
    }

    private static let renewalMilliseconds = 100
    private static let lapseMilliseconds = 1000
    /// How long an offer waits for evictions, or for garbage to be freed.
    private static let patienceMilliseconds = 1000

    private var rounds = SortedMap<GroupID, Round>()
    private var reservations = SortedMap<GroupID, Reservation>()
    private var lock = ScriptMemoryLock()
    /// Whether a script may be waiting for a grant, or a round or reservation may be open.
    package private(set) var mayHaveWork = false

    mutating func noteWaitingScript() { mayHaveWork = true }

    mutating func endPass(isAnyWaiting: Bool) {
        mayHaveWork = isAnyWaiting || !rounds.isEmpty || !reservations.isEmpty
    }

    package mutating func receive(
        _ message: LockMessage, from loop: Int, using services: inout LoopServices
    ) {
        lock.receive(message, from: loop, using: &services)
    }

    // MARK: Leader

    /// Continues the round of a shard whose leader has a script that waits for its grant, or runs under it.
    ///
    /// - Parameters:
    ///   - shard: This loop leads it.
    ///   - wantsGrant: Whether the log lacks the grant.
    ///   - now: The present.
    ///   - services: The loop's.
    /// - Returns: Requests to send, and the grant once all have answered.
    mutating func lead(
        _ shard: borrowing Shard, wantsGrant: Bool, now: Moment, _ services: borrowing LoopServices
    ) -> [Action] {
        let (group, index, term) = (shard.group, shard.appliedIndex.next, shard.raft.term)
        var round = Round(index: index, term: term)
        if let begun = rounds[group], begun.index == index, begun.term == term {
            round = begun
        } else if !wantsGrant {
            return []
        }
        defer { rounds[group] = round }
        let timeout = services.settings.raft.electionMilliseconds
        let reachable = shard.raft.progress.filter {
            now.boot.milliseconds(since: $0.lastHeard) < timeout
        }
        var actions: [Action] = []
        var grant = ScriptGrant(index: index, memoryLimit: .max, freeByteCount: .max)
        for node in (reachable.map(\.member.node) + [services.settings.nodeID]).sorted() {
            let age = round.askedAt[node].map { now.boot.milliseconds(since: $0) } ?? .max
            // That reservation may have lapsed.
            if age >= Self.lapseMilliseconds / 2 { round.offers[node] = nil }
            if age >= Self.renewalMilliseconds {
                round.askedAt[node] = now.boot
                actions.append(.send(MemoryNotice(.reserve(index), of: group), to: node))
            }
            guard let offer = round.offers[node] else { return actions }
            grant = grant.limited(by: offer)
        }
        return wantsGrant ? actions + [.propose(grant, group)] : actions
    }

    mutating func note(_ offer: ScriptGrant, of node: NodeID, for group: GroupID) {
        if rounds[group]?.index == offer.index { rounds[group]?.offers[node] = offer }
    }

    mutating func endRounds(unless isLed: (GroupID) -> Bool) {
        rounds.removeAll { group, _ in !isLed(group) }
    }

    // MARK: Replica

    /// Takes a leader's request. It is ignored while an earlier script of the shard is still running here.
    mutating func reserve(
        _ index: LogIndex, of shard: borrowing Shard, for leader: NodeID, now: Instant,
        using services: inout LoopServices
    ) {
        mayHaveWork = true
        guard shard.appliedIndex < index else { return }
        if var present = reservations[shard.group] {
            if present.index == index {
                (present.leader, present.renewedAt, present.isAnswered) = (leader, now, false)
                return reservations[shard.group] = present
            }
            guard !shard.runsGrantedScript(at: present.index) else { return }
            lock.release(present.ticket, using: &services)
        }
        reservations[shard.group] = Reservation(
            index: index, ticket: lock.acquire(using: &services), leader: leader, renewedAt: now)
    }

    var reservedGroups: [GroupID] { reservations.keys }

    func hasEnded(reservationOf shard: borrowing Shard, now: Instant) -> Bool {
        guard let reservation = reservations[shard.group] else { return false }
        return shard.appliedIndex >= reservation.index
            || now.milliseconds(since: reservation.renewedAt) >= Self.lapseMilliseconds
                && !shard.runsGrantedScript(at: reservation.index)
    }

    mutating func release(_ group: GroupID, using services: inout LoopServices) {
        guard let reservation = reservations[group] else { return }
        reservations[group] = nil
        lock.release(reservation.ticket, using: &services)
    }

    /// The request to answer now with this node's offer. `isMemoryComing`: whether there is none yet, but soon will be.
    mutating func takeRequest(of group: GroupID, isMemoryComing: Bool, now: Instant) -> (
        index: LogIndex, leader: NodeID
    )? {
        guard var reservation = reservations[group], !reservation.isAnswered,
            lock.isHeld(by: reservation.ticket)
        else { return nil }
        defer { reservations[group] = reservation }
        let since = reservation.heldSince ?? now
        reservation.heldSince = since
        if isMemoryComing, now.milliseconds(since: since) < Self.patienceMilliseconds { return nil }
        reservation.isAnswered = true
        return (reservation.index, reservation.leader)
    }
}

extension Shard {
    fileprivate func runsGrantedScript(at index: LogIndex) -> Bool {
        appliedIndex.next == index && offload != nil && offload?.waiting == nil
    }
}
