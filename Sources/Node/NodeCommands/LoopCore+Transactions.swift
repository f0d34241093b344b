import Topology
import Commands
import Primitives
import RESP
import ScatterGather
import Sessions
import ShardState

/// `MULTI`, `EXEC` and what belongs to them. The client's node keeps what is queued; `EXEC` sends it to the keys' shard
/// as one request (``TransactionRequest``).
extension LoopCore {
    /// Does a request of a connection that has said `MULTI`.
    ///
    /// - Parameters:
    ///   - request: The request.
    ///   - row: Its command's; -1 afterwards if the command is counted already.
    ///   - kind: How the command runs.
    ///   - hint: The slot of the first argument, where it is known.
    ///   - requester: Who asked.
    ///   - now: The time.
    /// - Returns: `nil` for a command that isn't queued and is done as ever, such as `DISCARD`.
    mutating func queue(
        _ request: borrowing Request, row: inout Int, _ kind: DispatchTable.Kind,
        slot hint: SlotID?, for requester: Requester, now: Moment
    ) -> Disposition? {
        let index = requester.session
        if case .session(let command) = kind {
            switch command {
            case .discard, .multi, .quit, .reset, .watch: return nil
            case .exec where services.connections[index].transaction.hasServerCommands:
                return execInSteps(request, row: &row, for: requester, now: now)
            case .exec: return exec(request, row: &row, for: requester, now: now)
            default: break
            }
        }
        guard !services.connections[index].transaction.hasFailed else {
            return answerQueued(requester)
        }
        let byteCount =
            services.connections[index].transaction.byteCount + request.bytes.count
            + wordByteCount
        if byteCount > services.settings.limits.writeByteCount,
            let error = services.sizeError(request, row: row, isQueued: true)
                ?? services.refusal(ofLargeTransaction: byteCount, index)
        {
            return services.refuse(requester, error)
        }
        if case .session(let command) = kind {
            do { try queue(command, request, row: row, index) } catch {
                return services.refuse(requester, error)
            }
            return answerQueued(requester)
        }
        var database = services.connections[index].database
        if services.connections[index].transaction.hasServerCommands {
            if let error = services.connections[index].transaction.serverCommands?.refusal(
                isCondition: services.executor.table.rows[row].isCondition,
                runsScript: services.executor.table.rows[row].mayRunScript)
            {
                return services.refuse(requester, error)
            }
            database = queuingDatabase(of: index)
        }
        // A message, or a script without keys, runs where the other commands do.
        let isMessage = services.executor.table.heard[row].message != nil
        let isKeyless =
            isMessage
            || services.executor.table.rows[row].script != nil
                && !services.executor.table.rows[row].keys.areNamed(in: request)
        let otherwise = isKeyless ? services.connections[index].transaction.location?.slot : nil
        let verdict =
            isMessage
            ? .one(otherwise ?? database.slot ?? SlotID(key: request[1]))
            : services.slot(
                of: request, row: row, in: database, else: otherwise, hint: hint)
        switch verdict {
        case .one(let slot):
            return queue(
                request, row, kind, at: KeyLocation(slot: slot, database: database),
                isKeyless: isKeyless, isMessage: isMessage, for: requester, now: now)
        case .crossSlot: return services.refuse(requester, services.crossSlot(for: index))
        case .none: return services.refuse(requester, services.wrongArgumentCount(of: row))
        }
    }

