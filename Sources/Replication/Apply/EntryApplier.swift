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
        let featureVersion: UInt16
        if machine.kind == .metadata {
            guard let command = try? MetadataCommand(decoding: entry.payload.array) else {
                return "it is an unknown command"
            }
            featureVersion = command.featureVersion
        } else {
            guard let header = try? EntryPayload.header(of: entry.payload.span) else {
                return "its format is unknown"
            }
            featureVersion = header.featureVersion
        }
        return featureVersion <= known
            ? nil : "its apply level is \(featureVersion), and this release knows \(known)"
    }

    /// Starts the entry. `batch` has its clients' operations, if this replica proposed it.
    @inline(__always)
    func begin(_ entry: LogEntry, batch: consuming Batch?, _ services: borrowing some Services)
        -> PartlyAppliedEntry
    {
        precondition(entry.index == index, "entries are applied out of order")
        var applying = PartlyAppliedEntry(
            entry, of: shard, kind: machine.kind, batch: consume batch)
        applying.context.fault = services.executor.fault
        applying.context.featureVersion = machine.raiseFeatureVersion(
            to: applying.context.featureVersion)
        local.beginEntry(
            index, term: entry.term, featureVersion: applying.context.featureVersion, now: now.boot)
        if applying.context.featureVersion >= FeatureVersion.longCommands {
            applying.context.inlineWork = services.settings.inlineWork
        } else {
            applying.context.scriptTerms = ScriptTerms().supported(
                at: applying.context.featureVersion)
        }
        return applying
    }

    /// Continues any entry but a split, until it is done, has cost `budget`, suspends a request or meets an unknown command.
    /// `present` is the shard's clock, for the batch's reads.
    @inline(__always)
    func run(
        _ applying: inout PartlyAppliedEntry, budget: Int, present: Int64, _ host: inout some Host,
        _ services: inout some Services
    ) -> (cost: Int, isDone: Bool) {
        assert(!applying.context.report.isSuspended, "entry \(index) overtakes its worker")
        switch applying.entry.kind {
        // The first entry of a term.
        case .noop:
            if services.settings.fault != .waitersOutliveTerm {
                blocked.drop(&host, &services) { _ in true }
            }
            machine.requestInParts = RequestInParts()
            machine.subscriberCounts = SubscriberCounts()
            machine.skipLostTokens(before: applying.entry)
            machine.beginCaptureTerm(isForced: applying.entry.beginsForcedTerm, applying.context)
        case .configuration: break
        case .command where machine.kind == .metadata:
            _ = machine.metadata.apply(applying.entry.payload.array)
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
        _ services: inout some Services
    ) -> ExecutionContext {
        var context = suspended.context
        let effects = exchange(&context.scriptEffects, with: [])
        machine.releaseNotifications(
            to: local, in: context.database, work: &services.executor.workInTurn)
        // The last blocked read may have ended meanwhile.
        if !machine.hasBlockedClients { machine.forgetChanges(in: context.database) }
        var frame = RequestFrame()
        _ = services.executor.parseKept(suspended.bytes.span, into: &frame)
        let request = Request(bytes: suspended.bytes.span, frame: frame)
        let (row, ticket, tag) = (suspended.row, suspended.ticket, suspended.tag)
        let location = KeyLocation(slot: context.slot ?? SlotID(0), database: context.database)
        if let wait = context.report.wait {
            if suspended.isRead, wait.isDetour {
                blocked.detour(
                    ticket, tag: .none, keys: machine.discovery.keys, dropsChain: false, &host)
            } else if suspended.isRead {
                let number = local.waitingReads.add(request, row: row, wait, at: location, services)
                let place = WaitingPlace(shard: shard, number: number, isRead: true)
                services.onLoop {
                    host.noteStart(of: wait, at: place, for: ticket, now: now, using: &$0)
                }
            } else {
                blocked.add(
                    request, row: row, at: location, context.report, for: ticket, tag: tag, &host,
                    &services)
            }
            return context
        }
        if tag.isSet { local.receipts.add(outcome.reply.span, for: tag, at: index) }
        var relayed: OpenReply?
        var takenCount = 0
        services.onLoop { loop in
            if loop.creditsTakenJobs, ticket != nil, !suspended.isRead {
                takenCount = loop.executor.takenJobCount(
                    by: row, request, reply: outcome.reply.span, scripts: effects)
            }
            relayed = loop.relay(&outcome, of: suspended, request)
        }
        defer { if takenCount > 0 { credit(takenCount, to: ticket, &services) } }
        let reply = relayed.take() ?? services.beginReply(nil, tag: .none)
        if suspended.isRead || services.settings.fault == .workerWakesNobody {
            services.endReply(reply)
        } else {
            endWrite(
                request, row: row, reply, for: ticket, tag: tag, in: location.database, &context,
                &host, &services)
        }
        return context
    }

    /// Continues a split entry for about `keyCount` keys.
    ///
    /// - Returns: Whether it is done. The child's state is then the ``StateMachine/heir``, unless the entry repeats a split.
    func divide(
        by split: ShardSplit, hashSecret: UInt64, keyCount: Int, _ host: inout some Host,
        _ services: inout some Services
    ) -> Bool {
        // Two leaders may have proposed it.
        if machine.slots.serves(split.firstSlot) {
            machine.beginSplit(at: split.firstSlot, hashSecret: hashSecret)
            if services.settings.fault == .spreadKeysStayWithParent {
                machine.heir?.spreadKeys = nil
            }
            services.onLoop { host.handle(.slotsChanged, on: shard, now: now, using: &$0) }
        }
        guard machine.continueSplit(keyCount: keyCount) else { return false }
        if machine.heir != nil, services.settings.fault != .waitersStayWithParent {
            blocked.drop(&host, &services) { !machine.slots.serves($0) }
        }
        return true
    }

    @inline(__always)
    func end() { local.endEntry() }

    var publisher: MessagePublisher {
        MessagePublisher(
            group: group, index: index, previousTerm: previousTerm, machine: machine, local: local)
    }

    private var blocked: BlockedWrites {
        BlockedWrites(shard: shard, index: index, machine: machine, local: local, now: now)
    }

    // MARK: Hot path

    /// Runs commands of an entry, and the reads that are bound to positions among them, until all are done or
    /// have cost `budget`. The resulting state doesn't depend on where it stops.
    ///
    /// - Returns: What they cost: 1 for each, and 1 for each 256 bytes of the entry, of replies, or of other
    ///   work (``LoopServices/workInTurn``).
    private func runCommands(
        of applying: inout PartlyAppliedEntry, budget: Int, present: Int64, _ host: inout some Host,
        _ services: inout some Services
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
                services.onLoop {
                    applying.context.report.isSuspended = host.runBound(
                        operations[applying.operation], reads, on: shard, context: applying.context,
                        present: present, isLast: applying.number == applying.commandCount,
                        isFollowed: isFollowed, now: now, using: &$0)
                }
                applying.operation += 1
            } else if applying.number < applying.commandCount {
                if ahead.isUsedUp {
                    services.execute { executor, _ in
                        CommandAhead.prefetch(
                            of: bytes, from: applying.offset,
                            count: applying.commandCount - applying.number, on: machine,
                            into: &ahead, by: executor.table)
                    }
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
                        ahead.request(parsed, in: request), at: command.location, &applying.context,
                        for: pending, tag: tag, isFollowed: isFollowed, &host, &services)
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
        if machine.captureUse != .none { machine.noteCaptures() }
        if machine.mayHaveIndexes {
            services.executor.workInTurn += machine.followWrites(costing: 256 * meter.cost)
        }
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
        _ operations: [PendingOperation], _ meter: inout ApplyMeter, _ services: inout some Services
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
        _ operations: [PendingOperation], _ meter: inout ApplyMeter, _ services: inout some Services
    ) -> Int {
        var earnsCredit = false
        services.onLoop {
            earnsCredit = $0.creditsTakenJobs && $0.executor.table.rows[row].takesJobs
        }
        guard services.settings.takesFastPath, !services.executor.calls.timesEach,
            !earnsCredit || applying.batch == nil,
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
            !machine.hasShardedStreams,
            machine.slots.serves(next.command.location.slot)
        {
            ahead.skip(1)
            applying.begin(next.command)
            let tag = areTagged ? applying.takeTag(of: next.command, in: payload) : .none
            let request = ahead.request(parsed, in: payload.extracting(next.command.request))
            let reply = services.beginReplyInPlace(
                hasClients ? operations[applying.operation].ticket : nil, tag: tag)
            let (session, errorCount) = (reply.recipient, services.writer.errorCount)
            applying.context.touchesKeys = services.touchesKeys(session)
            services.execute {
                $0.write(
                    plain: row, body, handsOut: handsOut, request, on: machine, &applying.context,
                    into: &$1)
            }
            if applying.context.report.isSuspended {
                services.cancelReply(reply)
                let ticket = applying.takeOperation(of: operations.span)?.ticket
                services.suspend(
                    row, request.bytes, isRead: false, applying.context, for: ticket, tag: tag)
                break
            }
            if services.writer.isTooLong { services.replaceTooLongReply(isWrite: true) }
            if hasClients {
                applying.operation &+= 1
                services.countCall(
                    row, request.bytes, of: session,
                    hasFailed: services.writer.errorCount != errorCount,
                    sharesReading: applying.number < applying.commandCount)
            }
            if tag.isSet { local.receipts.add(replyIn: services.writer, for: tag, at: index) }
            services.endReplyInPlace(reply)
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
        _ operations: [PendingOperation], _ meter: inout ApplyMeter, _ services: inout some Services
    ) -> Int {
        guard services.settings.takesFastPath, !services.executor.calls.timesEach,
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
            let reply = services.beginReplyInPlace(
                hasClients ? operations[applying.operation].ticket : nil, tag: tag)
            local.answer(
                count, kind, channel: request[1],
                isForReceiptOnly: tag.isSet && reply.recipient == nil, into: &services.writer)
            if hasClients {
                applying.operation &+= 1
                services.countCall(
                    row, request.bytes, of: reply.recipient, hasFailed: false,
                    sharesReading: applying.number < applying.commandCount)
            }
            if tag.isSet { local.receipts.add(replyIn: services.writer, for: tag, at: index) }
            services.endReplyInPlace(reply)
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
        _ services: inout some Services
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
        case .checkState:
            services.onLoop { host.handle(.stateCheck, on: shard, now: now, using: &$0) }
        case .split: return applying.stopBeforeUnreadable()
        case .part: machine.takePart(bytes)
        case .literal: local.receipts.add(bytes, for: tag, at: index)
        case .shadow:
            runShadow(bytes, at: location, tag: tag, context: applying.context, &services)
        case .settle: blocked.endWaits(ofAttempts: bytes, &applying.context, &host, &services)
        case .subscriberCounts:
            var reader = ByteReader([UInt8](copying: bytes))
            do { try machine.subscriberCounts.update(reading: &reader) } catch {
                return applying.stopBeforeUnreadable()
            }
        case .scriptTerms:
            guard let terms = ScriptTerms(bytes) else { return applying.stopBeforeUnreadable() }
            applying.context.scriptTerms = terms
        case .scriptTime:
            let stamp = machine.clockCorrection.wallTime(of: applying.entry.stamp)
            guard machine.scriptClock.advance(to: bytes, stamp: stamp) else {
                return applying.stopBeforeUnreadable()
            }
        case .scriptGrant: break
        case .spreadRules:
            guard
                let rules = SpreadRules(
                    text: String(decoding: [UInt8](copying: bytes), as: UTF8.self))
            else { return applying.stopBeforeUnreadable() }
            guard machine.adopt(rules, index: index) else { break }
            machine.relaySpreadCaptures(applying.context)
            // This drops the clients that are blocked on moving keys, because no write would reach them here.
            blocked.serve(
                for: ChangedKeys(of: SpreadRules.database), &applying.context, &host, &services)
        case .durability:
            guard (try? machine.durability.adopt(bytes)) != nil else {
                return applying.stopBeforeUnreadable()
            }
        case .clockCorrection:
            guard machine.correctClock(by: bytes, now: applying.entry.stamp, index: index) else {
                return applying.stopBeforeUnreadable()
            }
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
            blocked.endWait(number, ending, &applying.context, &host, &services)
        case .poison where services.settings.allowsDebug:
            preconditionFailure("entry \(index) of group \(group) is poison")
        case .chained
        where machine.isChainBroken && services.settings.fault != .chainOutlivesDetour:
            blocked.detour(
                applying.takeOperation(of: operations)?.ticket, tag: tag, keys: [],
                dropsChain: true, &host)
        case .request, .chainHead, .chained, .keyLoan, .joined, .flushDatabase, .poison:
            writeCount += 1
            return runWrite(
                kind, bytes, at: location, tag: tag, in: &applying, operations,
                isFollowed: isFollowed, &host, &services)
        }
        return true
    }

    /// Runs a client's write that the fast path doesn't take.
    ///
    /// - Returns: Whether this release knows the command; else nothing was done.
    @inline(__always)
    private func runWrite(
        _ kind: EntryCommandKind, _ bytes: Span<UInt8>, at location: KeyLocation, tag: RequestTag,
        in applying: inout PartlyAppliedEntry, _ operations: Span<PendingOperation>,
        isFollowed: Bool, _ host: inout some Host, _ services: inout some Services
    ) -> Bool {
        if kind == .chainHead { machine.isChainBroken = false }
        let pending = applying.takeOperation(of: operations)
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
                Request(bytes: request, frame: frame), at: location, &applying.context,
                for: pending, tag: tag, isFollowed: isFollowed, &host, &services)
        }
        if kind == .flushDatabase {
            let hadStreams = machine.flush(location.database, applying.context)
            blocked.serve(
                for: machine.takeChanges(in: location.database), &applying.context, &host,
                &services)
            if let pending {
                host.add(
                    hadStreams
                        ? .streamsFlushed(
                            gather: pending.gather, in: machine.slots.ranges.map(\.slots))
                        : .shardDone(gather: pending.gather))
            }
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
        return true
    }

    /// Runs one write and answers it, if it came from here.
    ///
    /// - Returns: Whether this release knows the command; else nothing was done.
    @inline(__always)
    private func execute(
        _ request: borrowing Request, at location: KeyLocation, _ context: inout ExecutionContext,
        for operation: PendingOperation?, tag: RequestTag, isFollowed: Bool,
        _ host: inout some Host, _ services: inout some Services
    ) -> Bool {
        guard serves(location.slot, for: operation, &services) else { return true }
        let reply = services.beginReply(operation?.ticket, tag: tag)
        if operation != nil { services.executor.calls.begin() }
        let errorCount = services.writer.errorCount
        let session = reply.recipient
        context.mayWait = true
        services.executor.isForReceiptOnly = tag.isSet && session == nil
        let found = services.writeLogged(
            request, row: Int(operation?.row ?? -1), on: machine, &context, for: session)
        services.executor.isForReceiptOnly = false
        guard let row = found else {
            services.cancelReply(reply)
            return false
        }
        if context.report.isSuspended {
            services.cancelReply(reply)
            services.suspend(
                row, request.bytes, isRead: false, context, for: operation?.ticket, tag: tag)
            return true
        }
        let effects = exchange(&context.scriptEffects, with: [])
        if context.report.wait != nil {
            services.cancelReply(reply)
            blocked.add(
                request, row: row, at: location, context.report, for: operation?.ticket, tag: tag,
                &host, &services)
            return true
        }
        var takenCount = 0
        if operation != nil {
            let hasFailed = services.writer.errorCount != errorCount
            services.onLoop {
                $0.countCall(
                    row, request.bytes, of: session, hasFailed: hasFailed, isFollowed: isFollowed)
                if $0.creditsTakenJobs { takenCount = $0.takenJobCount(by: row, request, effects) }
            }
        }
        if tag.isSet { local.receipts.add(replyIn: services.writer, for: tag, at: index) }
        endWrite(
            request, row: row, reply, for: operation?.ticket, tag: tag, in: location.database,
            &context, &host, &services)
        if takenCount > 0 { credit(takenCount, to: operation?.ticket, &services) }
        return true
    }

    @inline(never)
    private func credit(_ jobCount: Int, to ticket: ReplyTicket?, _ services: inout some Services) {
        services.onLoop { loop in
            guard let session = ticket.flatMap({ loop.connections.session($0.session) }) else {
                return
            }
            loop.creditTakenJobs(jobCount, to: session, now: now.boot)
        }
    }

    /// Sends a write's reply, notifies listeners, and serves the clients that it unblocks.
    @inline(__always)
    private func endWrite(
        _ request: borrowing Request, row: Int, _ reply: consuming OpenReply,
        for ticket: ReplyTicket?, tag: RequestTag, in database: DatabaseID,
        _ context: inout ExecutionContext, _ host: inout some Host, _ services: inout some Services
    ) {
        guard machine.isHeard else { return services.endReply(reply) }
        publisher.endWrite(reply, for: ticket, tag: tag, stamp: context.now, &host, &services)
        blocked.serve(after: request, row: row, in: database, &context, &host, &services)
    }

    /// Whether the shard still has a write's slot. If not, the write is answered so.
    @inline(__always)
    private func serves(
        _ slot: SlotID, for operation: PendingOperation?, _ services: inout some Services
    ) -> Bool {
        if machine.slots.serves(slot) { return true }
        if let operation { services.onLoop { $0.fail(operation.ticket, slotHasLeft(slot)) } }
        return false
    }

    // MARK: Expiry, eviction and shadow reads

    /// Removes keys whose time is over, or does what else is due.
    private func expireStep(
        in applying: inout PartlyAppliedEntry, full: DatabaseMask, _ host: inout some Host,
        _ services: inout some Services
    ) {
        let step = machine.expireStep(
            now: applying.entry.stamp, index: index, limit: expiryStepCount, full: full,
            isPeriodic: applying.entry.isPeriodic)
        services.executor.workInTurn +=
            step.doneCount * workOfExpiry + step.postponedCount * workOfPostponed + step.work
        services.onLoop {
            let event = ApplyEvent.expired(reachedLimit: step.doneCount >= expiryStepCount)
            host.handle(event, on: shard, now: now, using: &$0)
            if applying.batch != nil {
                $0.statistics.expiredKeys += step.removedCount
                $0.statistics.expiredFields += step.removedFieldCount
            }
        }
        blocked.serve(for: step.changed, &applying.context, &host, &services)
    }

    /// Does an eviction of the entry that is being applied.
    ///
    /// - Returns: Whether it can be read; else nothing was done.
    @inline(never)
    private func applyEviction(
        _ bytes: Span<UInt8>, in applying: inout PartlyAppliedEntry, _ host: inout some Host,
        _ services: inout some Services
    ) -> Bool {
        guard var eviction = try? Eviction(decoding: [UInt8](copying: bytes)) else { return false }
        let database = applying.context.database
        if services.settings.fault == .evictedByLeaderAlone, applying.batch == nil {
            eviction.prints = []
        }
        let (step, history) = Evictor.apply(
            eviction, of: applying.entry, to: database, in: machine, services.settings)
        services.executor.workInTurn += step.work
        services.onLoop {
            let event = ApplyEvent.evicted(database, byteCount: step.byteCount, history)
            host.handle(event, on: shard, now: now, using: &$0)
            guard applying.batch != nil else { return }
            $0.statistics.evictedKeys += step.keyCount
            $0.statistics.evictedByteCount += step.byteCount
        }
        blocked.serve(for: step.changed, &applying.context, &host, &services)
        return true
    }

    /// Runs a shadow read for its receipt. One that would need a worker thread leaves none.
    private func runShadow(
        _ bytes: Span<UInt8>, at location: KeyLocation, tag: RequestTag, context: ExecutionContext,
        _ services: inout some Services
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
        if machine.checksOwnership,
            !services.executor.hasCustody(row, request, on: machine, in: location.database)
        {
            return
        }
        services.executor.prepare(&context, forReadAt: location, isLast: false)
        (context.mayWait, context.inlineWork) = (false, max(context.inlineWork, leastShadowWork))
        let reply = services.beginReply(nil, tag: tag)
        services.executor.isForReceiptOnly = true
        services.read(row, request, on: machine, &context, for: nil)
        services.executor.isForReceiptOnly = false
        guard !context.report.isSuspended, !services.writer.isTooLong, context.report.wait == nil
        else {
            services.executor.dropContinuation()
            return services.cancelReply(reply)
        }
        if tag.isSet { local.receipts.add(replyIn: services.writer, for: tag, at: index) }
        services.endReply(reply)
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

/// About how many keys one expiry command removes at most, or entries that it lets enter their streams.
let expiryStepCount = 500
/// What each costs; see ``CommandReport/work``. Other than a request's key, none is in the processor's cache.
private let workOfExpiry = 1024
/// What it costs to find that a key's deadline has moved later.
private let workOfPostponed = 512
/// What a shadow read may cost even where other requests go to a worker thread sooner.
private var leastShadowWork: Int { 1 << 20 }
