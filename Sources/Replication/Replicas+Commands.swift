import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Running the commands of an entry.
extension Replicas {
    // MARK: Hot path

    /// Runs commands of an entry, and the reads that are bound to positions among them, until all are done or
    /// have cost `budget`. The resulting state doesn't depend on where it stops.
    ///
    /// - Returns: What they cost: 1 for each, and 1 for each 256 bytes of the entry, of replies, or of other
    ///   work (``LoopServices/workInTurn``).
    mutating func runCommands(
        of applying: inout PartlyAppliedEntry, budget: Int, now: Moment,
        using services: inout LoopServices
    ) -> Int {
        let payload = applying.entry.payload
        let bytes = payload.span
        let machine = shards[applying.shard].ownedMachine
        let operations = applying.batch?.operations ?? []
        let reads = applying.batch?.readBytes ?? []
        let firstOffset = applying.offset
        var meter = ApplyMeter(budget: budget, byteCount: firstOffset + services.workInTurn)
        var writeCount = 0
        var ahead = RequestsAhead(blank: CommandAhead())
        services.executor.calls.pause()
        // The entry may have waited long for its commit: what a read tells of remaining time counts from now.
        let present = operations.isEmpty ? 0 : shards[applying.shard].stamp(now: now)
        while !meter.isSpent, !applying.context.report.isSuspended {
            let isFollowed =
                applying.number &+ 1 < applying.commandCount
                || applying.operation &+ 1 < operations.count
            if applying.operation < operations.count, !operations[applying.operation].isWrite {
                applying.context.report.isSuspended = runBound(
                    operations[applying.operation], reads, on: applying.shard,
                    context: applying.context, present: present,
                    isLast: applying.number == applying.commandCount, isFollowed: isFollowed,
                    now: now, using: &services)
                applying.operation += 1
            } else if applying.number < applying.commandCount {
                if ahead.isUsedUp {
                    prefetchCommands(
                        of: bytes, from: applying.offset,
                        count: applying.commandCount - applying.number,
                        on: machine, into: &ahead, by: services.executor.table)
                }
                if let row = ahead.peek()?.note.plainRow, row >= 0 {
                    let count = runEqualWrites(
                        Int(row), &ahead, of: &applying, bytes, operations, on: machine, &meter,
                        using: &services)
                    writeCount &+= count
                    if count > 0 { continue }
                }
                guard let (parsed, next) = ahead.next() else {
                    applying.unknown = "its command \(applying.number) is of an unknown kind"
                    break
                }
                let command = next.command
                applying.begin(command)
                let tag = applying.takeTag(of: command, in: bytes)
                let request = bytes.extracting(command.request)
                let isKnown: Bool
                if parsed.isKept {
                    let pending = applying.takeOperation(of: operations.span)
                    isKnown = execute(
                        ahead.request(parsed, in: request), at: command.location,
                        on: applying.shard, machine, context: &applying.context, for: pending,
                        tag: tag, isFollowed: isFollowed, now: now, using: &services)
                    if !isKnown { applying.stopBeforeUnknown(hadOperation: pending != nil) }
                    writeCount &+= 1
                    if isKnown { services.executor.workInTurn += applying.context.report.work }
                } else {
                    if command.kind != .request { services.executor.calls.pause() }
                    isKnown = runOther(
                        command.kind, request, at: command.location, tag: tag, in: &applying,
                        operations.span,
                        isFollowed: isFollowed, writeCount: &writeCount, now: now, using: &services)
                }
                guard isKnown else { break }
            } else {
                precondition(
                    applying.operation == operations.count,
                    "entry \(applying.entry.index) answers \(applying.operation) of \(operations.count) operations"
                )
                break
            }
            meter.noteCommand(byteCount: applying.offset &+ services.workInTurn)
        }
        services.executor.calls.pause()
        machine.changeCount += writeCount
        machine.writeCount += writeCount
        if writeCount > 0 { machine.lastSlot = applying.context.slot }
        machine.writtenByteCount += applying.offset - firstOffset
        machine.lookForGarbage()
        return meter.cost
    }

