import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Requests that wait until they can be served, such as `XREADGROUP … BLOCK`.
///
/// One that takes something from others waits on every replica (``StateMachine/waiters``): the write that makes it
/// ready serves it at once, at the same place in the log. So requests for the same key are served in the order in
/// which they came, each entry goes to one of them, and a new leader knows who was served. A read takes nothing: it
/// waits on the leader alone (``StateMachine/waitingReads``) and costs no entry.
///
/// The first entry of a term ends all waits of earlier terms. Their clients' nodes ask again.
extension Replicas {
    // MARK: Begin

    /// Blocks a request that has just been tried. `ticket` is `nil` if it came to another replica.
    mutating func beginWait(
        _ wait: CommandReport.Wait, _ request: borrowing Request, row: Int,
        at location: KeyLocation, on shard: ShardIndex, isRead: Bool, for ticket: ReplyTicket?,
        tag: RequestTag = .none, now: Moment, using services: inout LoopServices
    ) {
        let local = shards[shard].local
        let machine = shards[shard].ownedMachine
        let keys = services.executor.awaitedKeys(of: request, row: row, in: location.database)
        let waiter = WaiterQueue.Waiter(
            database: location.database, slot: location.slot, line: wait.line,
            request: wait.request ?? [UInt8](copying: request.bytes), tag: tag)
        let number =
            isRead
            ? local.waitingReads.add(waiter, keys: keys) : machine.waiters.add(waiter, keys: keys)
        let place = WaitingPlace(shard: shard, number: number, isRead: isRead)
        guard let ticket, let session = services.connections.session(ticket.session) else {
            // The client has left, or was answered `-UNCERTAIN`. Waits of earlier terms end with this term's first entry.
            guard isRead || shards[shard].appliedTerm == shards[shard].raft.term else { return }
            return endWait(at: place, .gone, now: now, using: &services)
        }
        if isRead {
            local.waitingReads.setTicket(ticket, of: number)
        } else {
            machine.waiters.setTicket(ticket, of: number)
        }
        blocked.add(place, milliseconds: wait.milliseconds, now: now.boot)
        add(.waits(ticket, request: wait.request, number: isRead ? nil : number))
        if services.connections.isCancelled(ticket) {
            return endWait(at: place, .gone, now: now, using: &services)
        }
        services.connections[session].waitingPlace = place
    }

    // MARK: Serve

    /// Takes what a write has changed, which must have been the last one on `machine`.
    func changedKeys(
        by request: borrowing Request, row: Int, in database: DatabaseID, on machine: StateMachine,
        using services: inout LoopServices
    ) -> ChangedKeys {
        let changed = machine.takeChanges(in: database)
        guard machine.level < ApplyLevel.changes else { return changed }
        // There, a write changes what it names.
        guard let named = services.executor.keyHashes(of: request, row: row, in: database) else {
            return ChangedKeys(of: database)
        }
        var keys = ChangedKeys(named.filter { machine.mayWait(for: $0) })
        keys.append(changed)
        return keys
    }

