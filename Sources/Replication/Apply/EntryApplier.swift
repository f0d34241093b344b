import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// Applies one committed entry to a shard's state, for ``Replicas`` and for ``ShardReplay``.
///
/// The resulting state depends only on the previous state and the entry, never on the ``ApplyHost``. An applier lasts for one
/// call of its host, because a worker thread may get the state afterwards. ``PartlyAppliedEntry`` keeps the progress.
struct EntryApplier {
    typealias Host = ApplyHost & ~Copyable

    private let shard: ShardIndex
    private let group: GroupID
    private let index: LogIndex
    private let previousTerm: Term
    private let machine: StateMachine
    private let local: LocalShardState
    private let now: Moment

    @inline(__always)
    init(
        _ shard: ShardIndex, of group: GroupID, after applied: (index: LogIndex, term: Term),
        on machine: StateMachine, _ local: LocalShardState, now: Moment
    ) {
        assert(machine.local === local, "the state of group \(group) is lent")
        (self.shard, self.group, self.now) = (shard, group, now)
        (index, previousTerm) = (applied.index.next, applied.term)
        (self.machine, self.local) = (machine, local)
    }

    /// What a release can't read of an entry, or would do otherwise than the one that has written it; `nil`: nothing.
    static func unknownPart(
        of entry: LogEntry, for machine: StateMachine, knowing known: UInt16
    ) -> String? {
        guard entry.kind == .command else { return nil }
        let level: UInt16
        if machine.kind == .directory {
            guard let command = try? DirectoryCommand(decoding: entry.payload.array) else {
                return "it is an unknown command"
            }
            level = command.level
        } else {
            guard let header = try? EntryPayload.header(of: entry.payload.span) else {
                return "its format is unknown"
            }
            level = header.level
        }
        return level <= known
            ? nil : "its apply level is \(level), and this release knows \(known)"
    }

    /// Starts the entry. `batch` has its clients' operations, if this replica proposed it.
    @inline(__always)
    func begin(_ entry: LogEntry, batch: consuming Batch?, _ services: borrowing LoopServices)
        -> PartlyAppliedEntry
    {
        precondition(entry.index == index, "entries are applied out of order")
        var applying = PartlyAppliedEntry(
            entry, of: shard, kind: machine.kind, batch: consume batch)
        applying.context.fault = services.executor.fault
        applying.context.level = machine.raiseLevel(to: applying.context.level)
        local.beginEntry(index, term: entry.term, level: applying.context.level, now: now.boot)
        if applying.context.level >= ApplyLevel.longCommands {
            applying.context.inlineWork = services.settings.inlineWork
        } else {
            applying.context.scriptTerms = ScriptTerms().supported(at: applying.context.level)
        }
        return applying
    }

    /// Continues any entry but a split, until it is done, has cost `budget`, suspends a request or meets an unknown command.
    /// `present` is the shard's clock, for the batch's reads.
    @inline(__always)
    func run(
        _ applying: inout PartlyAppliedEntry, budget: Int, present: Int64, _ host: inout some Host,
        _ services: inout LoopServices
    ) -> (cost: Int, isDone: Bool) {
        assert(!applying.context.report.isSuspended, "entry \(index) overtakes its worker")
        switch applying.entry.kind {
        // The first entry of a term.
        case .noop:
            if services.settings.fault != .waitersOutliveTerm {
                dropWaiters(&host, &services) { _ in true }
            }
            machine.requestInParts = RequestInParts()
            machine.subscriberCounts = SubscriberCounts()
        case .configuration: break
        case .command where machine.kind == .directory:
            _ = machine.directory.apply(applying.entry.payload.array)
        case .command where local.hasUnpublished:
            local.publishSlice(work: &services.executor.workInTurn)
            return (budget, false)
        case .command:
            let cost = runCommands(
                of: &applying, budget: budget, present: present, &host, &services)
            let isDone = !applying.context.report.isSuspended && applying.isDone
            return (cost, isDone && !local.hasUnpublished)
        }
        return (0, true)
    }

