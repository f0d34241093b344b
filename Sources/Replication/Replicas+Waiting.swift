import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Requests that wait until they can be served, such as `XREADGROUP … BLOCK`.
///
/// One that takes something from others waits on every replica (``StateMachine/blockedClients``): the write that makes it
/// ready serves it at once, at the same place in the log. So requests for the same key are served in the order in
/// which they came, each entry goes to one of them, and a new leader knows who was served. A read takes nothing: it
/// waits on the leader alone (``StateMachine/waitingReads``) and costs no entry.
///
/// The first entry of a term ends all waits of earlier terms. Their clients' nodes ask again.
extension Replicas {
    // MARK: Begin

    /// Blocks a read that has just been tried.
    mutating func beginWait(
        _ wait: CommandReport.Wait, ofRead request: borrowing Request, row: Int,
        at location: KeyLocation, on shard: ShardIndex, for ticket: ReplyTicket, now: Moment,
        using services: inout LoopServices
    ) {
        if wait.isDetour {
            return add(
                .detour(
                    ticket, shard, keys: shards[shard].ownedMachine.discovery.keys,
                    dropsChain: false))
        }
        let local = shards[shard].local
        let number = local.waitingReads.add(request, row: row, wait, at: location, services)
        let place = WaitingPlace(shard: shard, number: number, isRead: true)
        noteStart(of: wait, at: place, for: ticket, now: now, using: &services)
    }

    /// Connects a blocked request with its client, and starts its timeout. `ticket` is `nil` if it came to another replica.
    mutating func noteStart(
        of wait: CommandReport.Wait, at place: WaitingPlace, for ticket: ReplyTicket?, now: Moment,
        using services: inout LoopServices
    ) {
        let (shard, number, isRead) = (place.shard, place.number, place.isRead)
        guard let ticket, let session = services.connections.session(ticket.session) else {
            // The client has left, or was answered `-UNCERTAIN`. Waits of earlier terms end with this term's first entry.
            guard isRead || shards[shard].appliedTerm == shards[shard].raft.term else { return }
            return endWait(at: place, .gone, now: now, using: &services)
        }
        if isRead {
            shards[shard].local.waitingReads.setTicket(ticket, of: number)
        } else {
            shards[shard].ownedMachine.blockedClients.setTicket(ticket, of: number)
        }
        blocked.add(place, milliseconds: wait.milliseconds, now: now.boot)
        add(.waits(ticket, request: wait.request, number: isRead ? nil : number))
        if services.connections.isCancelled(ticket) {
            return endWait(at: place, .gone, now: now, using: &services)
        }
        services.connections[session].waitingPlace = place
    }

    // MARK: Serve

    /// Retries the blocked reads of keys that the entry with `context` has changed.
    mutating func wakeReads(
        for changed: ChangedKeys, on shard: ShardIndex, context: ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        let local = shards[shard].local
        for key in changed.hashes {
            for line in local.waitingReads.lines(waitingFor: key) {
                guard let wakeup = blocked.wake(line, on: shard) else { continue }
                run(wakeup, context: context, now: now, using: &services)
            }
        }
    }

    /// Retries the reads that a wakeup selects for this turn.
    private mutating func run(
        _ wakeup: ReadWakeup, context: ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        var wakeup = wakeup
        let local = shards[wakeup.shard].local
        while let number = wakeup.next(in: local.waitingReads) {
            let isPaced = local.waitingReads[number]?.line != 0
            if isPaced {
                // A client that has left would take nothing.
                guard let ticket = local.waitingReads.ticket(of: number),
                    services.connections.session(ticket.session) != nil
                else { continue }
            }
            retryRead(number, on: wakeup.shard, context: context, now: now, using: &services)
            if services.settings.fault == .oneWaitingReadServed { return }
            guard isPaced else { continue }
            wakeup.pace(wasServed: !local.waitingReads.has(number), at: context.present)
        }
        blocked.postpone(wakeup)
    }

