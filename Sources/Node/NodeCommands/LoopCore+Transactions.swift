import Commands
import Keyspace
import Primitives
import RESP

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
            let error = services.sizeError(request.bytes.count, row: row)
                ?? refusal(ofLargeTransaction: byteCount, index)
        {
            return services.refuse(requester, error)
        }
        if case .session(let command) = kind {
            if let error = refusal(toQueue: command, request, row: row, index) {
                return services.refuse(requester, error)
            }
            services.connections[index].transaction.queueForNode(request.bytes)
            return answerQueued(requester)
        }
        let database = services.connections[index].database
        // A message, or a script without keys, runs where the other commands do.
        let isMessage = services.executor.table.heard[row].message != nil
        let isKeyless =
            isMessage
            || services.executor.table.rows[row].script != nil
                && !services.executor.table.rows[row].keys.areNamed(in: request)
        let otherwise = isKeyless ? services.connections[index].transaction.location?.slot : nil
        let verdict =
            isMessage
            ? .one(database.slot ?? otherwise ?? SlotID(key: request[1]))
            : services.executor.table.rows[row].slot(
                of: request, in: database, else: otherwise, hint: hint)
        switch verdict {
        case .one(let slot):
            let location = KeyLocation(slot: slot, database: database)
            if let error = refusal(
                of: location, besides: services.connections[index].transaction.location)
            {
                return services.refuse(requester, error)
            }
            // The others have the same slot, and `EXEC` looks again.
            if services.connections[index].transaction.location == nil, !isKeyless,
                let disposition = redirectIfElsewhere(slot, for: requester, now: now)
            {
                return disposition
            }
            let command = services.executor.table.rows[row]
            if command.isOnce || services.connections[index].transaction.isOnce {
                // If it was done before, it gets its replies at `EXEC`, however little memory is left.
                if let error = refusalByOnce(of: request, row: row, index) {
                    return services.refuse(requester, error)
                }
            } else if command.needsMemory,
                request.bytes.count
                    >= replicas.memoryLeft(for: slot, now: now, by: services.cluster)
            {
                services.statistics.memoryRefusals += 1
                return services.refuse(requester, .outOfMemory)
            }
            if command.mayRunScript, let use = scriptUse(of: request, row, from: index, now: now),
                scriptCache.contains(use.key)
            {
                services.connections[index].transaction.note(use)
            }
            services.connections[index].transaction.queue(
                request.bytes,
                as: command.isOnce
                    ? .once(services.connections[index].version)
                    : command.isCondition ? .condition : .command,
                isWrite: kind.isWrite, mayGrow: command.mayGrow, at: location, isKeyless: isKeyless)
            return answerQueued(requester)
        case .crossSlot: return services.refuse(requester, crossSlot(for: index))
        case .none: return services.refuse(requester, services.wrongArgumentCount(of: row))
        }
    }

    private mutating func answerQueued(_ requester: Requester) -> Disposition {
        let reply = services.connections.beginReply(to: requester)
        services.connections.writer.queued()
        services.endReply(reply)
        // It is counted when it runs.
        return .accepted
    }

    /// Why a command that no shard does can't be queued; `nil` if the node can answer it at `EXEC`.
    private func refusal(
        toQueue command: SessionCommand, _ request: borrowing Request, row: Int,
        _ index: SessionIndex
    ) -> CommandError? {
        let isStandaloneClient = services.connections[index].isStandaloneClient
        let name = services.executor.table.commands[row].fullName
        switch command {
        case .ping, .echo, .time, .command, .help, .lolwut, .unwatch, .readonly, .readwrite,
            .asking, .wait, .waitaof, .module, .role:
            return nil
        case .cluster where isStandaloneClient || !isAboutKeysInSlot(request): return nil
        case .client where ownFacts.contains(name): return nil
        case .select:
            guard isStandaloneClient, let number = integer(request[1]),
                number != services.connections[index].database.number ?? 0
            else { return nil }
            return CommandError(
                "ERR SELECT of another database can't be queued: all keys of a transaction are in one"
            )
        case .flushall, .flushdb, .dbsize, .keys, .scan, .randomkey:
            return CommandError(
                "ERR '\(name)' can't be queued here: it concerns several shards, and a transaction one"
            )
        default:
            return CommandError(
                "ERR '\(name)' can't be queued: a transaction is for commands on keys")
        }
    }

    /// Why a command can't be queued: it is a `ONCE` that isn't right, or one whose reply `ONCE` can't keep.
    private func refusalByOnce(
        of request: borrowing Request, row: Int, _ index: SessionIndex
    ) -> CommandError? {
        if services.executor.table.rows[row].isOnce {
            guard services.connections[index].transaction.commandCount == 0 else {
                return .onceOutsideTransaction
            }
            do throws(CommandError) {
                _ = try OnceCommand.milliseconds(request)
                return nil
            } catch {
                return error
            }
        }
        let name = services.executor.table.commands[row].fullName
        guard services.executor.table.rows[row].differsByReplica else { return nil }
        return CommandError(
            "ERR '\(name)' can't be queued after ONCE: each server has a reply of its own, and one is kept"
        )
    }

    /// Why a key can't be used together with others; `nil` if it can.
    private func refusal(
        of location: KeyLocation, besides others: KeyLocation?
    ) -> CommandError? {
        guard let others, location != others else { return nil }
        guard location.database == others.database else {
            return CommandError(
                "ERR the watched keys are in another database: all keys of a transaction are in one"
            )
        }
        return .crossSlot
    }

    private func crossSlot(for index: SessionIndex) -> CommandError {
        services.connections[index].isStandaloneClient
            ? .crossSlotInShardedDatabase : .crossSlot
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
        if services.connections[index].transaction.hasSlices {
            do { try joinSlices(of: index, now: now) } catch {
                return services.refuse(requester, error)
            }
            guard services.connections[index].transaction.isMade else { return .wait(.turn) }
        }
        if services.connections[index].transaction.needsScripts,
            let slot = services.connections[index].transaction.destination?.slot,
            let disposition = deliver(
                services.connections[index].transaction.neededScripts, to: [slot], row: row,
                for: index, now: now)
        {
            return disposition
        }
        if !services.connections[index].transaction.isMade {
            let replies = answer(
                services.connections[index].transaction.nodeCommands, of: index, now: now)
            services.connections[index].transaction.makeRequest(replies: replies)
            if let error = review(transactionOf: index, now: now) {
                scriptCache.note(.refused, of: index)
                return services.refuse(requester, error)
            }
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
            // The queued commands count their errors themselves.
            services.countCall(
                row, request.bytes, of: index, hasFailed: false, isFollowed: true)
            row = -1
        }
        services.connections[index].transaction.end()
        return disposition
    }

    /// Makes the request of a large transaction, as far as this turn allows.
    @inline(never)
    private mutating func joinSlices(of index: SessionIndex, now: Moment) throws(CommandError) {
        while let slice = services.connections[index].transaction.nextSlice() {
            var words = slice.words(replies: answer(slice.nodeCommands, of: index, now: now))
            if let rights = services.connections[index].rights {
                var head: [UInt8] = []
                var frame = RequestFrame()
                head.append(
                    .write, slot: SlotID(0), watchedCount: 0, queuedCount: slice.commandCount)
                let part = head + words
                _ = services.executor.parseKept(part.span, into: &frame)
                words = try reviewed(
                    Request(bytes: part.span, frame: frame), by: rights, index, now: now)
                words.removeFirst(head.count)
            }
            let limit = services.transactionByteLimit
            guard services.connections[index].transaction.join(words) <= limit else {
                throw .writeTooLarge(limit)
            }
            services.executor.workInTurn += words.count
            if services.isTurnSpent { return }
        }
    }

    /// Why a transaction can't grow to that size, which is above `limits.max-write-size`.
    @inline(never)
    private mutating func refusal(ofLargeTransaction byteCount: Int, _ index: SessionIndex)
        -> CommandError?
    {
        let limit = services.transactionByteLimit
        guard
            byteCount > limit
                || services.connections[index].transaction.commandCount >= largeCommandLimit
        else { return nil }
        let error =
            byteCount > limit
            ? .writeTooLarge(limit)
            : CommandError("ERR a transaction of this size may have \(largeCommandLimit) commands")
        // Some libraries ignore EXECABORT.
        services.outbox.log(
            .warning,
            "refused a transaction from \(services.connections.address(of: index)): \(error.text)")
        return error
    }

    /// Has the request that was made go by the client's rights.
    ///
    /// - Returns: Why nothing of it may be done.
    private mutating func review(transactionOf index: SessionIndex, now: Moment) -> CommandError? {
        guard let rights = services.connections[index].rights else { return nil }
        let made = services.connections[index].transaction.takeRequest()
        var frame = RequestFrame()
        guard services.executor.parseKept(made.span, into: &frame) != nil else {
            preconditionFailure("a transaction that was made can't be read")
        }
        do throws(CommandError) {
            let request = try reviewed(
                Request(bytes: made.span, frame: frame), by: rights, index, now: now)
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
                if let rights = services.connections[index].rights,
                    let denial = deny(request, row: row, by: rights, index, now: now)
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
            at: KeyLocation(
                slot: slot, database: services.connections[requester.session].database),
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
            case .one(let slot) = services.executor.table.rows[row].slot(
                of: request, in: database, else: nil, hint: nil)
        else { return services.refuse(requester, crossSlot(for: index)) }
        let location = KeyLocation(slot: slot, database: database)
        if let error = refusal(of: location, besides: transaction.location) {
            return services.refuse(requester, error)
        }
        if let disposition = redirectIfElsewhere(slot, for: requester, now: now) {
            return disposition
        }
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        let keys = (1..<request.count).map { request.copy($0) }
        var slotWord: [UInt8] = []
        slotWord.append(littleEndian: slot.rawValue)
        let lookUp = Subrequest(
            location: location,
            words: [Array(TransactionRequest.Name.watch.rawValue.utf8), slotWord] + keys)
        return split([lookUp], .watch(keys, at: location), row: row, for: index, now: now)
    }

    /// Takes note of the keys that a `WATCH` has looked up, unless that has failed.
    mutating func finishWatch(_ split: borrowing Split, _ replies: borrowing SubrequestReplies) {
        guard case .watch(let keys, let location) = split.rule,
            replies.error(isWrite: false) == nil,
            let index = services.connections.session(split.ticket.session)
        else { return }
        services.connections[index].transaction.watch(keys, at: location, replies.string.span)
    }
}

/// More than a ``TransactionRequest`` has beside a queued command or key, its own beginning included.
private let wordByteCount = 64
/// The leader inspects all commands of a transaction in one turn.
private let largeCommandLimit = 2_000_000

/// Subcommands of `CLIENT` that only tell something of the connection itself.
private let ownFacts = [
    "client|getname", "client|getredir", "client|id", "client|info", "client|trackinginfo",
]
