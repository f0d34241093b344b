import Commands
import Primitives
import RESP
import ShardState

/// Running what a shard is asked for: one command, or those of a transaction as one.
extension LoopServices {
    // MARK: Hot path

    /// Runs a read, which may be a transaction that only reads; its reply goes to the connections' writer.
    ///
    /// - Parameters:
    ///   - row: Its row in the ``DispatchTable``.
    ///   - request: The request.
    ///   - machine: The shard's state.
    ///   - context: What the read may know.
    ///   - session: Who asked; `nil` when the connection is gone.
    package mutating func read(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, for session: SessionIndex?
    ) {
        beginCall(row)
        context.touchesKeys = session == nil ? !executor.isForReceiptOnly : touchesKeys(session)
        guard executor.table.isTransaction(row) else {
            return executor.read(row, request, on: machine, &context, into: &connections.writer)
        }
        runTransaction(request, on: machine, &context, for: session)
    }

    /// The same for a write of an entry.
    package mutating func write(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, for session: SessionIndex?
    ) {
        beginCall(row)
        context.touchesKeys = touchesKeys(session)
        guard executor.table.rows[row].isBudgeted else {
            return executor.write(row, request, on: machine, &context, into: &connections.writer)
        }
        writeWithinBudget(row, request, on: machine, &context, for: session)
    }

    /// Once the ``EntryBudget`` is spent, a write is treated as if memory had been full at its admission. That is decided before
    /// it starts, so a script or transaction is never cut off.
    @inline(never)
    private mutating func writeWithinBudget(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, for session: SessionIndex?
    ) {
        let (database, terms) = (context.database, context.scriptTerms)
        let grownBefore = executor.continuation.grownBefore.take() ?? context.grownByteCount
        var refusal: CommandError?
        if machine.budget.isSpent(for: database, in: context.index) {
            refusal = executor.memoryError(row, request)
            context.scriptTerms.isMemoryFull = true
        }
        if machine.grant?.terms.index.rawValue == context.index,
            executor.table.rows[row].mayRunScript,
            !adoptGrant(of: machine, for: request, grownBefore: grownBefore, &context)
        {
            refusal = executor.memoryError(row, request)
            context.scriptTerms.isMemoryFull = true
            if refusal != nil {
                (executor.continuation.transaction, context.madeBeforeTransaction) = (nil, nil)
            }
        }
        defer {
            context.scriptTerms = terms
            // A worker thread leaves that to the event loop.
            if executor.scriptFlush != nil, !countsWithoutSession { logScriptFlush(by: session) }
            if context.report.isSuspended {
                executor.continuation.grownBefore = grownBefore
            } else {
                machine.budget.charge(
                    context.grownByteCount - grownBefore, to: database, in: context.index)
            }
        }
        guard executor.table.isTransaction(row) else {
            if let refusal { return connections.writer.error(refusal.text) }
            return executor.write(row, request, on: machine, &context, into: &connections.writer)
        }
        runTransaction(
            request, on: machine, &context, for: session,
            comparesWatched: settings.fault != .watchedKeysComparedEarly, refusal: refusal)
        if executor.isForReceiptOnly { return }
        statistics.keyspaceHits += context.report.hits
        statistics.keyspaceMisses += context.report.misses
    }

    /// Applies the entry's ``ScriptGrant`` to a request, at whose start the entry had added `grownBefore` bytes.
    ///
    /// - Returns: Whether the request may use memory. A transaction that has run a command before the grant always may.
    @inline(never)
    private mutating func adoptGrant(
        of machine: StateMachine, for request: borrowing Request, grownBefore: Int,
        _ context: inout ExecutionContext
    ) -> Bool {
        guard let grant = machine.grant else { return true }
        context.scriptTerms = grant.terms.terms(replacing: context.scriptTerms)
        if exchange(&executor.continuation.isGranted, with: false),
            let position = executor.continuation.transaction?.progress.position,
            position != TransactionRequest.queued(in: request)?.lowerBound
        {
            return true
        }
        return max(0, grownBefore - grant.grownBefore) < grant.terms.freeByteCount
    }

    /// Whether a request of the session counts as a use of its keys. One without a session does.
    @inline(__always)
    package func touchesKeys(_ session: SessionIndex?) -> Bool {
        guard let session else { return true }
        return connections[session].touchesKeys
    }

    // MARK: Transactions