    /// Continues the wakeups that earlier turns have postponed.
    package mutating func resumeWakeups(now: Moment, using services: inout LoopServices) {
        guard blocked.hasWakeups else { return }
        for wakeup in blocked.takeWakeups() {
            let present = shards[wakeup.shard].stamp(now: now)
            guard wakeup.isDue(at: present), shards[wakeup.shard].offload == nil else {
                blocked.postpone(wakeup)
                continue
            }
            let context = services.executor.readContext(
                at: .none, index: shards[wakeup.shard].appliedIndex.next,
                appliedStamp: shards[wakeup.shard].appliedStamp, present: present)
            run(wakeup, context: context, now: now, using: &services)
        }
    }

    /// Runs a waiting read again. If it is served, it waits no longer.
    mutating func retryRead(
        _ number: UInt64, on shard: ShardIndex, context: ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        let local = shards[shard].local
        guard let blockedClient = local.waitingReads[number],
            let ticket = local.waitingReads.ticket(of: number)
        else { return }
        let location = KeyLocation(slot: blockedClient.slot, database: blockedClient.database)
        var context = context
        services.executor.prepare(&context, forReadAt: location, isLast: false)
        context.blockedClient = number
        context.inlineWork = .max
        if shards[shard].periodicTail.synced != nil {
            context.now = shards[shard].readPoint(in: location.database).stamp
        }
        _ = answer(
            kept: blockedClient.request.span, at: location, on: shard, &context, for: ticket,
            isBound: true, now: now, using: &services)
    }

    // MARK: End

    /// A waiting read is about to be answered.
    mutating func endWaitOfRead(
        _ number: UInt64, on shard: ShardIndex, using services: inout LoopServices
    ) {
        let local = shards[shard].local
        let ticket = local.waitingReads.ticket(of: number)
        local.waitingReads.remove(number)
        noteEnd(
            of: WaitingPlace(shard: shard, number: number, isRead: true), for: ticket,
            using: &services)
    }

    /// Takes note that a request doesn't wait any more.
    mutating func noteEnd(
        of place: WaitingPlace, for ticket: ReplyTicket?, using services: inout LoopServices
    ) {
        guard let ticket else { return }
        if let session = services.connections.session(ticket.session),
            services.connections[session].waitingPlace == place
        {
            services.connections[session].waitingPlace = nil
        }
        blocked.noteEnd { shards[$0.shard].isWaiting($0) }
    }

    /// Ends a wait before the request is served. One that takes something from others ends by an entry, since it
    /// could be served in the same moment.
    package mutating func endWait(
        at place: WaitingPlace, _ ending: WaitEnding, now: Moment,
        using services: inout LoopServices
    ) {
        let (shard, number) = (place.shard, place.number)
        guard shards[shard].isWaiting(place) else { return }
        if place.isRead {
            let local = shards[shard].local
            let (ticket, blockedClient) = (
                local.waitingReads.ticket(of: number), local.waitingReads[number]
            )
            local.waitingReads.remove(number)
            answerUnblocked(ticket, blockedClient, place, ending, using: &services)
            guard ending == .timeOut, let blockedClient, let ticket else { return }
            readNow(blockedClient, on: shard, for: ticket, now: now, using: &services)
        } else if services.settings.fault == .waitEndsUnlogged, shards[shard].isLeader {
            shards[shard].machine?.blockedClients.remove(number)
        } else {
            propose(ending, of: number, to: shard, using: &services)
        }
    }

    mutating func propose(
        _ ending: WaitEnding, of number: UInt64, to shard: ShardIndex,
        using services: inout LoopServices
    ) {
        // If another replica leads, its first entry has ended the wait, or will.
        guard shards[shard].isLeader else { return }
        var bytes = [ending.rawValue]
        bytes.append(littleEndian: number)
        appendCommand(bytes.span, at: .none, kind: .endWait, to: shard, using: &services)
    }