    /// Queues a command that runs on a shard.
    @inline(always)
    private mutating func queue(
        _ request: borrowing Request, _ row: Int, _ kind: DispatchTable.Kind,
        at location: KeyLocation, isKeyless: Bool, isMessage: Bool, for requester: Requester,
        now: Moment
    ) -> Disposition {
        let index = requester.session
        if let error = services.refusal(of: location, for: index) {
            return services.refuse(requester, error)
        }
        // The others have the same slot, and `EXEC` looks again.
        if services.connections[index].transaction.location == nil, !isKeyless,
            let disposition = redirectIfElsewhere(location.slot, for: requester, now: now)
        {
            return disposition
        }
        let command = services.executor.table.rows[row]
        if command.isOnce || services.connections[index].transaction.isOnce {
            // If it was done before, it gets its replies at `EXEC`, however little memory is left.
            if let error = services.refusalByOnce(of: request, row: row, index) {
                return services.refuse(requester, error)
            }
        } else if command.needsMemory,
            request.bytes.count
                >= replicas.memoryLeft(for: location.slot, now: now, by: services.cluster),
            // Only the whole transaction shows its claim to a reserve.
            !replicas.mayHaveReserve, !mayUseReserve(request, row, of: index, now: now.boot)
        {
            services.statistics.memoryRefusals += 1
            return services.refuse(requester, .outOfMemory)
        }
        var passesWritePause = false
        if command.splitting != nil, services.cluster.spreads(location.database), request.count > 2
        {
            noteSlots(of: request, row, index)
        }
        if command.isScriptOrFlush {
            if command.mayRunScript { services.connections[index].transaction.hasScript = true }
            passesWritePause = pause(holdingWrite: request, row: row, now: now) == .all
            if !command.mayRunScript, services.connections[index].transaction.flush == nil {
                services.connections[index].transaction.flush = .flushdb
            } else if let use = scriptUse(of: request, row, from: index, now: now),
                scriptCache.contains(use.key)
            {
                services.connections[index].transaction.note(use)
            }
        }
        if command.mayRunScript, needsSeed(index, in: location.database) {
            let seeded = scriptSeeds.take(request, of: index).bytes
            services.connections[index].transaction.queue(
                seeded.span, isWrite: kind.isWrite, mayGrow: command.mayGrow, at: location,
                isKeyless: isKeyless, passesWritePause: passesWritePause)
            return answerQueued(requester)
        }
        if command.indexUse != nil,
            let adapted = IndexRequests.adapted(request, row, of: index, services)
        {
            services.connections[index].transaction.queue(
                adapted.span, isWrite: kind.isWrite, mayGrow: command.mayGrow, at: location)
            return answerQueued(requester)
        }
        services.connections[index].transaction.queue(
            request.bytes,
            as: command.isOnce
                ? .once(services.connections[index].version)
                : command.isCondition ? .condition : .command,
            isWrite: kind.isWrite, mayGrow: command.mayGrow || isMessage, at: location,
            isKeyless: isKeyless, passesWritePause: passesWritePause)
        return answerQueued(requester)
    }

    /// A command's location doesn't tell whether all its keys are on the home shard, or in several slots.
    @inline(never)
    private mutating func noteSlots(
        of request: borrowing Request, _ row: Int, _ index: SessionIndex
    ) {
        let rules = services.cluster.spreadRules
        if services.executor.table.rows[row].slot(of: request, by: rules, else: nil) == .crossSlot {
            services.connections[index].transaction.spansSlots = true
        }
    }

    private mutating func answerQueued(_ requester: Requester) -> Disposition {
        let reply = services.connections.beginReply(to: requester)
        services.connections.writer.queued()
        services.endReply(reply)
        // It is counted when it runs.
        return .accepted
    }

    @inline(never)
    func queuingDatabase(of index: SessionIndex) -> DatabaseID {
        services.connections[index].transaction.serverCommands?.database
            ?? services.connections[index].database
    }

