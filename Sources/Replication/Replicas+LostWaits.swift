import Commands
import Keyspace
import Primitives
import Sessions
import ShardState

/// Requests that waited with another leader, or for keys that have gone to another shard. Their clients' nodes ask again.
extension Replicas {
    /// Ends all waits of earlier terms: the first entry of a term is applied. None of them was served.
    mutating func dropWaiters(of shard: ShardIndex, now: Moment, using services: inout LoopServices)
    {
        let machine = shards[shard].ownedMachine
        guard machine.hasWaiters, services.settings.fault != .waitersOutliveTerm else { return }
        for number in machine.waiters.numbers {
            drop(number, isRead: false, on: shard, now: now, using: &services)
        }
    }

    /// Applies a `settle` command.
    package mutating func endWaits(
        ofAttempts bytes: Span<UInt8>, on shard: ShardIndex, context: inout ExecutionContext,
        now: Moment, using services: inout LoopServices
    ) {
        var attempts = SortedMap<UInt64, Bool>()
        for position in 0..<bytes.count / 8 {
            attempts[bytes.littleEndian(UInt64.self, at: 8 * position)] = true
        }
        let machine = shards[shard].ownedMachine
        for number in machine.waiters.numbers where services.settings.fault != .waiterOutlivesSettle
        {
            guard let tag = machine.waiters[number]?.tag, attempts[tag.attempt] != nil else {
                continue
            }
            var ending = [WaitEnding.gone.rawValue]
            ending.append(littleEndian: number)
            applyEndOfWait(ending.span, on: shard, context: &context, now: now, using: &services)
        }
        add(.settled(attempts.keys))
    }

    /// Ends the waits for slots that a split has taken from the shard.
    mutating func dropWaitersOfChild(
        of shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let local = shards[shard].local
        let machine = shards[shard].ownedMachine
        for isRead in [false, true] {
            for number in isRead ? local.waitingReads.numbers : machine.waiters.numbers {
                let waiter = isRead ? local.waitingReads[number] : machine.waiters[number]
                guard let slot = waiter?.slot, !machine.slots.serves(slot) else { continue }
                drop(number, isRead: isRead, on: shard, now: now, using: &services)
            }
        }
    }

    /// Ends the wait of a request that nothing has served.
    private mutating func drop(
        _ number: UInt64, isRead: Bool, on shard: ShardIndex, now: Moment,
        using services: inout LoopServices
    ) {
        func find(in queue: borrowing WaiterQueue) -> (SlotID?, ReplyTicket?) {
            (queue[number]?.slot, queue.ticket(of: number))
        }
        let local = shards[shard].local
        let found =
            isRead ? find(in: local.waitingReads) : find(in: shards[shard].ownedMachine.waiters)
        if isRead { local.waitingReads.drop(number) } else { shards[shard].dropWaiter(number) }
        guard case (let slot?, let ticket?) = found else { return }
        let place = WaitingPlace(shard: shard, number: number, isRead: isRead)
        noteEnd(of: place, for: ticket, using: &services)
        failRequest(ticket, slot: slot, of: shard, now: now, using: &services)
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
        if machine.waiters.wasDropped(number) { return .dropped }
        let isUpToDate = shards[shard].view.readableUntil > .zero
        return isUpToDate && !machine.waiters.has(number) ? .mayBeServed : .notKnownYet
    }

    /// Ends the waits of reads on a shard that isn't led here any more.
    mutating func dropWaitingReads(now: Moment, using services: inout LoopServices) {
        for shard in shards.indices
        where !shards[shard].local.waitingReads.isEmpty && !shards[shard].isLeader {
            let local = shards[shard].local
            for number in local.waitingReads.numbers {
                drop(number, isRead: true, on: shard, now: now, using: &services)
            }
            local.waitingReads.removeAll()
        }
    }

    /// The shard's state is replaced or dropped: whether requests that waited were served can't be learnt here.
    mutating func forgetWaiters(
        of shard: ShardIndex, in machine: StateMachine, using services: inout LoopServices
    ) {
        guard machine.hasWaiters else { return }
        for number in machine.waiters.numbers {
            let place = WaitingPlace(shard: shard, number: number, isRead: false)
            giveUpWait(at: place, in: machine, using: &services)
        }
        machine.waiters.removeAll()
    }
}
