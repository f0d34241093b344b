import Keyspace
import Primitives
import Sessions
import ShardState

/// Requests that waited with another leader, or for keys that have gone to another shard. Their clients' nodes ask again.
extension Replicas {
    /// Ends the waits of reads whose slots are not among `kept`.
    mutating func dropWaitingReads(
        of shard: ShardIndex, outside kept: ServedSlots, now: Moment,
        using services: inout LoopServices
    ) {
        let local = shards[shard].local
        for number in local.waitingReads.numbers {
            guard let blockedClient = local.waitingReads[number], case let slot = blockedClient.slot
            else {
                continue
            }
            if kept.serves(slot),
                services.executor.hasCustody(
                    ofKept: blockedClient.request, on: shards[shard].ownedMachine,
                    in: blockedClient.database)
            {
                continue
            }
            let ticket = local.waitingReads.ticket(of: number)
            local.waitingReads.drop(number)
            guard let ticket else { continue }
            let place = WaitingPlace(shard: shard, number: number, isRead: true)
            noteEnd(of: place, for: ticket, using: &services)
            failRequest(ticket, slot: slot, of: shard, now: now, using: &services)
        }
    }

    package enum FormerWait {
        case dropped
        case mayBeServed
        /// This leader hasn't applied all that the others have.
        case notKnownYet
    }

    /// What has become of a request that waited with an earlier leader. This node must lead the shard.
    package func fate(ofWait number: UInt64, on shard: ShardIndex) -> FormerWait {
        let machine = shards[shard].ownedMachine
        if machine.blockedClients.wasDropped(number) { return .dropped }
        let isUpToDate = shards[shard].view.ticketLimit > .confirmed && !shards[shard].view.isPaused
        return isUpToDate && !machine.blockedClients.has(number) ? .mayBeServed : .notKnownYet
    }

    /// Ends the waits of reads on a shard that isn't led here any more.
    mutating func dropWaitingReads(now: Moment, using services: inout LoopServices) {
        for shard in roster.due
        where !shards[shard].local.waitingReads.isEmpty && !shards[shard].isLeader {
            dropWaitingReads(of: shard, outside: ServedSlots(), now: now, using: &services)
            shards[shard].local.waitingReads.removeAll()
        }
    }

    /// The shard's state is replaced or dropped: whether requests that waited were served can't be learnt here.
    mutating func forgetBlockedClients(
        of shard: ShardIndex, in machine: StateMachine, using services: inout LoopServices
    ) {
        guard machine.hasBlockedClients else { return }
        for number in machine.blockedClients.numbers {
            let place = WaitingPlace(shard: shard, number: number, isRead: false)
            giveUpWait(at: place, in: machine, using: &services)
        }
        machine.blockedClients.removeAll()
    }
}