    /// Queues a command that no shard executes.
    @inline(never)
    private mutating func queue(
        _ command: SessionCommand, _ request: borrowing Request, row: Int, _ index: SessionIndex
    ) throws(CommandError) {
        let error = refusal(toQueue: command, request, row: row, index)
        // These may depend on the server commands before them.
        let isOrdered =
            (command == .client || command == .select)
            && services.connections[index].transaction.hasServerCommands
        guard error != nil || isOrdered else {
            return services.connections[index].transaction.queueForNode(request.bytes)
        }
        let queued = services.executor.table.commands[row]
        let hasDatabases =
            services.connections[index].isStandaloneClient
            && !services.cluster.plainDatabaseZero.isSharded
        if let error, !ServerCommands.include(queued),
            !hasDatabases
                || command != .select && (command != .flushall || services.cluster.hasSpreadKeys)
        {
            throw error
        }
        // A repeated `ONCE` would run it again, and an invalidation could overtake a captured reply.
        guard !services.connections[index].transaction.isOnce, !subscribers.isTracked(index) else {
            throw CommandError(
                "ERR '\(queued.fullName)' can't be queued after ONCE or with CLIENT TRACKING")
        }
        if queued.traits.contains(.deletesUsers),
            let own = services.connections[index].client?.login.user
        {
            for position in 2..<request.count where request.copy(position) == own.bytes {
                throw CommandError(
                    "ERR deleting the connection's own user can't be queued: EXEC would get no reply"
                )
            }
        }
        let (bytes, database) = ([UInt8](copying: request.bytes), queuingDatabase(of: index))
        if command == .flushall, let slot = database.slot {
            let location = KeyLocation(slot: slot, database: database)
            try DatabaseCommands.checkFlushMode(request)
            if let error = services.refusal(of: location, for: index) { throw error }
            services.connections[index].transaction.flush = .flushall
            var own: [UInt8] = []
            own.append(request: [Array("FLUSHDB".utf8)])
            services.connections[index].transaction.queue(
                .flushAll(bytes, except: database), of: queued, byteCount: bytes.count)
            return services.connections[index].transaction.queue(
                own.span, isWrite: true, mayGrow: false, at: location)
        }
        services.connections[index].transaction.queue(
            .command(bytes), of: queued, byteCount: bytes.count)
        if command == .select, hasDatabases, let number = request.integer(1),
            0..<Int64(DatabaseID.wholeCount) ~= number
        {
            services.connections[index].transaction.serverCommands?.database = .whole(Int(number))
        }
    }

    /// Why a command can't be in the atomic part; `nil` if the event loop answers it at once and without a side effect.
    private func refusal(
        toQueue command: SessionCommand, _ request: borrowing Request, row: Int,
        _ index: SessionIndex
    ) -> CommandError? {
        let isStandaloneClient = services.connections[index].isStandaloneClient
        let name = services.executor.table.commands[row].fullName
        let traits = services.executor.table.commands[row].traits
        switch command {
        case .ping, .echo, .time, .command, .help, .lolwut, .unwatch, .readonly, .readwrite,
            .asking, .wait, .waitaof, .module, .role:
            return nil
        case .cluster where isStandaloneClient || !ClusterCommand.isAboutKeysInSlot(request):
            return nil
        case .client where traits.contains(.describesConnection): return nil
        case .select:
            guard isStandaloneClient, let number = request.integer(1),
                number != services.connections[index].database.number ?? 0
            else { return nil }
            return CommandError(
                "ERR SELECT of another database can't be queued while database 0 is sharded"
            )
        case .save, .shutdown: return CommandError("ERR Command not allowed inside a transaction")
        case .flushall, .flushdb, .dbsize, .keys, .scan, .randomkey:
            if isStandaloneClient,
                case let rules = services.cluster.spreadRules.prefixes(overlapping: Span()),
                !rules.isEmpty
            {
                return .unservable("'\(name)' can't be queued while keys are spread", rules: rules)
            }
            return CommandError(
                "ERR '\(name)' can't be queued here: it concerns several shards, and a transaction one"
            )
        default:
            return CommandError(
                "ERR '\(name)' can't be queued: send it before MULTI or after EXEC")
        }
    }

    // MARK: MULTI, DISCARD, UNWATCH

    /// Runs a command that only changes what the connection has queued or watches.
    mutating func changeTransaction(
        _ command: SessionCommand, _ index: SessionIndex
    ) throws(CommandError) {
        let isOpen = services.connections[index].transaction.isOpen
        switch command {
        case .multi:
            guard !isOpen else { throw CommandError("ERR MULTI calls can not be nested") }
            services.connections[index].transaction.open()
        case .discard:
            guard isOpen else { throw CommandError("ERR DISCARD without MULTI") }
            services.connections[index].transaction.end()
        case .exec: throw CommandError("ERR EXEC without MULTI")
        default:
            // One that was queued has nothing left to do: `EXEC` forgets the keys before.
            if !isOpen { services.connections[index].transaction.unwatch() }
        }
        services.connections.writer.ok()
    }