    /// Asks again for a read whose time is over, as one that doesn't wait. Another node may lead by now, and have
    /// more than this one has applied: so the read needs the same permission as any other.
    private mutating func readNow(
        _ blockedClient: BlockedClientQueue.BlockedClient, on shard: ShardIndex,
        for ticket: ReplyTicket, now: Moment,
        using services: inout LoopServices
    ) {
        let round: UInt64
        switch shards[shard].raft.requestRead(now: now, into: &raftEffects) {
        case .now: round = 0
        case .afterRound(let next): round = next
        case .notReady, .notLeader:
            return failRequest(
                ticket, slot: blockedClient.slot, of: shard, now: now, using: &services)
        }
        if let session = services.connections.session(ticket.session) {
            services.connections[session].roundReadCount += 1
        }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(blockedClient.request.span, into: &frame),
            let block = services.executor.table.commands[row].block
        else { preconditionFailure("a read that waits can't be read") }
        shards[shard].roundReads.append(
            RoundRead(
                round: round, ticket: ticket,
                location: KeyLocation(slot: blockedClient.slot, database: blockedClient.database),
                request: block.remove(
                    from: Request(bytes: blockedClient.request.span, frame: frame))))
        handleRaftEffects(of: shard, now: now, using: &services)
    }

    mutating func answerUnblocked(
        _ ticket: ReplyTicket?, _ blockedClient: BlockedClientQueue.BlockedClient?,
        _ place: WaitingPlace,
        _ ending: WaitEnding, using services: inout LoopServices
    ) {
        guard let ticket else { return }
        noteEnd(of: place, for: ticket, using: &services)
        if ending == .gone { add(.notDone(ticket)) }
        guard ending == .error else { return }
        services.fail(ticket, CommandError.unblockedByClient.text)
        var frame = RequestFrame()
        if let blockedClient,
            let row = services.executor.parseKept(blockedClient.request.span, into: &frame)
        {
            services.executor.calls.count(row, failed: true)
        }
    }

    /// Ends cancelled waits. Must be called before the next write is accepted, which could else serve them.
    @inline(__always)
    package mutating func endCancelledWaits(now: Moment, using services: inout LoopServices) {
        guard services.connections.hasCancelledWaits, services.settings.fault != .closedWaiterServed
        else { return }
        logCancellations(now: now, using: &services)
    }

    @inline(never)
    private mutating func logCancellations(now: Moment, using services: inout LoopServices) {
        for wait in services.connections.takeCancelledWaits() {
            switch wait {
            case .queued(let place): endWait(at: place, .gone, now: now, using: &services)
            case .logged(let shard, let operation):
                if services.settings.fault == .unappliedWaiterServed { continue }
                shards[shard].holdWrites(until: operation)
            }
        }
    }

    /// Ends the waits whose time is over.
    mutating func endOverdueWaits(now: Moment, using services: inout LoopServices) {
        logCancellations(now: now, using: &services)
        let graceEnd = now.boot.advanced(milliseconds: services.settings.unknownMilliseconds)
        while let timeout = blocked.nextTimeout(
            now: now.boot, graceEnd: graceEnd, isBlocked: { shards[$0.shard].isWaiting($0) })
        {
            switch timeout {
            case .expired(let place): endWait(at: place, .timeOut, now: now, using: &services)
            case .unresolved(let place)
            where wasRecentlyOffloaded(place.shard, now: now, services)
                || services.stalls.isRecovering(now: now.boot):
                blocked.grantGrace(to: place, until: graceEnd)
            case .unresolved(let place):
                // This replica hears nothing of what is committed.
                giveUpWait(at: place, in: shards[place.shard].ownedMachine, using: &services)
            }
        }
    }

    /// Tells a blocked write's client that its outcome is unknown.
    mutating func giveUpWait(
        at place: WaitingPlace, in machine: StateMachine, using services: inout LoopServices
    ) {
        guard let ticket = machine.blockedClients.ticket(of: place.number) else { return }
        machine.blockedClients.forgetClient(of: place.number)
        noteEnd(of: place, for: ticket, using: &services)
        services.fail(ticket, CommandError.unknownFate.text)
    }
}

extension BlockedClientQueue {
    /// Adds a request that has reported `wait`, and returns its number.
    @inline(__always)
    mutating func add(
        _ request: borrowing Request, row: Int, _ wait: CommandReport.Wait,
        at location: KeyLocation, tag: RequestTag = .none, _ services: borrowing some Services
    ) -> UInt64 {
        let keys = services.executor.awaitedKeys(of: request, row: row, in: location.database)
        let blockedClient = BlockedClient(
            database: location.database, slot: location.slot, line: wait.line,
            request: wait.request ?? [UInt8](copying: request.bytes), tag: tag)
        return add(blockedClient, keys: keys)
    }
}