    /// Runs the writes that come next as one, for as long as they have the same ``CommandAhead/plainRow`` and nobody has to hear of
    /// them. It does what ``execute(_:at:on:_:context:for:isFollowed:now:using:)`` would.
    ///
    /// - Returns: How many it has run.
    @inline(never)
    private func runEqualWrites(
        _ row: Int, _ ahead: inout RequestsAhead<CommandAhead>,
        of applying: inout PartlyAppliedEntry,
        _ payload: Span<UInt8>, _ operations: [PendingOperation], on machine: StateMachine,
        _ meter: inout ApplyMeter, using services: inout LoopServices
    ) -> Int {
        if services.executor.table.rows[row].isMessage {
            return runMessages(
                row, &ahead, of: &applying, payload, operations, on: machine, &meter,
                using: &services)
        }
        if ahead.peek()?.note.command.tagging == EntryPayload.Tagging.none {
            return runEqualWrites(
                areTagged: false, row, &ahead, of: &applying, payload, operations, on: machine,
                &meter, using: &services)
        }
        return runEqualWrites(
            areTagged: true, row, &ahead, of: &applying, payload, operations, on: machine, &meter,
            using: &services)
    }

    /// Compiled twice, so that the writes of the leader's own clients pay nothing for tags.
    @inline(__always)
    private func runEqualWrites(
        areTagged: Bool, _ row: Int, _ ahead: inout RequestsAhead<CommandAhead>,
        of applying: inout PartlyAppliedEntry, _ payload: Span<UInt8>,
        _ operations: [PendingOperation], on machine: StateMachine, _ meter: inout ApplyMeter,
        using services: inout LoopServices
    ) -> Int {
        guard services.settings.takesShortWay, !services.executor.calls.timesEach,
            let body = services.executor.table.bodies[row].write
        else { return 0 }
        let (firstNumber, hasClients) = (applying.number, applying.batch != nil)
        let handsOut = services.executor.table.rows[row].handsOut
        if hasClients { services.executor.calls.begin() }
        applying.context.mayWait = true
        while !meter.isSpent, let (parsed, next) = ahead.peek(), next.plainRow == row,
            (next.command.tagging != .none) == areTagged,
            parsed.byteCount <= briefByteCount,
            !hasClients || operations[applying.operation].isWrite,
            !machine.isHeard || services.settings.fault == .runWakesNobody,
            machine.keyspace.shardedStreamCount == 0,
            machine.slots.serves(next.command.location.slot)
        {
            ahead.skip(1)
            applying.begin(next.command)
            let tag = areTagged ? applying.takeTag(of: next.command, in: payload) : .none
            let request = ahead.request(parsed, in: payload.extracting(next.command.request))
            let reply = services.connections.beginReplyInPlace(
                hasClients ? operations[applying.operation].ticket : nil, tag: tag)
            let (session, errorCount) = (reply.recipient, services.connections.writer.errorCount)
            applying.context.touchesKeys = services.touchesKeys(session)
            services.executor.write(
                plain: body, handsOut: handsOut, request, on: machine, &applying.context,
                into: &services.connections.writer)
            if applying.context.report.isSuspended {
                services.connections.cancelReply(reply)
                let ticket = applying.takeOperation(of: operations.span)?.ticket
                services.suspend(
                    row, request.bytes, isRead: false, applying.context, for: ticket, tag: tag)
                break
            }
            services.replaceTooLongReplyOfWrite()
            if hasClients {
                applying.operation &+= 1
                services.countCall(
                    row, request.bytes, of: session,
                    hasFailed: services.connections.writer.errorCount != errorCount,
                    sharesReading: applying.number < applying.commandCount)
            }
            if tag.isSet {
                shards[applying.shard].keepReceipt(services.connections.writer, for: tag)
            }
            services.connections.endReplyInPlace(reply, into: &services.outbox)
            services.executor.workInTurn += applying.context.report.work
            meter.noteCommand(byteCount: applying.offset &+ services.workInTurn)
        }
        return applying.number &- firstNumber
    }