    /// Runs the commands of a transaction, unless a watched key has changed. An error of one is its reply, and the
    /// others run.
    private mutating func runTransaction(
        _ request: borrowing Request, on machine: StateMachine, _ context: inout ExecutionContext,
        for session: SessionIndex?, comparesWatched: Bool = true, refusal: CommandError? = nil
    ) {
        context.mayWait = false
        do throws(CommandError) {
            guard let queued = TransactionRequest.queued(in: request) else {
                throw .unreadableTransaction
            }
            if executor.continuation.transaction == nil {
                let peek =
                    settings.fault == .onceLookedUpEarly
                    ? TransactionRequest.checkWatched : TransactionRequest.peek
                if comparesWatched,
                    try machine.dryRun(peek, request, &context, &connections.writer)
                {
                    return
                }
                // A repeated `ONCE` has got its replies by now.
                if let refusal { throw refusal }
                try checkConditions(queued, of: request, on: machine, &context)
            }
            guard let once = try OnceCommand(of: request) else {
                return run(queued, of: request, on: machine, &context, for: session)
            }
            try run(once, queued, of: request, on: machine, &context, for: session)
        } catch {
            connections.writer.error(error.text)
        }
    }

    /// Runs the commands and keeps their replies. A replica without the client writes the same ones.
    private mutating func run(
        _ once: OnceCommand, _ queued: Range<Int>, of request: borrowing Request,
        on machine: StateMachine, _ context: inout ExecutionContext, for session: SessionIndex?
    ) throws(CommandError) {
        let (version, isDiscarding) = (connections.writer.version, connections.writer.isDiscarding)
        if isDiscarding {
            connections.writer.begin(version: once.version, countsErrors: false)
        }
        connections.writer.version = once.version
        let start = connections.writer.buffer.count
        (context.isReplyKept, executor.isForOnceOnly) = (true, isDiscarding)
        run(queued, of: request, on: machine, &context, for: session)
        (context.isReplyKept, executor.isForOnceOnly) = (false, false)
        // Only the client's replica counts lookups, and storing the replies is none.
        let lookups = isDiscarding ? (0, 0) : (context.report.hits, context.report.misses)
        defer { (context.report.hits, context.report.misses) = lookups }
        let keep: WriteBody = { keyspace, request, context, reply throws(CommandError) in
            once.keep(reply.buffer.span.extracting(start...), to: request, in: &keyspace, &context)
        }
        if !context.report.isSuspended {
            try machine.write(
                keep, request, isHeard: machine.hasWaiters, &context, &connections.writer)
        }
        connections.writer.version = version
        if isDiscarding {
            connections.writer.dropReply()
            connections.writer.begin(version: version, isDiscarding: true)
        }
    }

    /// - Throws: The error of the first condition that doesn't hold, such as `LOCK.GUARD`. It answers `EXEC`.
    private mutating func checkConditions(
        _ queued: Range<Int>, of request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        for position in queued
        where TransactionRequest.Queued(request[position]) == .condition {
            let word = request[position]
            var frame = RequestFrame()
            guard let row = executor.parseKept(word.extracting(1..<word.count), into: &frame),
                executor.table.rows[row].isCondition, let body = executor.table.bodies[row].read,
                executor.table.rows[row].acceptsCount(frame.count)
            else { throw .unreadableTransaction }
            var reply = ReplyWriter(isDiscarding: true)
            try machine.read(
                body, Request(bytes: word.extracting(1..<word.count), frame: frame), &context,
                &reply)
        }
    }

    private mutating func run(
        _ queued: Range<Int>, of request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, for session: SessionIndex?
    ) {
        // The seeds of an entry's requests are consecutive, as are positions: unmixed, neighbors would draw the same numbers.
        let seed =
            context.level >= ApplyLevel.transactionSeeds
            ? SplitMix64.mix(~context.seed) : context.seed
        var progress = TransactionProgress(seed: seed, position: queued.lowerBound)
        var frame = RequestFrame()
        let (replyStart, workBefore) = (connections.writer.buffer.count, executor.workInTurn)
        if executor.continuation.transaction == nil {
            connections.writer.array(queued.count)
            context.madeBeforeTransaction = context.madeByteCount
        } else {
            resume(&progress)
        }
        // A read that must wait for an entry is done again.
        while progress.position < queued.upperBound,
            !context.report.sawUncertainDeadline || context.isBound
        {
            let position = progress.position
            let work =
                progress.work &+ progress.spentByteCount &+ executor.workInTurn &- workBefore
                &+ position &* workOfQueued
            guard work <= context.inlineWork else {
                return suspend(progress, replyFrom: replyStart, &context)
            }
            let word = request[position]
            let start = connections.writer.beginElement()
            switch TransactionRequest.Queued(word) {
            case .reply?: connections.writer.raw(word.extracting(1..<word.count))
            case .denied?:
                connections.writer.raw(word.extracting(TransactionRequest.deniedHeaderByteCount...))
            case .once?: connections.writer.ok()
            case .command?, .condition?:
                context.begin(
                    in: context.database, slot: context.slot ?? SlotID(0),
                    seed: SplitMix64.mix(progress.seed &+ UInt64(position)))
                runQueued(
                    word.extracting(1..<word.count), frame: &frame, on: machine, &context,
                    spentByteCount: &progress.spentByteCount, writeWork: &progress.writeWork,
                    for: session)
                if context.report.isSuspended {
                    connections.writer.endElements(of: start)
                    return suspend(progress, replyFrom: replyStart, &context)
                }
                progress.hits &+= context.report.hits
                progress.misses &+= context.report.misses
                progress.work &+= context.report.work
            case nil: connections.writer.error(CommandError.unreadableTransaction.text)
            }
            connections.writer.endElements(of: start)
            progress.position &+= 1
        }
        context.madeBeforeTransaction = nil
        (context.report.hits, context.report.misses, context.report.work) = (
            progress.hits, progress.misses, progress.work
        )
    }