    /// A request after `MULTI` was refused: it can't be queued, or it is an `EXEC` that ends the transaction.
    mutating func transactionRefused(_ row: Int, of index: SessionIndex) {
        if row >= 0, case .session(.exec) = services.executor.table.rows[row].kind {
            services.connections[index].transaction.end()
        } else {
            services.connections[index].transaction.fail()
        }
    }

    // MARK: EXEC

    private mutating func exec(
        _ request: borrowing Request, row: inout Int, for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        if services.connections[index].transaction.hasFailed {
            services.connections[index].transaction.end()
            _ = services.refuse(
                requester,
                CommandError("EXECABORT Transaction discarded because of previous errors."))
            return .executed
        }
        guard services.connections[index].transaction.concernsShard else {
            let replies = answer(
                services.connections[index].transaction.nodeCommands, of: index, now: now)
            services.connections[index].transaction.end()
            let reply = services.connections.beginReply(to: requester)
            services.connections.writer.array(replies.count)
            for bytes in replies { services.connections.writer.raw(bytes) }
            services.endReply(reply)
            return .executed
        }
        if services.connections[index].isPublishing { return .wait(.replies) }
        if services.connections[index].transaction.hasSlices {
            do { try joinSlices(of: index, now: now) } catch {
                return services.refuse(requester, error)
            }
            guard services.connections[index].transaction.isMade else { return .wait(.turn) }
        }
        if services.connections[index].transaction.needsScripts,
            let location = services.connections[index].transaction.destination,
            let disposition = deliver(
                services.connections[index].transaction.neededScripts,
                to: [location.slot], row: row, for: requester, now: now)
        {
            return disposition
        }
        if !services.connections[index].transaction.isMade {
            let replies =
                services.connections[index].transaction.nodeCommands.isEmpty
                ? []
                : answer(
                    services.connections[index].transaction.nodeCommands, of: index, now: now)
            services.connections[index].transaction.makeRequest(replies: replies)
            if let error = review(transactionOf: index, now: now) {
                scriptCache.note(.refused, of: index)
                return services.refuse(requester, error)
            }
        }
        if services.connections[index].transaction.spansSlots,
            let disposition = execAcrossShards(row: row, of: index, now: now)
        {
            return disposition
        }
        let made = services.connections[index].transaction.takeRequest()
        var frame = RequestFrame()
        guard let location = services.connections[index].transaction.destination,
            case .complete? = try? RequestParser(limits: .unlimited).parse(made.span, into: &frame)
        else { preconditionFailure("a transaction that was made can't be read") }
        let found = services.executor.table.row(
            of: services.connections[index].transaction.requestName)
        // Whoever keeps a long one shares its bytes.
        if made.count > services.settings.partByteCount { services.longInput = made }
        let disposition = send(
            Request(bytes: made.span, frame: frame), found,
            isWrite: services.connections[index].transaction.isWrite, at: location,
            for: requester, now: now)
        if made.count > services.settings.partByteCount { services.longInput = [] }
        services.connections[index].transaction.putBack(made)
        scriptCache.note(disposition, of: index)
        switch disposition {
        case .wait: return disposition
        case .refused: break
        case .executed, .executedThenWait, .accepted, .acceptedThenWait, .close:
            if let flush = services.connections[index].transaction.flush {
                services.logFlush(flush, in: location.database, by: index, now: now)
            }
            // The queued commands count their errors themselves.
            services.countCall(
                row, request.bytes, of: index, hasFailed: false, isFollowed: true)
            row = -1
        }
        services.connections[index].transaction.end()
        return disposition
    }