    /// The same for messages, which change no key and so need not care who listens to keys.
    @inline(never)
    private func runMessages(
        _ row: Int, _ ahead: inout RequestsAhead<CommandAhead>,
        of applying: inout PartlyAppliedEntry, _ payload: Span<UInt8>,
        _ operations: [PendingOperation], on machine: StateMachine, _ meter: inout ApplyMeter,
        using services: inout LoopServices
    ) -> Int {
        guard services.settings.takesShortWay, !services.executor.calls.timesEach,
            let kind = services.executor.table.heard[row].message?.kind
        else { return 0 }
        let (firstNumber, hasClients) = (applying.number, applying.batch != nil)
        let local = shards[applying.shard].local
        if hasClients { services.executor.calls.begin() }
        while !meter.isSpent, let (parsed, next) = ahead.peek(), next.plainRow == row,
            parsed.byteCount <= briefByteCount,
            !hasClients || operations[applying.operation].isWrite,
            machine.slots.serves(next.command.location.slot)
        {
            ahead.skip(1)
            applying.begin(next.command)
            let tag = applying.takeTag(of: next.command, in: payload)
            let request = ahead.request(parsed, in: payload.extracting(next.command.request))
            let count = local.send(
                .message, kind, channel: request[1], text: request[2],
                work: &services.executor.workInTurn)
            let reply = services.connections.beginReplyInPlace(
                hasClients ? operations[applying.operation].ticket : nil, tag: tag)
            services.connections.writer.integer(count)
            if hasClients {
                applying.operation &+= 1
                services.countCall(
                    row, request.bytes, of: reply.recipient, hasFailed: false,
                    sharesReading: applying.number < applying.commandCount)
            }
            if tag.isSet {
                shards[applying.shard].keepReceipt(services.connections.writer, for: tag)
            }
            services.connections.endReplyInPlace(reply, into: &services.outbox)
            meter.noteCommand(byteCount: applying.offset &+ services.workInTurn)
        }
        return applying.number &- firstNumber
    }

    /// Runs a command that isn't a usual request.
    ///
    /// - Returns: Whether this release knows the command; else nothing was done.
    @inline(never)
    private mutating func runOther(
        _ kind: EntryCommandKind, _ bytes: Span<UInt8>, at location: KeyLocation, tag: RequestTag,
        in applying: inout PartlyAppliedEntry, _ operations: Span<PendingOperation>,
        isFollowed: Bool, writeCount: inout Int, now: Moment, using services: inout LoopServices
    ) -> Bool {
        let machine = shards[applying.shard].ownedMachine
        if kind != .request { machine.mayHaveGarbage = true }
        switch kind {
        case .expire:
            guard let full = DatabaseMask(decoding: bytes) else {
                return applying.stopBeforeUnreadable()
            }
            expireStep(in: &applying, full: full, now: now, using: &services)
        case .budget:
            guard machine.budget.grant(bytes, to: location.database, in: applying.context.index)
            else { return applying.stopBeforeUnreadable() }
        case .evict:
            guard applyEviction(bytes, in: &applying, now: now, using: &services) else {
                return applying.stopBeforeUnreadable()
            }
        case .checkState: beginStateCheck(of: applying.shard, at: applying.entry.index, now: now)
        case .split: return applying.stopBeforeUnreadable()
        case .part: machine.takePart(bytes)
        case .literal:
            shards[applying.shard].local.receipts.add(bytes, for: tag, at: applying.entry.index)
        case .shadow:
            runShadow(
                bytes, at: location, tag: tag, on: applying.shard, context: applying.context,
                using: &services)
        case .settle:
            endWaits(
                ofAttempts: bytes, on: applying.shard, context: &applying.context, now: now,
                using: &services)
        case .subscriberCounts:
            var reader = ByteReader([UInt8](copying: bytes))
            do { try machine.subscriberCounts.update(reading: &reader) } catch {
                return applying.stopBeforeUnreadable()
            }
        case .scriptTerms:
            guard let terms = ScriptTerms(bytes) else { return applying.stopBeforeUnreadable() }
            applying.context.scriptTerms = terms
        case .scriptTime:
            guard machine.scriptClock.advance(to: bytes) else {
                return applying.stopBeforeUnreadable()
            }
        case .scriptGrant: break
        case .eventClasses:
            guard bytes.count == 2 else { return applying.stopBeforeUnreadable() }
            shards[applying.shard].local.adopt(
                loggedClasses: EventClasses(rawValue: bytes.littleEndian(UInt16.self, at: 0)))
        case .relayed:
            guard bytes.count == 8 else { return applying.stopBeforeUnreadable() }
            let number = bytes.littleEndian(UInt64.self, at: 0)
            machine.outbox.remove(through: number)
            shards[applying.shard].local.outboxProgress.noteRemoved(through: number)
        case .streamNodeSize:
            guard let size = StreamNodeSize(bytes) else { return applying.stopBeforeUnreadable() }
            applying.context.streamNodeSize = size
        case .endWait:
            applyEndOfWait(
                bytes, on: applying.shard, context: &applying.context, now: now, using: &services)
        case .poison where services.settings.allowsDebug:
            preconditionFailure(
                "entry \(applying.entry.index) of group \(shards[applying.shard].group) is poison")
        case .request, .joined, .flushDatabase, .poison:
            let pending = applying.takeOperation(of: operations)
            writeCount += 1
            var isKnown = true
            func run(_ request: Span<UInt8>) {
                var frame = RequestFrame()
                guard
                    case .complete? = try? RequestParser(limits: .unlimited).parse(
                        request, into: &frame)
                else {
                    isKnown = !serves(location.slot, machine, for: pending, using: &services)
                    return
                }
                isKnown = execute(
                    Request(bytes: request, frame: frame), at: location, on: applying.shard,
                    machine, context: &applying.context, for: pending, tag: tag,
                    isFollowed: isFollowed,
                    now: now, using: &services)
            }
            if kind == .flushDatabase {
                machine.flush(location.database)
                serveWaiters(
                    for: machine.takeChanges(in: location.database), on: applying.shard,
                    context: &applying.context, now: now, using: &services)
                if let pending { add(.shardDone(gather: pending.gather)) }
            } else if kind == .joined {
                machine.runRequestInParts(on: location.database) { whole in
                    services.executor.workInTurn += whole.count
                    services.longInput = whole
                    run(whole.span)
                    services.longInput = []
                }
            } else {
                run(bytes)
            }
            guard isKnown else {
                applying.stopBeforeUnknown(hadOperation: pending != nil)
                return false
            }
            services.executor.workInTurn += applying.context.report.work
        }
        return true
    }

