import Consensus
import Primitives
import Replication
import Sessions
import ShardState

/// The leader's half of ``FollowerReads``. It gives a read index only at a moment when it could serve a read itself.
struct ReadIndexResponder {
    private struct Pending {
        var request: RaftMessage
        var number: UInt64
        /// The heartbeat round that must confirm the leadership, if the request and the leader are no quorum.
        var round: UInt64?
    }

    private var pending: [Pending] = []

    var isIdle: Bool { pending.isEmpty }

    mutating func receive(_ request: RaftMessage, number: UInt64) {
        pending.append(Pending(request: request, number: number))
    }

    /// Called once the turn's entries are applied.
    mutating func respond(_ replicas: inout Replicas, now: Moment, _ services: inout LoopServices) {
        var keptCount = 0
        for position in pending.indices
        where !Self.respond(to: &pending[position], &replicas, now: now, &services) {
            pending.swapAt(keptCount, position)
            keptCount += 1
        }
        pending.removeLast(pending.count - keptCount)
    }

    /// - Returns: `false` while it waits for its round.
    private static func respond(
        to pending: inout Pending, _ replicas: inout Replicas, now: Moment,
        _ services: inout LoopServices
    ) -> Bool {
        let request = pending.request
        guard let shard = replicas.shardIndexes[request.group] else { return true }
        let view = replicas.view(of: shard, now: now)
        var isCurrent = view.isLeader && view.term == request.term && !view.isPaused
        if isCurrent, pending.round == nil, now.boot >= view.readableUntil,
            !replicas.shards[shard].raft.isConfirmed(by: request.from, in: request.term)
        {
            switch replicas.confirmLeadership(of: shard, now: now, using: &services) {
            case .now: break
            case .afterRound(let round): pending.round = round
            case .notReady, .notLeader: isCurrent = false
            }
        }
        if isCurrent, let round = pending.round, round > replicas.shards[shard].confirmedRound {
            return false
        }
        var readIndex: RaftMessage.ReadIndex?
        // Only the leader can publish `keymiss` notifications.
        if isCurrent, replicas.isBetweenEntries(shard),
            replicas.shards[shard].appliedTerm == view.term, !replicas.eventClasses.contains(.miss)
        {
            readIndex = RaftMessage.ReadIndex(
                index: replicas.shards[shard].appliedIndex, entryTerm: view.term,
                clock: view.present)
        }
        services.outbox.send(
            RaftMessage(
                group: request.group, from: request.to, to: request.from, term: request.term,
                body: .readIndexResponse(number: pending.number, readIndex)))
        return true
    }
}