    /// `EXEC` with ``ServerCommands``. It remains the connection's next request, and is retried after each step that waits.
    @inline(never)
    private mutating func execInSteps(
        _ request: borrowing Request, row: inout Int, for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        guard services.connections[index].hasNoPendingReplies,
            var steps = services.connections[index].transaction.serverCommands.take()
        else { return .wait(.replies) }
        steps.isExecuting = true
        var wait: WaitReason?
        while wait == nil {
            if steps.awaitsReply {
                steps.noteReply(
                    Swift.exchange(&services.connections[index].muting.capturedReply, with: []))
            }
            guard let step = steps.nextStep else { break }
            services.connections[index].muting.beginCapture(
                next: services.connections[index].replies.next)
            let disposition = run(
                step, of: request, row: row,
                isFull: steps.replyByteCount > services.settings.replyByteCount, index, now: now)
            services.connections[index].muting.endCapture(
                next: services.connections[index].replies.next)
            guard services.connections[index].takesRequests else { return .close }
            if case .wait(let reason) = disposition {
                wait = reason
            } else {
                steps.noteStarted()
                wait =
                    !services.connections[index].hasNoPendingReplies
                    ? .replies : services.isTurnSpent ? .turn : nil
            }
        }
        if let wait {
            services.connections[index].transaction.open()
            services.connections[index].transaction.serverCommands = steps
            return .wait(wait)
        }
        services.connections[index].transaction.end()
        let reply = services.connections.beginReply(to: requester)
        services.connections.writer.raw(steps.reply)
        services.endReply(reply)
        row = -1
        return .executed
    }

    /// Starts one step of `EXEC`, and counts it. `isFull`: the replies so far exceed the limit of one reply.
    private mutating func run(
        _ step: ServerCommands.Step, of exec: borrowing Request, row execRow: Int, isFull: Bool,
        _ index: SessionIndex, now: Moment
    ) -> Disposition {
        let requester = Requester(index)
        switch step {
        case .atomicPart:
            var row = execRow
            let disposition = self.exec(exec, row: &row, for: requester, now: now)
            if case .executed = disposition, row >= 0 {
                services.countCall(row, exec.bytes, of: index, hasFailed: false, isFollowed: true)
            }
            return disposition
        case .command(let bytes), .flushAll(let bytes, _):
            if isFull {
                return services.refuse(requester, .replyTooLong(services.settings.replyByteCount))
            }
            var frame = RequestFrame()
            guard let row = services.executor.parseKept(bytes.span, into: &frame),
                case .session(let command) = services.executor.table.rows[row].kind
            else { preconditionFailure("a command that was queued can't be read") }
            let request = Request(bytes: bytes.span, frame: frame)
            if let permissions = services.connections[index].permissions,
                let denial = Permissions.deny(
                    request, row: row, by: permissions, index, now: now, subscribers, &services)
            {
                return services.refuse(requester, denial.lateError(for: request))
            }
            if case .flushAll(_, let database) = step {
                return scatter(.flushAll(except: database), row: row, for: index, now: now)
            }
            let errorCount = services.connections.writer.errorCount
            services.executor.beginCall(row)
            services.executor.workInTurn += workOfServerCommand
            let disposition = run(command, request, row: row, for: requester, now: now)
            switch disposition {
            case .wait, .accepted, .acceptedThenWait: break
            case .executed, .executedThenWait, .refused, .close:
                services.countCall(
                    row, request.bytes, of: index,
                    hasFailed: services.connections.writer.errorCount != errorCount,
                    isFollowed: true)
            }
            return disposition
        }
    }

    /// Makes the request of a large transaction, as far as this turn allows.
    @inline(never)
    private mutating func joinSlices(of index: SessionIndex, now: Moment) throws(CommandError) {
        while let slice = services.connections[index].transaction.nextSlice() {
            var words = slice.words(replies: answer(slice.nodeCommands, of: index, now: now))
            if let permissions = services.connections[index].permissions {
                var head: [UInt8] = []
                var frame = RequestFrame()
                head.append(
                    .write, slot: SlotID(0), watchedCount: 0, queuedCount: slice.commandCount)
                let part = head + words
                _ = services.executor.parseKept(part.span, into: &frame)
                words = try Permissions.reviewed(
                    Request(bytes: part.span, frame: frame), by: permissions, index, now: now,
                    subscribers, &services)
                words.removeFirst(head.count)
            }
            let limit = services.largeWriteByteLimit
            guard services.connections[index].transaction.join(words) <= limit else {
                throw .writeTooLarge(limit)
            }
            services.executor.workInTurn += words.count
            if services.isTurnSpent { return }
        }
    }