    /// Removes keys whose time is over, or does what else is due.
    private mutating func expireStep(
        in applying: inout PartlyAppliedEntry, full: DatabaseMask, now: Moment,
        using services: inout LoopServices
    ) {
        let step = shards[applying.shard].ownedMachine.expireStep(
            now: applying.entry.stamp, index: applying.entry.index, limit: expiryStepCount,
            full: full)
        services.executor.workInTurn +=
            step.doneCount * workOfExpiry + step.postponedCount * workOfPostponed + step.work
        // There may be more to do: the next tick goes on.
        if step.doneCount >= expiryStepCount { lastExpiryAt = .zero }
        shards[applying.shard].expiryPacer.noteStep(reachedLimit: step.doneCount >= expiryStepCount)
        if applying.batch != nil { services.statistics.expiredKeys += step.removedCount }
        serveWaiters(
            for: step.changed, on: applying.shard, context: &applying.context, now: now,
            using: &services)
    }

    /// Runs one write and answers it, if it came from here.
    ///
    /// - Returns: Whether this release knows the command; else nothing was done.
    @inline(__always)
    private mutating func execute(
        _ request: borrowing Request, at location: KeyLocation, on shard: ShardIndex,
        _ machine: StateMachine, context: inout ExecutionContext,
        for operation: PendingOperation?, tag: RequestTag, isFollowed: Bool, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        guard serves(location.slot, machine, for: operation, using: &services) else { return true }
        let reply = services.connections.beginReply(operation?.ticket, tag: tag)
        if operation != nil { services.executor.calls.begin() }
        let errorCount = services.connections.writer.errorCount
        let session = reply.recipient
        context.mayWait = true
        services.executor.isForReceiptOnly = tag.isSet && session == nil
        let found = runWrite(
            request, row: Int(operation?.row ?? -1), on: machine, context: &context,
            for: session, using: &services)
        services.executor.isForReceiptOnly = false
        guard let row = found else {
            services.connections.cancelReply(reply)
            return false
        }
        if context.report.isSuspended {
            services.connections.cancelReply(reply)
            services.suspend(
                row, request.bytes, isRead: false, context, for: operation?.ticket, tag: tag)
            return true
        }
        if context.report.wait != nil {
            services.connections.cancelReply(reply)
            beginWait(
                of: request, row: row, at: location, on: shard, context.report,
                for: operation?.ticket, tag: tag, now: now, using: &services)
            return true
        }
        if operation != nil {
            services.countCall(
                row, request.bytes, of: session,
                hasFailed: services.connections.writer.errorCount != errorCount,
                isFollowed: isFollowed)
        }
        if tag.isSet { shards[shard].keepReceipt(services.connections.writer, for: tag) }
        endWrite(
            request, row: row, reply, for: operation?.ticket, tag: tag, in: location.database,
            on: shard,
            machine, context: &context, now: now, using: &services)
        return true
    }