    @inline(never)
    private mutating func suspend(
        _ progress: TransactionProgress, replyFrom start: Int, _ context: inout ExecutionContext
    ) {
        executor.continuation.transaction = (
            progress, [UInt8](copying: connections.writer.buffer.span.extracting(start...))
        )
        (context.report.isSuspended, context.report.hits, context.report.misses) = (true, 0, 0)
    }

    @inline(never)
    private mutating func resume(_ progress: inout TransactionProgress) {
        guard let suspended = executor.continuation.transaction.take() else { return }
        progress = suspended.progress
        connections.writer.raw(suspended.reply)
    }

    /// Runs one command of a transaction, and counts it.
    ///
    /// Once its replies are as long as the longest reply, no more is read for it. Below ``ApplyLevel/longCommands`` the work of reads
    /// counts too, and writes on collections are limited by `writeWork`.
    private mutating func runQueued(
        _ bytes: Span<UInt8>, frame: inout RequestFrame, on machine: StateMachine,
        _ context: inout ExecutionContext, spentByteCount: inout Int, writeWork: inout Int,
        for session: SessionIndex?
    ) {
        guard let row = executor.parseKept(bytes, into: &frame), !executor.table.isTransaction(row),
            executor.table.rows[row].acceptsCount(frame.count)
        else { return connections.writer.error(CommandError.unreadableTransaction.text) }
        let request = Request(bytes: bytes, frame: frame)
        let isWrite = executor.table.rows[row].kind(onOneShard: true).isWrite
        let errorCount = connections.writer.errorCount
        let byteLimit = connections.writer.byteLimit
        let isSpent = spentByteCount >= settings.replyByteCount
        beginCall(row)
        if isWrite {
            if writeWork >= writeWorkLimit, context.level < ApplyLevel.longCommands,
                executor.table.rows[row].level >= ApplyLevel.collections
            {
                return connections.writer.error(
                    "ERR the transaction has worked on too many elements while all other clients wait. "
                        + "This command was not done")
            }
            if isSpent { connections.writer.byteLimit = connections.writer.buffer.count }
            executor.write(row, request, on: machine, &context, into: &connections.writer)
            connections.writer.byteLimit = byteLimit
            writeWork += max(0, context.report.commonWork - frame.count * workOfArgument)
            // Only reads count.
            (context.report.hits, context.report.misses) = (0, 0)
        } else if connections.writer.isDiscarding {
            // Nobody gets the reply.
            return
        } else if isSpent {
            return connections.writer.error(CommandError.replyTooLong(byteLimit).text)
        } else {
            executor.read(row, request, on: machine, &context, into: &connections.writer)
            if context.level < ApplyLevel.longCommands { spentByteCount += context.report.work }
            // It is counted with ``CommandExecutor/workInTurn`` already.
            context.report.work = 0
        }
        if context.report.isSuspended { return }
        spentByteCount += connections.writer.replyByteCount
        if connections.writer.isTooLong {
            connections.replaceTooLongReply(
                by: isWrite ? .replyTooLongOfWrite(byteLimit) : nil)
        }
        // Followers have no client.
        if session == nil, !countsWithoutSession { return }
        countCall(
            row, bytes, of: session, hasFailed: connections.writer.errorCount != errorCount,
            isFollowed: true)
    }
}

/// See ``CommandReport/commonWork``.
private let writeWorkLimit = 1 << 30
/// So much of it for each argument doesn't count: the size of a transaction limits that.
private let workOfArgument = 2048
/// The ``CommandReport/work`` of a small command in a transaction.
private var workOfQueued: Int { 512 }