    /// Serves the requests that waited for keys which have changed, and those that waited for what these change.
    /// `context` is that of the entry being applied.
    mutating func serveWaiters(
        for keys: ChangedKeys, on shard: ShardIndex, context: inout ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        if keys.isEmpty { return }
        if let database = keys.emptied {
            return serveWaiters(
                of: database, on: shard, context: &context, now: now, using: &services)
        }
        let local = shards[shard].local
        let machine = shards[shard].ownedMachine
        var changed = keys
        var position = 0
        var servedCount = 0
        while position < changed.hashes.count {
            lines: for line in machine.waiters.lines(waitingFor: changed.hashes[position]) {
                var last: UInt64 = 0
                while let number = machine.waiters.next(in: line, after: last) {
                    guard servedCount < BlockedClients.batchLimit else {
                        // Another entry serves the rest. If it is lost, so is the term, which ends their waits.
                        propose(
                            .nextTurn, of: changed.hashes[position], to: shard, using: &services)
                        break lines
                    }
                    guard
                        let served = retry(
                            number, on: shard, mayWait: true, for: changed.hashes[position],
                            context: &context, now: now, using: &services)
                    else { break }
                    // An element may move to a list whose line has had its turn.
                    changed.append(
                        served, from: machine.level < ApplyLevel.collections ? 0 : position)
                    last = number
                    servedCount += 1
                }
            }
            position += 1
        }
        if local.waitingReads.isEmpty { return }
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
            guard wakeup.isDue(at: present), shards[wakeup.shard].loan == nil else {
                blocked.postpone(wakeup)
                continue
            }
            let context = services.executor.readContext(
                at: .none, index: shards[wakeup.shard].appliedIndex.next,
                appliedStamp: shards[wakeup.shard].appliedStamp, present: present)
            run(wakeup, context: context, now: now, using: &services)
        }
    }

    /// Retries all requests that are blocked in a database that was emptied.
    private mutating func serveWaiters(
        of database: DatabaseID, on shard: ShardIndex, context: inout ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        let local = shards[shard].local
        let machine = shards[shard].ownedMachine
        for number in machine.waiters.numbers where machine.waiters[number]?.database == database {
            let served = retry(
                number, on: shard, mayWait: true, context: &context, now: now, using: &services)
            guard let served, machine.level >= ApplyLevel.collections else { continue }
            serveWaiters(for: served, on: shard, context: &context, now: now, using: &services)
        }
        for number in local.waitingReads.numbers
        where local.waitingReads[number]?.database == database {
            retryRead(number, on: shard, context: context, now: now, using: &services)
        }
    }

    /// Runs a waiting request again. If it is served, it waits no longer.
    ///
    /// - Returns: What it has changed; `nil` when it still waits.
    private mutating func retry(
        _ number: UInt64, on shard: ShardIndex, mayWait: Bool, for key: UInt64? = nil,
        context: inout ExecutionContext, now: Moment, using services: inout LoopServices
    ) -> ChangedKeys? {
        let local = shards[shard].local
        let machine = shards[shard].ownedMachine
        guard let waiter = machine.waiters[number] else { return ChangedKeys() }
        let ticket = machine.waiters.ticket(of: number)
        context.begin(
            in: waiter.database, slot: waiter.slot, seed: SplitMix64.mix(context.seed ^ number))
        // It is a part of the write that serves it.
        let inlineWork = exchange(&context.inlineWork, with: .max)
        defer { context.inlineWork = inlineWork }
        context.mayWait = mayWait
        context.waiter = number
        context.shard.servedKey = key
        var frame = RequestFrame()
        let bytes = waiter.request.span
        let reply = services.connections.beginReply(ticket, tag: waiter.tag)
        services.executor.calls.begin()
        let errorCount = services.connections.writer.errorCount
        let session = ticket.flatMap { services.connections.session($0.session) }
        var row: Int?
        if case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame) {
            row = runWrite(
                Request(bytes: bytes, frame: frame), row: -1, on: machine, context: &context,
                for: session, using: &services)
        } else {
            services.connections.writer.error(unreadableRequestText)
        }
        services.executor.workInTurn += context.report.work
        if local.audience.wantsKeys { local.audience.tellChangedKeys(by: nil) }
        guard context.report.wait == nil else {
            machine.forgetChanges(in: waiter.database)
            services.connections.cancelReply(reply)
            return nil
        }
        var changed = ChangedKeys()
        if let row {
            changed = changedKeys(
                by: Request(bytes: bytes, frame: frame), row: row, in: waiter.database, on: machine,
                using: &services)
        }
        machine.waiters.remove(number)
        noteEnd(
            of: WaitingPlace(shard: shard, number: number, isRead: false), for: ticket,
            using: &services)
        if ticket != nil, let row {
            services.countCall(
                row, bytes, of: session,
                hasFailed: services.connections.writer.errorCount != errorCount, isFollowed: false)
        }
        if services.settings.fault != .servedWithoutReceipt {
            shards[shard].keepReceipt(services.connections.writer, for: waiter.tag)
        }
        services.endReply(reply)
        return changed
    }

    /// Runs a waiting read again. If it is served, it waits no longer.
    private mutating func retryRead(
        _ number: UInt64, on shard: ShardIndex, context: ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        let local = shards[shard].local
        guard let waiter = local.waitingReads[number],
            let ticket = local.waitingReads.ticket(of: number)
        else { return }
        let location = KeyLocation(slot: waiter.slot, database: waiter.database)
        var context = context
        services.executor.prepare(&context, forReadAt: location, isLast: false)
        context.waiter = number
        context.inlineWork = .max
        _ = answer(
            kept: waiter.request.span, at: location, on: shard, &context, for: ticket,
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
            let (ticket, waiter) = (
                local.waitingReads.ticket(of: number), local.waitingReads[number]
            )
            local.waitingReads.remove(number)
            answerUnblocked(ticket, waiter, place, ending, using: &services)
            guard ending == .timeOut, let waiter, let ticket else { return }
            readNow(waiter, on: shard, for: ticket, now: now, using: &services)
        } else if services.settings.fault == .waitEndsUnlogged, shards[shard].isLeader {
            shards[shard].machine?.waiters.remove(number)
        } else {
            propose(ending, of: number, to: shard, using: &services)
        }
    }

    private mutating func propose(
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
        _ waiter: WaiterQueue.Waiter, on shard: ShardIndex, for ticket: ReplyTicket, now: Moment,
        using services: inout LoopServices
    ) {
        let round: UInt64
        switch shards[shard].raft.requestRead(now: now, into: &raftEffects) {
        case .now: round = 0
        case .afterRound(let next): round = next
        case .notReady, .notLeader:
            return failRequest(ticket, slot: waiter.slot, of: shard, now: now, using: &services)
        }
        if let session = services.connections.session(ticket.session) {
            services.connections[session].roundReadCount += 1
        }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(waiter.request.span, into: &frame),
            let block = services.executor.table.commands[row].block
        else { preconditionFailure("a read that waits can't be read") }
        shards[shard].roundReads.append(
            RoundRead(
                round: round, ticket: ticket,
                location: KeyLocation(slot: waiter.slot, database: waiter.database),
                request: block.remove(from: Request(bytes: waiter.request.span, frame: frame))))
        handleRaftEffects(of: shard, now: now, using: &services)
    }

    /// Applies a command that ends a wait.
    mutating func applyEndOfWait(
        _ bytes: Span<UInt8>, on shard: ShardIndex, context: inout ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        var reader = ByteReader([UInt8](copying: bytes))
        guard let ending = (try? reader.read(UInt8.self, "ending")).flatMap(WaitEnding.init),
            let number = try? reader.read(UInt64.self, "waiter")
        else { return }
        if ending == .nextTurn {
            return serveWaiters(
                for: ChangedKeys([number]), on: shard, context: &context, now: now, using: &services
            )
        }
        let machine = shards[shard].ownedMachine
        var keys = keysHeldUp(by: number, on: machine, using: &services)
        if ending == .timeOut {
            let served = retry(
                number, on: shard, mayWait: false, context: &context, now: now, using: &services)
            if let served, machine.level >= ApplyLevel.collections { keys.append(served) }
            return serveWaiters(
                for: keys, on: shard, context: &context, now: now, using: &services)
        }
        let (ticket, waiter) = (machine.waiters.ticket(of: number), machine.waiters[number])
        if ending == .gone {
            shards[shard].dropWaiter(number)
        } else if let tag = waiter?.tag {
            machine.waiters.remove(number)
            let reply = Array("-\(CommandError.unblockedByClient.text)\r\n".utf8)
            if tag.isSet {
                shards[shard].local.receipts.add(reply.span, for: tag, at: LogIndex(context.index))
            }
        }
        answerUnblocked(
            ticket, waiter, WaitingPlace(shard: shard, number: number, isRead: false), ending,
            using: &services)
        serveWaiters(for: keys, on: shard, context: &context, now: now, using: &services)
    }

    /// The hashes of the keys for which others may have their turn when a request waits no longer: those of a lock,
    /// where it may have been the one that had to be alone.
    private func keysHeldUp(
        by number: UInt64, on machine: StateMachine, using services: inout LoopServices
    ) -> ChangedKeys {
        guard let waiter = machine.waiters[number] else { return ChangedKeys() }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(waiter.request.span, into: &frame),
            services.executor.table.rows[row].coordinates
        else { return ChangedKeys() }
        return ChangedKeys(
            services.executor.keyHashes(
                of: Request(bytes: waiter.request.span, frame: frame), row: row,
                in: waiter.database) ?? [])
    }

    private mutating func answerUnblocked(
        _ ticket: ReplyTicket?, _ waiter: WaiterQueue.Waiter?, _ place: WaitingPlace,
        _ ending: WaitEnding, using services: inout LoopServices
    ) {
        guard let ticket else { return }
        noteEnd(of: place, for: ticket, using: &services)
        if ending == .gone { add(.notDone(ticket)) }
        guard ending == .error else { return }
        services.fail(ticket, CommandError.unblockedByClient.text)
        var frame = RequestFrame()
        if let waiter, let row = services.executor.parseKept(waiter.request.span, into: &frame) {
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
            where wasRecentlyLent(place.shard, now: now, services)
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
        guard let ticket = machine.waiters.ticket(of: place.number) else { return }
        machine.waiters.forgetClient(of: place.number)
        noteEnd(of: place, for: ticket, using: &services)
        services.fail(ticket, CommandError.unknownFate.text)
    }
}