    /// Sends a write's reply, notifies listeners, and serves the clients that it unblocks.
    @inline(__always)
    mutating func endWrite(
        _ request: borrowing Request, row: Int, _ reply: consuming OpenReply,
        for ticket: ReplyTicket?, tag: RequestTag, in database: DatabaseID, on shard: ShardIndex,
        _ machine: StateMachine, context: inout ExecutionContext, now: Moment,
        using services: inout LoopServices
    ) {
        guard machine.isHeard else { return services.endReply(reply) }
        endHeardWrite(reply, for: ticket, tag: tag, stamp: context.now, on: shard, using: &services)
        serveWaiters(
            after: request, row: row, in: database, on: shard, context: &context, now: now,
            using: &services)
    }

    /// Whether the shard still has a write's slot. If not, the write is answered so.
    @inline(__always)
    private func serves(
        _ slot: SlotID, _ machine: StateMachine, for operation: PendingOperation?,
        using services: inout LoopServices
    ) -> Bool {
        if machine.slots.serves(slot) { return true }
        if let operation { services.fail(operation.ticket, slotHasLeft(slot)) }
        return false
    }

    /// A write has said that it must wait.
    @inline(never)
    mutating func beginWait(
        of request: borrowing Request, row: Int, at location: KeyLocation, on shard: ShardIndex,
        _ report: borrowing CommandReport, for ticket: ReplyTicket?, tag: RequestTag,
        now: Moment,
        using services: inout LoopServices
    ) {
        guard let wait = report.wait else { return }
        shards[shard].ownedMachine.forgetChanges(in: location.database)
        if shards[shard].local.audience.hasChangedKeys {
            shards[shard].local.audience.tellChangedKeys(by: nil)
        }
        beginWait(
            wait, request, row: row, at: location, on: shard, isRead: false, for: ticket, tag: tag,
            now: now,
            using: &services)
    }

    /// Serves who waits for what a write has changed.
    @inline(never)
    private mutating func serveWaiters(
        after request: borrowing Request, row: Int, in database: DatabaseID, on shard: ShardIndex,
        context: inout ExecutionContext, now: Moment, using services: inout LoopServices
    ) {
        let machine = shards[shard].ownedMachine
        guard machine.hasWaiters else { return }
        let changed = changedKeys(
            by: request, row: row, in: database, on: machine, using: &services)
        serveWaiters(for: changed, on: shard, context: &context, now: now, using: &services)
    }

    /// Runs a write of an entry; `row` is its command's, or -1.
    ///
    /// - Returns: The command's row; `nil` when the request is none that this release knows.
    @inline(__always)
    mutating func runWrite(
        _ request: borrowing Request, row: Int, on machine: StateMachine,
        context: inout ExecutionContext, for session: SessionIndex?,
        using services: inout LoopServices
    ) -> Int? {
        let found = row >= 0 ? row : services.executor.table.find(request) ?? -1
        guard found >= 0, services.executor.table.rows[found].acceptsCount(request.count) else {
            services.connections.writer.error(unreadableRequestText)
            return nil
        }
        services.write(found, request, on: machine, &context, for: session)
        services.replaceTooLongReplyOfWrite()
        return found
    }
}

/// What the commands of an entry have cost in one turn: 1 for each, and 1 for each 256 bytes.
private struct ApplyMeter {
    private let budget: Int
    private let firstByteCount: Int
    private var commandCount = 0
    private(set) var cost = 0

    /// `byteCount`, here and with each command, is what has been worked on so far.
    init(budget: Int, byteCount: Int) { (self.budget, firstByteCount) = (budget, byteCount) }

    var isSpent: Bool { cost >= budget }

    @inline(__always)
    mutating func noteCommand(byteCount: Int) {
        commandCount &+= 1
        cost = commandCount &+ (byteCount &- firstByteCount) >> 8
    }
}

let unreadableRequestText = "ERR an entry holds a request that can't be read"

/// About how many keys one expiry command removes at most, or entries that it lets enter their streams.
let expiryStepCount = 500
/// What each costs; see ``CommandReport/work``. Other than a request's key, none is in the processor's cache.
private let workOfExpiry = 1024
/// What it costs to find that a key's deadline has moved later.
private let workOfPostponed = 512