    /// Has the request that was made go by the client's permissions.
    ///
    /// - Returns: Why nothing of it may be done.
    private mutating func review(transactionOf index: SessionIndex, now: Moment) -> CommandError? {
        guard let permissions = services.connections[index].permissions else { return nil }
        let made = services.connections[index].transaction.takeRequest()
        var frame = RequestFrame()
        guard services.executor.parseKept(made.span, into: &frame) != nil else {
            preconditionFailure("a transaction that was made can't be read")
        }
        do throws(CommandError) {
            let request = try Permissions.reviewed(
                Request(bytes: made.span, frame: frame), by: permissions, index, now: now,
                subscribers,
                &services)
            services.connections[index].transaction.putBack(request)
            return nil
        } catch {
            return error
        }
    }

    /// The replies to the queued commands that no shard does.
    private mutating func answer(
        _ commands: [(offset: Int, request: [UInt8])], of index: SessionIndex, now: Moment
    ) -> [[UInt8]] {
        commands.map { _, bytes in
            var frame = RequestFrame()
            guard let row = services.executor.parseKept(bytes.span, into: &frame),
                case .session(let command) = services.executor.table.rows[row].kind
            else { preconditionFailure("a command that was queued can't be read") }
            services.connections.writer.begin(version: services.connections[index].version)
            do throws(CommandError) {
                let request = Request(bytes: bytes.span, frame: frame)
                if let permissions = services.connections[index].permissions,
                    let denial = Permissions.deny(
                        request, row: row, by: permissions, index, now: now, subscribers, &services)
                {
                    throw denial.lateError(for: request)
                }
                try answer(command, request, index, now: now)
            } catch {
                services.connections.writer.error(error.text)
            }
            return services.connections.takeWritten()
        }
    }

    /// Does a ``TransactionRequest`` that comes from the client's node or loop.
    mutating func routeTransaction(
        _ request: borrowing Request, _ row: Int, for requester: Requester, now: Moment
    ) -> Disposition {
        guard let slot = TransactionRequest.slot(of: request) else {
            return services.refuse(requester, .unreadableTransaction)
        }
        return send(
            request, row, isWrite: services.executor.table.rows[row].kind.isWrite,
            // A detour changes the slot of the channel, and not that in the request.
            at: KeyLocation(
                slot: services.connections[requester.session].shardSlot ?? slot,
                database: services.connections[requester.session].database),
            for: requester, now: now)
    }

    // MARK: WATCH

    /// Looks the keys up where their shard is led. What the connection asks for next follows the reply.
    mutating func watch(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition {
        let requester = Requester(index)
        let transaction = services.connections[index].transaction
        guard !transaction.isOpen else {
            return services.refuse(
                requester, CommandError("ERR WATCH inside MULTI is not allowed"))
        }
        let byteCount = transaction.byteCount + request.bytes.count + request.count * wordByteCount
        guard byteCount <= services.settings.limits.writeByteCount else {
            return services.refuse(
                requester, .writeTooLarge(services.settings.limits.writeByteCount))
        }
        let database = services.connections[index].database
        guard
            case .one(let slot) = services.slot(
                of: request, row: row, in: database, else: nil, hint: nil)
        else { return services.refuse(requester, services.crossSlot(for: index)) }
        let location = KeyLocation(slot: slot, database: database)
        if let error = services.refusal(of: location, for: index) {
            return services.refuse(requester, error)
        }
        if let disposition = redirectIfElsewhere(slot, for: requester, now: now) {
            return disposition
        }
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        var keys = SortedMap<SlotID, [[UInt8]]>()
        for position in 1..<request.count {
            let own =
                services.cluster.spreads(database)
                ? services.cluster.spreadRules.slot(of: request[position]) : slot
            keys[own, default: []].append(request.copy(position))
        }
        return scatter(.watch(keys, in: database), row: row, for: index, now: now)
    }
}

/// More than a ``TransactionRequest`` has beside a queued command or key, its own beginning included.
private let wordByteCount = 64
private let workOfServerCommand = 1 << 14