    /// Concludes a request that a worker has run, as if it had run here.
    ///
    /// - Returns: The context for ``PartlyAppliedEntry/resume(after:context:)``.
    func conclude(
        _ suspended: SuspendedRequest, _ outcome: inout WorkerJob.Outcome, _ host: inout some Host,
        _ services: inout LoopServices
    ) -> ExecutionContext {
        var context = suspended.context
        machine.heldNotifications.release(
            to: &local.audience, in: context.database, work: &services.executor.workInTurn)
        // The last blocked read may have ended meanwhile.
        if !machine.hasWaiters { machine.forgetChanges(in: context.database) }
        var frame = RequestFrame()
        _ = services.executor.parseKept(suspended.bytes.span, into: &frame)
        let request = Request(bytes: suspended.bytes.span, frame: frame)
        let (row, ticket, tag) = (suspended.row, suspended.ticket, suspended.tag)
        let location = KeyLocation(slot: context.slot ?? SlotID(0), database: context.database)
        if let wait = context.report.wait {
            if suspended.isRead {
                let number = local.waitingReads.add(request, row: row, wait, at: location, services)
                let place = WaitingPlace(shard: shard, number: number, isRead: true)
                host.noteStart(of: wait, at: place, for: ticket, now: now, using: &services)
            } else {
                beginWait(
                    of: request, row: row, at: location, context.report, for: ticket, tag: tag,
                    &host, &services)
            }
            return context
        }
        if tag.isSet { local.receipts.add(outcome.reply.span, for: tag, at: index) }
        let reply = services.connections.beginReply(ticket, byteCount: outcome.reply.count)
        services.relay(&outcome, of: suspended, request, to: reply.recipient)
        if suspended.isRead || services.settings.fault == .workerWakesNobody {
            services.endReply(reply)
        } else {
            endWrite(
                request, row: row, reply, for: ticket, tag: tag, in: location.database,
                context: &context, &host, &services)
        }
        return context
    }

    /// Continues a split entry for about `keyCount` keys.
    ///
    /// - Returns: Whether it is done. The child's state is then the ``StateMachine/heir``, unless the entry repeats a split.
    func divide(
        by split: ShardSplit, hashSecret: UInt64, keyCount: Int, _ host: inout some Host,
        _ services: inout LoopServices
    ) -> Bool {
        // Two leaders may have proposed it.
        if machine.slots.serves(split.firstSlot) {
            machine.beginSplit(at: split.firstSlot, hashSecret: hashSecret)
            report(.slotsChanged, &host, &services)
        }
        guard machine.continueSplit(keyCount: keyCount) else { return false }
        if machine.heir != nil, services.settings.fault != .waitersStayWithParent {
            dropWaiters(&host, &services) { !machine.slots.serves($0) }
        }
        return true
    }

    @inline(__always)
    func end() { local.endEntry() }

    private func report(
        _ event: ApplyEvent, _ host: inout some Host, _ services: inout LoopServices
    ) {
        host.handle(event, on: shard, now: now, using: &services)
    }

    // MARK: Hot path

