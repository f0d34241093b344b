import Commands
import Keyspace
import Primitives
import RESP

/// What a shard's ``Audience`` hears of commands.
extension CommandExecutor {
    // MARK: Messages

    /// Does a command of a channel's home at once: the replica's audience is open, or nobody gets the reply.
    @inline(never)
    package mutating func send(
        _ command: MessageCommand, _ request: borrowing Request, on machine: StateMachine,
        into reply: inout ReplyWriter
    ) {
        guard let local = machine.local else { preconditionFailure("a worker publishes") }
        reply.integer(
            local.audience.send(
                command.isPublishing ? .message : .doubt, detail: command.kind.rawValue,
                channel: request[1], text: command.isPublishing ? request[2] : Span(),
                work: &workInTurn))
    }

    /// Does such a command of an entry. By itself it is there because the leader had no lease.
    @inline(never)
    package mutating func write(
        _ command: MessageCommand, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) {
        if command == .termSent {
            machine.local?.recentChannels.forget(
                Term(UInt64(clamping: request[1].decimalInteger() ?? 0)))
            return reply.ok()
        }
        // Only a command by itself may wait.
        guard !context.mayWait else {
            return send(command, request, on: machine, into: &reply)
        }
        // The channel may have another home, and all replicas must have the same reply.
        machine.loggedMessages.append(
            LoggedMessage(kind: command.kind, channel: request.copy(1), text: request.copy(2)))
        var work = workOfLoggedMessage + request.bytes.count
        reply.integer(machine.subscriberCounts.receivers(of: request[1], command.kind, work: &work))
        context.report.work += work
        context.report.commonWork = work
    }

    /// Answers a shard's part of `PUBSUB`.
    @inline(never)
    package mutating func count(
        _ request: borrowing Request, on machine: StateMachine, into reply: inout ReplyWriter
    ) throws(CommandError) {
        let census = try Census(request)
        // Every shard knows the channels of events, and the hub all channels.
        let ownsAll =
            census.kind == .pattern
            || census.kind == .channel && machine.slots.serves(ChannelOwners.hubSlot)
        let counts = (machine.local?.audience.counts(for: census) ?? []).filter {
            ownsAll || machine.slots.serves(SlotID(key: $0.name.span))
        }
        Census.write(counts, into: &reply)
    }

    /// Answers `PUBSUB` for a script, from the log's counts.
    @inline(never)
    package static func count(
        forScript request: borrowing Request, mayWrite: Bool, on machine: StateMachine,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        // Such a script may bypass the log, which would then have outdated counts.
        guard mayWrite else {
            throw CommandError("ERR PUBSUB is not allowed from read-only scripts")
        }
        let census = try Census(request)
        let counts = machine.subscriberCounts.counts(for: census, work: &context.report.commonWork)
        reply.write(census.reply(to: counts))
    }

    // MARK: Keys

    /// Runs a write while somebody listens to the shard's changes.
    @inline(never)
    mutating func writeHeard(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        // Not an argument: the caller would retain it for every write.
        guard let body = table.bodies[row].write else {
            preconditionFailure("a write without a body")
        }
        let (wantsEvents, database) = (machine.interest.wantsEvents, context.database)
        guard wantsEvents || machine.interest.wantsKeys else {
            return try machine.write(body, request, isHeard: machine.hasWaiters, &context, &reply)
        }
        let misses = misses(of: row, request, on: machine, context)
        let listener = context.isInScript ? nil : machine.local
        // What earlier commands of a transaction have changed is kept for those who wait.
        var earlier = KeyChanges()
        var events: KeyEvents?
        machine.withKeyspace(of: database) { keyspace in
            swap(&earlier, &keyspace.changes)
            guard wantsEvents else { return }
            events = KeyEvents(
                before: request, table.rows[row].keys, table.heard[row].events, in: keyspace,
                now: context.now)
        }
        defer {
            machine.withKeyspace(of: database) { keyspace in
                earlier.areHeard = machine.hasWaiters
                if earlier.areHeard { earlier.append(keyspace.changes) }
                swap(&earlier, &keyspace.changes)
            }
        }
        do {
            defer {
                if !context.report.isSuspended {
                    tell(misses, to: listener, of: machine, in: database)
                }
            }
            try machine.write(body, request, isHeard: true, &context, &reply)
        }
        machine.withKeyspace(of: database) { keyspace in
            let told = events.take()?.events(after: request, in: keyspace) ?? []
            tell(told, to: listener, of: machine, in: database)
            if let listener {
                listener.audience.note(keyspace.changes, in: database)
            } else if machine.interest.wantsKeys {
                machine.heldNotifications.add(keyspace.changes)
            }
        }
    }

    /// Tells of the keys that a command reads and that are absent.
    @inline(never)
    mutating func tellMisses(
        of row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: borrowing ExecutionContext
    ) {
        let events = misses(of: row, request, on: machine, context)
        tell(
            events, to: context.isInScript ? nil : machine.local, of: machine, in: context.database)
    }

    /// Without a listener the events are held.
    private mutating func tell(
        _ events: [KeyEvents.Event], to listener: LocalShardState?, of machine: StateMachine,
        in database: DatabaseID
    ) {
        if events.isEmpty { return }
        guard let listener else {
            return machine.heldNotifications.add(events, of: machine.interest.eventClasses)
        }
        listener.audience.tell(events, in: database, work: &workInTurn)
    }

    private func misses(
        of row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: borrowing ExecutionContext
    ) -> [KeyEvents.Event] {
        // A read that met such a deadline is done again.
        guard machine.interest.eventClasses.contains(.miss), machine.interest.wantsEvents,
            !context.report.sawUncertainDeadline, !context.report.isSuspended,
            context.waiter == nil, !isForReceiptOnly
        else { return [] }
        var events: [KeyEvents.Event] = []
        let (database, now) = (context.database, context.now)
        machine.withKeyspace(of: database) { keyspace in
            events = KeyEvents.events(
                ofMisses: request, table.rows[row].keys, table.heard[row].misses, in: keyspace,
                now: now)
        }
        return events
    }
}

/// What it takes to send a message of a transaction or a script, in bytes worked on.
private let workOfLoggedMessage = 2048