    /// Runs commands of an entry, and the reads that are bound to positions among them, until all are done or
    /// have cost `budget`. The resulting state doesn't depend on where it stops.
    ///
    /// - Returns: What they cost: 1 for each, and 1 for each 256 bytes of the entry, of replies, or of other
    ///   work (``LoopServices/workInTurn``).
    private func runCommands(
        of applying: inout PartlyAppliedEntry, budget: Int, present: Int64, _ host: inout some Host,
        _ services: inout LoopServices
    ) -> Int {
        let payload = applying.entry.payload
        let bytes = payload.span
        let operations = applying.batch?.operations ?? []
        let reads = applying.batch?.readBytes ?? []
        let firstOffset = applying.offset
        var meter = ApplyMeter(budget: budget, byteCount: firstOffset + services.workInTurn)
        var writeCount = 0
        var ahead = RequestsAhead(blank: CommandAhead())
        services.executor.calls.pause()
        while !meter.isSpent, !applying.context.report.isSuspended {
            let isFollowed =
                applying.number &+ 1 < applying.commandCount
                || applying.operation &+ 1 < operations.count
            if applying.operation < operations.count, !operations[applying.operation].isWrite {
                applying.context.report.isSuspended = host.runBound(
                    operations[applying.operation], reads, on: shard, context: applying.context,
                    present: present, isLast: applying.number == applying.commandCount,
                    isFollowed: isFollowed, now: now, using: &services)
                applying.operation += 1
            } else if applying.number < applying.commandCount {
                if ahead.isUsedUp {
                    CommandAhead.prefetch(
                        of: bytes, from: applying.offset,
                        count: applying.commandCount - applying.number, on: machine, into: &ahead,
                        by: services.executor.table)
                }
                if let row = ahead.peek()?.note.plainRow, row >= 0 {
                    let count = runEqualWrites(
                        Int(row), &ahead, of: &applying, bytes, operations, &meter, &services)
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
                        context: &applying.context, for: pending, tag: tag, isFollowed: isFollowed,
                        &host, &services)
                    if !isKnown { applying.stopBeforeUnknown(hadOperation: pending != nil) }
                    writeCount &+= 1
                    if isKnown { services.executor.workInTurn += applying.context.report.work }
                } else {
                    if command.kind != .request { services.executor.calls.pause() }
                    isKnown = runOther(
                        command.kind, request, at: command.location, tag: tag, in: &applying,
                        operations.span, isFollowed: isFollowed, writeCount: &writeCount, &host,
                        &services)
                }
                guard isKnown else { break }
            } else {
                precondition(
                    applying.operation == operations.count,
                    "entry \(index) answers \(applying.operation) of \(operations.count) operations"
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
    /// them. It does what `execute` would.
    ///
    /// - Returns: How many it has run.
    @inline(never)
    private func runEqualWrites(
        _ row: Int, _ ahead: inout RequestsAhead<CommandAhead>,
        of applying: inout PartlyAppliedEntry, _ payload: Span<UInt8>,
        _ operations: [PendingOperation], _ meter: inout ApplyMeter, _ services: inout LoopServices
    ) -> Int {
        if services.executor.table.rows[row].isMessage {
            return runMessages(row, &ahead, of: &applying, payload, operations, &meter, &services)
        }
        if ahead.peek()?.note.command.tagging == EntryPayload.Tagging.none {
            return runEqualWrites(
                areTagged: false, row, &ahead, of: &applying, payload, operations, &meter, &services
            )
        }
        return runEqualWrites(
            areTagged: true, row, &ahead, of: &applying, payload, operations, &meter, &services)
    }

    /// Compiled twice, so that the writes of the leader's own clients pay nothing for tags.
    @inline(__always)
    private func runEqualWrites(
        areTagged: Bool, _ row: Int, _ ahead: inout RequestsAhead<CommandAhead>,
        of applying: inout PartlyAppliedEntry, _ payload: Span<UInt8>,
        _ operations: [PendingOperation], _ meter: inout ApplyMeter, _ services: inout LoopServices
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
            if tag.isSet { keepReceipt(services.connections.writer, for: tag) }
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
        _ operations: [PendingOperation], _ meter: inout ApplyMeter, _ services: inout LoopServices
    ) -> Int {
        guard services.settings.takesShortWay, !services.executor.calls.timesEach,
            let kind = services.executor.table.heard[row].message?.kind
        else { return 0 }
        let (firstNumber, hasClients) = (applying.number, applying.batch != nil)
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
            if tag.isSet { keepReceipt(services.connections.writer, for: tag) }
            services.connections.endReplyInPlace(reply, into: &services.outbox)
            meter.noteCommand(byteCount: applying.offset &+ services.workInTurn)
        }
        return applying.number &- firstNumber
    }

    /// Runs a command that isn't a usual request.
    ///
    /// - Returns: Whether this release knows the command; else nothing was done.
    @inline(never)
    private func runOther(
        _ kind: EntryCommandKind, _ bytes: Span<UInt8>, at location: KeyLocation, tag: RequestTag,
        in applying: inout PartlyAppliedEntry, _ operations: Span<PendingOperation>,
        isFollowed: Bool, writeCount: inout Int, _ host: inout some Host,
        _ services: inout LoopServices
    ) -> Bool {
        if kind != .request { machine.mayHaveGarbage = true }
        switch kind {
        case .expire:
            guard let full = DatabaseMask(decoding: bytes) else {
                return applying.stopBeforeUnreadable()
            }
            expireStep(in: &applying, full: full, &host, &services)
        case .budget:
            guard machine.budget.grant(bytes, to: location.database, in: applying.context.index)
            else { return applying.stopBeforeUnreadable() }
        case .evict:
            guard applyEviction(bytes, in: &applying, &host, &services) else {
                return applying.stopBeforeUnreadable()
            }
        case .checkState: report(.stateCheck, &host, &services)
        case .split: return applying.stopBeforeUnreadable()
        case .part: machine.takePart(bytes)
        case .literal: local.receipts.add(bytes, for: tag, at: index)
        case .shadow:
            runShadow(bytes, at: location, tag: tag, context: applying.context, &services)
        case .settle: endWaits(ofAttempts: bytes, context: &applying.context, &host, &services)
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
            local.adopt(
                loggedClasses: EventClasses(rawValue: bytes.littleEndian(UInt16.self, at: 0)))
        case .relayed:
            guard bytes.count == 8 else { return applying.stopBeforeUnreadable() }
            let number = bytes.littleEndian(UInt64.self, at: 0)
            machine.outbox.remove(through: number)
            local.outboxProgress.noteRemoved(through: number)
        case .streamNodeSize:
            guard let size = StreamNodeSize(bytes) else { return applying.stopBeforeUnreadable() }
            applying.context.streamNodeSize = size
        case .endWait:
            var reader = ByteReader([UInt8](copying: bytes))
            guard let ending = (try? reader.read(UInt8.self, "ending")).flatMap(WaitEnding.init),
                let number = try? reader.read(UInt64.self, "waiter")
            else { break }
            endWait(number, ending, context: &applying.context, &host, &services)
        case .poison where services.settings.allowsDebug:
            preconditionFailure("entry \(index) of group \(group) is poison")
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
                    isKnown = !serves(location.slot, for: pending, &services)
                    return
                }
                isKnown = execute(
                    Request(bytes: request, frame: frame), at: location, context: &applying.context,
                    for: pending, tag: tag, isFollowed: isFollowed, &host, &services)
            }
            if kind == .flushDatabase {
                machine.flush(location.database)
                serveWaiters(
                    for: machine.takeChanges(in: location.database), context: &applying.context,
                    &host, &services)
                if let pending { host.add(.shardDone(gather: pending.gather)) }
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

    /// Runs one write and answers it, if it came from here.
    ///
    /// - Returns: Whether this release knows the command; else nothing was done.
    @inline(__always)
    private func execute(
        _ request: borrowing Request, at location: KeyLocation, context: inout ExecutionContext,
        for operation: PendingOperation?, tag: RequestTag, isFollowed: Bool,
        _ host: inout some Host, _ services: inout LoopServices
    ) -> Bool {
        guard serves(location.slot, for: operation, &services) else { return true }
        let reply = services.connections.beginReply(operation?.ticket, tag: tag)
        if operation != nil { services.executor.calls.begin() }
        let errorCount = services.connections.writer.errorCount
        let session = reply.recipient
        context.mayWait = true
        services.executor.isForReceiptOnly = tag.isSet && session == nil
        let found = runWrite(
            request, row: Int(operation?.row ?? -1), context: &context, for: session, &services)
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
                of: request, row: row, at: location, context.report, for: operation?.ticket,
                tag: tag, &host, &services)
            return true
        }
        if operation != nil {
            services.countCall(
                row, request.bytes, of: session,
                hasFailed: services.connections.writer.errorCount != errorCount,
                isFollowed: isFollowed)
        }
        if tag.isSet { keepReceipt(services.connections.writer, for: tag) }
        endWrite(
            request, row: row, reply, for: operation?.ticket, tag: tag, in: location.database,
            context: &context, &host, &services)
        return true
    }

    /// Sends a write's reply, notifies listeners, and serves the clients that it unblocks.
    @inline(__always)
    private func endWrite(
        _ request: borrowing Request, row: Int, _ reply: consuming OpenReply,
        for ticket: ReplyTicket?, tag: RequestTag, in database: DatabaseID,
        context: inout ExecutionContext, _ host: inout some Host, _ services: inout LoopServices
    ) {
        guard machine.isHeard else { return services.endReply(reply) }
        endHeardWrite(reply, for: ticket, tag: tag, stamp: context.now, &host, &services)
        serveWaiters(after: request, row: row, in: database, context: &context, &host, &services)
    }

    /// Whether the shard still has a write's slot. If not, the write is answered so.
    @inline(__always)
    private func serves(
        _ slot: SlotID, for operation: PendingOperation?, _ services: inout LoopServices
    ) -> Bool {
        if machine.slots.serves(slot) { return true }
        if let operation { services.fail(operation.ticket, slotHasLeft(slot)) }
        return false
    }

    /// Runs a write of an entry; `row` is its command's, or -1.
    ///
    /// - Returns: The command's row; `nil` when the request is none that this release knows.
    @inline(__always)
    private func runWrite(
        _ request: borrowing Request, row: Int, context: inout ExecutionContext,
        for session: SessionIndex?, _ services: inout LoopServices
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

    /// Keeps the reply that was just written for a request of the entry being applied, if it has a tag.
    @inline(__always)
    private func keepReceipt(_ writer: borrowing ReplyWriter, for tag: RequestTag) {
        if tag.isSet { local.receipts.add(replyIn: writer, for: tag, at: index) }
    }

    // MARK: Expiry, eviction and shadow reads

    /// Removes keys whose time is over, or does what else is due.
    private func expireStep(
        in applying: inout PartlyAppliedEntry, full: DatabaseMask, _ host: inout some Host,
        _ services: inout LoopServices
    ) {
        let step = machine.expireStep(
            now: applying.entry.stamp, index: index, limit: expiryStepCount, full: full)
        services.executor.workInTurn +=
            step.doneCount * workOfExpiry + step.postponedCount * workOfPostponed + step.work
        report(.expired(reachedLimit: step.doneCount >= expiryStepCount), &host, &services)
        if applying.batch != nil { services.statistics.expiredKeys += step.removedCount }
        serveWaiters(for: step.changed, context: &applying.context, &host, &services)
    }

    /// Does an eviction of the entry that is being applied.
    ///
    /// - Returns: Whether it can be read; else nothing was done.
    @inline(never)
    private func applyEviction(
        _ bytes: Span<UInt8>, in applying: inout PartlyAppliedEntry, _ host: inout some Host,
        _ services: inout LoopServices
    ) -> Bool {
        guard var eviction = try? Eviction(decoding: [UInt8](copying: bytes)) else { return false }
        let database = applying.context.database
        if services.settings.fault == .evictedByLeaderAlone, applying.batch == nil {
            eviction.prints = []
        }
        let (step, history) = Evictor.apply(
            eviction, of: applying.entry, to: database, in: machine, services.settings)
        services.executor.workInTurn += step.work
        report(.evicted(database, byteCount: step.byteCount, history), &host, &services)
        if applying.batch != nil {
            services.statistics.evictedKeys += step.keyCount
            services.statistics.evictedByteCount += step.byteCount
        }
        serveWaiters(for: step.changed, context: &applying.context, &host, &services)
        return true
    }

    /// Runs a shadow read for its receipt. One that would need a worker thread leaves none.
    private func runShadow(
        _ bytes: Span<UInt8>, at location: KeyLocation, tag: RequestTag, context: ExecutionContext,
        _ services: inout LoopServices
    ) {
        var frame = RequestFrame()
        var context = context
        guard machine.slots.serves(location.slot),
            let row = services.executor.parseKept(bytes, into: &frame),
            case .read = services.executor.table.rows[row].kind(onOneShard: true),
            services.executor.table.rows[row].acceptsCount(frame.count),
            // Only the leader knows the subscribers.
            services.executor.table.heard[row].message == nil
        else { return }
        let request = Request(bytes: bytes, frame: frame)
        guard
            services.executor.shardedStream(
                in: request, row: row, of: machine, in: location.database, now: context.now) == nil
        else { return }
        services.executor.prepare(&context, forReadAt: location, isLast: false)
        (context.mayWait, context.inlineWork) = (false, max(context.inlineWork, leastShadowWork))
        let reply = services.connections.beginReply(nil, tag: tag)
        services.executor.isForReceiptOnly = true
        services.read(row, request, on: machine, &context, for: nil)
        services.executor.isForReceiptOnly = false
        guard !context.report.isSuspended, !services.connections.writer.isTooLong else {
            services.executor.dropContinuation()
            return services.connections.cancelReply(reply)
        }
        keepReceipt(services.connections.writer, for: tag)
        services.endReply(reply)
    }

    // MARK: Blocked writes

    /// A write has said that it must wait.
    @inline(never)
    private func beginWait(
        of request: borrowing Request, row: Int, at location: KeyLocation,
        _ report: borrowing CommandReport, for ticket: ReplyTicket?, tag: RequestTag,
        _ host: inout some Host, _ services: inout LoopServices
    ) {
        guard let wait = report.wait else { return }
        machine.forgetChanges(in: location.database)
        if local.audience.hasChangedKeys { local.audience.tellChangedKeys(by: nil) }
        let number = machine.waiters.add(request, row: row, wait, at: location, tag: tag, services)
        let place = WaitingPlace(shard: shard, number: number, isRead: false)
        host.noteStart(of: wait, at: place, for: ticket, now: now, using: &services)
    }

    /// Serves who waits for what a write has changed.
    @inline(never)
    private func serveWaiters(
        after request: borrowing Request, row: Int, in database: DatabaseID,
        context: inout ExecutionContext, _ host: inout some Host, _ services: inout LoopServices
    ) {
        guard machine.hasWaiters else { return }
        let changed = changedKeys(by: request, row: row, in: database, &services)
        serveWaiters(for: changed, context: &context, &host, &services)
    }

    /// Takes what a write has changed, which must have been the last one on `machine`.
    private func changedKeys(
        by request: borrowing Request, row: Int, in database: DatabaseID,
        _ services: inout LoopServices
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
    private func serveWaiters(
        for keys: ChangedKeys, context: inout ExecutionContext, _ host: inout some Host,
        _ services: inout LoopServices
    ) {
        if keys.isEmpty { return }
        if let database = keys.emptied {
            return serveWaiters(of: database, context: &context, &host, &services)
        }
        var changed = keys
        var position = 0
        var servedCount = 0
        while position < changed.hashes.count {
            lines: for line in machine.waiters.lines(waitingFor: changed.hashes[position]) {
                var last: UInt64 = 0
                while let number = machine.waiters.next(in: line, after: last) {
                    guard servedCount < BlockedClients.batchLimit else {
                        // Another entry serves the rest. If it is lost, so is the term, which ends their waits.
                        report(.waitersLeft(key: changed.hashes[position]), &host, &services)
                        break lines
                    }
                    guard
                        let served = retry(
                            number, mayWait: true, for: changed.hashes[position], context: &context,
                            &host, &services)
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
        host.wakeReads(for: changed, on: shard, context: context, now: now, using: &services)
    }

    /// Retries all requests that are blocked in a database that was emptied.
    private func serveWaiters(
        of database: DatabaseID, context: inout ExecutionContext, _ host: inout some Host,
        _ services: inout LoopServices
    ) {
        for number in machine.waiters.numbers where machine.waiters[number]?.database == database {
            let served = retry(number, mayWait: true, context: &context, &host, &services)
            guard let served, machine.level >= ApplyLevel.collections else { continue }
            serveWaiters(for: served, context: &context, &host, &services)
        }
        report(.emptied(database, context), &host, &services)
    }

    /// Runs a waiting request again. If it is served, it waits no longer.
    ///
    /// - Returns: What it has changed; `nil` when it still waits.
    private func retry(
        _ number: UInt64, mayWait: Bool, for key: UInt64? = nil, context: inout ExecutionContext,
        _ host: inout some Host, _ services: inout LoopServices
    ) -> ChangedKeys? {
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
                Request(bytes: bytes, frame: frame), row: -1, context: &context, for: session,
                &services)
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
                by: Request(bytes: bytes, frame: frame), row: row, in: waiter.database, &services)
        }
        machine.waiters.remove(number)
        host.noteEnd(
            of: WaitingPlace(shard: shard, number: number, isRead: false), for: ticket,
            using: &services)
        if ticket != nil, let row {
            services.countCall(
                row, bytes, of: session,
                hasFailed: services.connections.writer.errorCount != errorCount, isFollowed: false)
        }
        if services.settings.fault != .servedWithoutReceipt {
            keepReceipt(services.connections.writer, for: waiter.tag)
        }
        services.endReply(reply)
        return changed
    }

    /// Ends a blocked write's wait. For ``WaitEnding/nextTurn``, `number` is the hash of a key.
    private func endWait(
        _ number: UInt64, _ ending: WaitEnding, context: inout ExecutionContext,
        _ host: inout some Host,
        _ services: inout LoopServices
    ) {
        if ending == .nextTurn {
            return serveWaiters(for: ChangedKeys([number]), context: &context, &host, &services)
        }
        var keys = keysHeldUp(by: number, &services)
        if ending == .timeOut {
            let served = retry(number, mayWait: false, context: &context, &host, &services)
            if let served, machine.level >= ApplyLevel.collections { keys.append(served) }
            return serveWaiters(for: keys, context: &context, &host, &services)
        }
        let (ticket, waiter) = (machine.waiters.ticket(of: number), machine.waiters[number])
        if ending == .gone {
            dropWaiter(number)
        } else if let tag = waiter?.tag {
            machine.waiters.remove(number)
            let reply = Array("-\(CommandError.unblockedByClient.text)\r\n".utf8)
            if tag.isSet { local.receipts.add(reply.span, for: tag, at: index) }
        }
        report(.unblocked(number, waiter, ticket, ending), &host, &services)
        serveWaiters(for: keys, context: &context, &host, &services)
    }

    /// Applies a `settle` command.
    private func endWaits(
        ofAttempts bytes: Span<UInt8>, context: inout ExecutionContext, _ host: inout some Host,
        _ services: inout LoopServices
    ) {
        var attempts = SortedMap<UInt64, Bool>()
        for position in 0..<bytes.count / 8 {
            attempts[bytes.littleEndian(UInt64.self, at: 8 * position)] = true
        }
        for number in machine.waiters.numbers where services.settings.fault != .waiterOutlivesSettle
        {
            guard let tag = machine.waiters[number]?.tag, attempts[tag.attempt] != nil else {
                continue
            }
            endWait(number, .gone, context: &context, &host, &services)
        }
        host.add(.settled(attempts.keys))
    }

    /// The hashes of the keys for which others may have their turn when a request waits no longer: those of a lock,
    /// where it may have been the one that had to be alone.
    private func keysHeldUp(by number: UInt64, _ services: inout LoopServices) -> ChangedKeys {
        guard let waiter = machine.waiters[number] else { return ChangedKeys() }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(waiter.request.span, into: &frame),
            services.executor.table.rows[row].coordinates
        else { return ChangedKeys() }
        return ChangedKeys(
            services.executor.keyHashes(
                of: Request(bytes: waiter.request.span, frame: frame), row: row, in: waiter.database
            ) ?? [])
    }

    /// Ends the waits for the selected slots. None of them was served, so their nodes ask again.
    private func dropWaiters(
        _ host: inout some Host, _ services: inout LoopServices, where isDropped: (SlotID) -> Bool
    ) {
        for number in machine.waiters.numbers {
            guard let slot = machine.waiters[number]?.slot, isDropped(slot) else { continue }
            let ticket = machine.waiters.ticket(of: number)
            dropWaiter(number)
            report(.dropped(number, slot, ticket), &host, &services)
        }
    }

    /// Ends a wait without any effect, in the entry being applied.
    private func dropWaiter(_ number: UInt64) {
        if let tag = machine.waiters[number]?.tag, tag.isSet {
            local.receipts.addDropped(tag, at: index)
        }
        machine.waiters.drop(number)
    }

    // MARK: Messages

    /// Ends the reply to a write of an entry while the shard is heard, and tells of what it has done.
    @inline(never)
    private func endHeardWrite(
        _ reply: consuming OpenReply, for ticket: ReplyTicket?, tag: RequestTag, stamp: Int64,
        _ host: inout some Host, _ services: inout LoopServices
    ) {
        if local.audience.hasChangedKeys {
            local.audience.tellChangedKeys(by: ticket.flatMap { writer(of: $0, services) })
        }
        guard !machine.loggedMessages.isEmpty else { return services.endReply(reply) }
        guard machine.level < ApplyLevel.loggedMessages else {
            return publishMessages(
                ending: reply, for: ticket, tag: tag, stamp: stamp, &host, &services)
        }
        if tag.isSet { local.receipts.add(channelsOf: machine.loggedMessages, for: tag, at: index) }
        var announcement = Announcement(messages: machine.loggedMessages, ticket: ticket)
        machine.loggedMessages = []
        guard ticket != nil || local.audience.term != nil else {
            local.recentChannels.add(announcement.messages, term: previousTerm, stamp: stamp)
            return services.endReply(reply)
        }
        local.recentChannels.hasSent = true
        announcement.group = group
        // What the client publishes next must come after these.
        announcement.reply = services.connections.writer.takeReply()
        services.connections.cancelReply(reply)
        host.add(.announces(announcement))
    }

    /// Publishes a request's messages on this shard's channels, and moves the others to the outbox. The reply waits for their relay,
    /// so that the client's next message overtakes none.
    private func publishMessages(
        ending reply: consuming OpenReply, for ticket: ReplyTicket?, tag: RequestTag, stamp: Int64,
        _ host: inout some Host, _ services: inout LoopServices
    ) {
        var own = exchange(&machine.loggedMessages, with: [])
        var foreign: [LoggedMessage] = []
        if own.last?.outboxByteCount != 0 {
            swap(&own, &foreign)
            own = foreign.filter { machine.slots.serves($0.slot) }
            if !own.isEmpty { foreign.removeAll { machine.slots.serves($0.slot) } }
        }
        local.publish(consume own, work: &services.executor.workInTurn)
        // Spends the apply budget, so that the entry's next command waits for the remaining slices.
        if local.hasUnpublished {
            services.executor.workInTurn += services.settings.applyBatchCommandCount << 8
        }
        guard !foreign.isEmpty else { return services.endReply(reply) }
        let number = machine.outbox.append(
            foreign, term: local.audience.backlog.position.term, stamp: stamp)
        if tag.isSet { local.outboxProgress.note(number, of: tag.attempt) }
        guard ticket != nil || local.audience.term != nil else { return services.endReply(reply) }
        var orders = takeRelayOrders(now: services.executor.present.boot)
        orders[orders.count - 1].ticket = ticket
        orders[orders.count - 1].reply = services.connections.writer.takeReply()
        services.connections.cancelReply(reply)
        for order in orders { host.add(.relays(order)) }
    }

    /// Takes the outbox batches that this replica has yet to relay.
    func takeRelayOrders(now: Instant) -> [RelayOrder] {
        local.outboxProgress.takeBatches(of: machine.outbox, now: now)
            .map { RelayOrder(source: group, batch: $0) }
    }

    private func writer(of ticket: ReplyTicket, _ services: borrowing LoopServices) -> (
        address: ForwardOrigin.Key, id: ConnectionID
    )? {
        guard let session = services.connections.session(ticket.session) else { return nil }
        if case .channel(let address) = services.connections[session].origin {
            return (address.origin, address.key.connection)
        }
        let own = ForwardOrigin.Key(
            node: services.settings.nodeID, loop: services.settings.loopIndex)
        return (own, services.connections.id(of: session))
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

private let unreadableRequestText = "ERR an entry holds a request that can't be read"

/// About how many keys one expiry command removes at most, or entries that it lets enter their streams.
let expiryStepCount = 500
/// What each costs; see ``CommandReport/work``. Other than a request's key, none is in the processor's cache.
private let workOfExpiry = 1024
/// What it costs to find that a key's deadline has moved later.
private let workOfPostponed = 512
/// What a shadow read may cost even where other requests go to a worker thread sooner.
private var leastShadowWork: Int { 1 << 20 }
