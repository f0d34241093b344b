import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Running what a shard is asked for: one command, or those of a transaction as one.
extension ExecutionServices where Self: ~Copyable {
    // MARK: Hot path

    /// Runs a read, which may be a transaction that only reads; its reply goes to ``writer``.
    /// `session` is `nil` if the client is not here.
    mutating func read(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, for session: SessionIndex?
    ) {
        executor.beginCall(row)
        context.touchesKeys = session == nil ? !executor.isForReceiptOnly : touchesKeys(session)
        guard executor.table.isTransaction(row) else {
            return execute { $0.read(row, request, on: machine, &context, into: &$1) }
        }
        runTransaction(request, on: machine, &context, for: session)
    }

    /// The same for a write of an entry.
    mutating func write(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, for session: SessionIndex?
    ) {
        executor.beginCall(row)
        context.touchesKeys = touchesKeys(session)
        guard executor.table.rows[row].isBudgeted else {
            return execute { $0.write(row, request, on: machine, &context, into: &$1) }
        }
        writeWithinBudget(row, request, on: machine, &context, for: session)
    }

    /// Once the ``EntryBudget`` is spent, a write is treated as if memory had been full at its admission. That is decided before
    /// it starts, so a script or transaction is never cut off.
    @inline(never)
    private mutating func writeWithinBudget(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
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
            if refusal == nil, executor.table.isTransaction(row) {
                refusal = executor.refusal(ofDeclaredScriptIn: request, on: machine)
            }
            context.scriptTerms.isMemoryFull = true
            if refusal != nil {
                (executor.continuation.transaction, context.madeBeforeTransaction) = (nil, nil)
            }
        }
        defer {
            context.scriptTerms = terms
            // A worker thread leaves that to the event loop.
            if executor.scriptFlush != nil, !worksForClient {
                onLoop { $0.logScriptFlush(by: session) }
                executor.scriptFlush = nil
            }
            if context.report.isSuspended {
                executor.continuation.grownBefore = grownBefore
            } else {
                machine.budget.charge(
                    context.grownByteCount - grownBefore, to: database, in: context.index)
            }
        }
        guard executor.table.isTransaction(row) else {
            if let refusal { return writer.error(refusal.text) }
            return execute { $0.write(row, request, on: machine, &context, into: &$1) }
        }
        if context.scriptTerms.memory == .full, refusal == nil,
            executor.continuation.transaction == nil
        {
            refusal = executor.refusal(ofDeclaredScriptIn: request, on: machine)
        }
        runTransaction(
            request, on: machine, &context, for: session,
            isWrite: true, comparesWatched: settings.fault != .watchedKeysComparedEarly,
            refusal: refusal)
        if executor.isForReceiptOnly { return }
        onLoop { $0.statistics.keyspaceHits += context.report.hits }
        onLoop { $0.statistics.keyspaceMisses += context.report.misses }
    }

    /// Applies the entry's ``ScriptGrant`` to a request, at whose start the entry had added `grownBefore` bytes.
    ///
    /// - Returns: Whether the request may use memory. A transaction that has run a command before the grant always may.
    @inline(never)
    private mutating func adoptGrant(
        of machine: ReplicatedState, for request: borrowing Request, grownBefore: Int,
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

    /// Runs a write of an entry; `row` is its command's, or -1.
    ///
    /// - Returns: The command's row; `nil` when the request is none that this release knows.
    @inline(__always)
    mutating func writeLogged(
        _ request: borrowing Request, row: Int, on machine: ReplicatedState,
        _ context: inout ExecutionContext,
        for session: SessionIndex?
    ) -> Int? {
        var found = row
        if row < 0 { execute { executor, _ in found = executor.table.find(request) ?? -1 } }
        guard found >= 0, executor.table.rows[found].acceptsCount(request.count) else {
            writer.error(unreadableRequestText)
            return nil
        }
        write(found, request, on: machine, &context, for: session)
        if writer.isTooLong { replaceTooLongReply(isWrite: true) }
        return found
    }

    @inline(never)
    mutating func beginReply(_ ticket: ReplyTicket?, tag: RequestTag) -> OpenReply {
        beginReplyInPlace(ticket, tag: tag)
    }

    /// Replaces a reply that is too long by an error, which for a write says that it took effect.
    @inline(never)
    mutating func replaceTooLongReply(isWrite: Bool) {
        onLoop { $0.connections.replyByteCountInTurn += $0.writer.replyByteCount }
        let error = isWrite ? CommandError.replyTooLongOfWrite : CommandError.replyTooLong
        writer.replaceTooLong(by: error(writer.byteLimit).text)
    }

    /// Keeps a request that has just reported ``CommandReport/isSuspended``.
    @inline(never)
    mutating func suspend(
        _ row: Int, _ bytes: Span<UInt8>, isRead: Bool, _ context: ExecutionContext,
        for ticket: ReplyTicket?, tag: RequestTag = .none
    ) {
        let input = longInput
        suspended = SuspendedRequest(
            row, input.span.isIdentical(to: bytes) ? input : [UInt8](copying: bytes),
            isRead: isRead, context, for: ticket, tag: tag, executor, writer)
        executor.dropContinuation()
    }

    // MARK: Transactions

    /// Runs the commands of a transaction, unless a watched key has changed. An error of one is its reply, and the
    /// others run.
    private mutating func runTransaction(
        _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext,
        for session: SessionIndex?, isWrite: Bool = false, comparesWatched: Bool = true,
        refusal: CommandError? = nil
    ) {
        context.mayWait = false
        let hasRules = machine.checksOwnership && context.database == .whole(0)
        defer { if hasRules { executor.endTransactionUndo(on: machine, &context) } }
        do throws(CommandError) {
            guard let queued = TransactionRequest.queued(in: request) else {
                throw .unreadableTransaction
            }
            if executor.continuation.transaction == nil {
                var needsUndo = false
                var decision: TransactionDecision?
                if hasRules {
                    // It would go to a worker thread anyway, and the check of its keys is long too.
                    guard request.count &* workOfQueued <= context.inlineWork else {
                        return context.report.isSuspended = true
                    }
                    let hasScript = try executor.checkOwnership(
                        executor.table.row(of: .write), request, on: machine, &context)
                    if hasScript { executor.prepareReruns(of: request, on: machine, &context) }
                    needsUndo = isWrite && hasScript && machine.mayLackKeys
                    if try SpreadWatch.peek(request, on: machine, &context, &writer) { return }
                    decision = TransactionDecision(in: request)
                    if let decision, endsShipped(by: decision, isWrite: isWrite, machine, &context)
                    {
                        return
                    }
                } else if comparesWatched {
                    let peek =
                        settings.fault == .onceLookedUpEarly
                        ? TransactionRequest.checkWatched : TransactionRequest.peek
                    if try machine.dryRun(peek, request, &context, &writer) { return }
                }
                // A repeated `ONCE` has got its replies by now.
                if let refusal { throw refusal }
                try checkConditions(queued, of: request, on: machine, &context)
                if isWrite, let decision { machine.commit(decision) }
                if needsUndo { executor.beginTransactionUndo(on: machine, context) }
            }
            guard let once = try OnceCommand(of: request) else {
                return run(queued, of: request, on: machine, &context, for: session)
            }
            try run(once, queued, of: request, on: machine, &context, for: session)
        } catch {
            writer.error(error.text)
        }
    }

    /// Ends a transaction whose owners have aborted it, or must vote again.
    @inline(never)
    private mutating func endsShipped(
        by decision: TransactionDecision, isWrite: Bool, _ machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) -> Bool {
        guard !isWrite || machine.permits(decision) else {
            (machine.discovery, context.report.wait) = (KeyDiscovery(), .detour)
            return true
        }
        if decision.isAborted { writer.nullArray() }
        return decision.isAborted
    }

    /// Runs the commands and keeps their replies. A replica without the client writes the same ones.
    private mutating func run(
        _ once: OnceCommand, _ queued: Range<Int>, of request: borrowing Request,
        on machine: ReplicatedState, _ context: inout ExecutionContext, for session: SessionIndex?
    ) throws(CommandError) {
        let (version, isDiscarding) = (writer.version, writer.isDiscarding)
        if isDiscarding {
            writer.begin(version: once.version, countsErrors: false)
        }
        writer.version = once.version
        let start = writer.buffer.count
        (context.isReplyKept, executor.isForOnceOnly) = (true, isDiscarding)
        run(queued, of: request, on: machine, &context, for: session)
        (context.isReplyKept, executor.isForOnceOnly) = (false, false)
        // Only the client's replica counts lookups, and storing the replies is none.
        let lookups = isDiscarding ? (0, 0) : (context.report.hits, context.report.misses)
        defer { (context.report.hits, context.report.misses) = lookups }
        let keep: WriteBody = { keyspace, request, context, reply throws(CommandError) in
            once.keep(reply.buffer.span.extracting(start...), to: request, in: &keyspace, &context)
        }
        if !context.report.isSuspended, context.report.wait == nil,
            machine.transactionUndo?.hasAbortedScript != true
        {
            try machine.writeForBlockedClients(keep, request, &context, &writer)
        }
        writer.version = version
        if isDiscarding {
            writer.dropReply()
            writer.begin(version: version, isDiscarding: true)
        }
    }

    /// - Throws: The error of the first condition that doesn't hold, such as `LOCK.GUARD`. It answers `EXEC`.
    private mutating func checkConditions(
        _ queued: Range<Int>, of request: borrowing Request, on machine: ReplicatedState,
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
        _ queued: Range<Int>, of request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, for session: SessionIndex?
    ) {
        // The seeds of an entry's requests are consecutive, as are positions: unmixed, neighbors would draw the same numbers.
        let seed =
            context.featureVersion >= FeatureVersion.transactionSeeds
            ? SplitMix64.mix(~context.seed) : context.seed
        var progress = TransactionProgress(seed: seed, position: queued.lowerBound)
        var frame = RequestFrame()
        let (replyStart, workBefore) = (writer.buffer.count, executor.workInTurn)
        if executor.continuation.transaction == nil {
            writer.array(queued.count)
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
            let start = writer.beginElement()
            switch TransactionRequest.Queued(word) {
            case .reply?: writer.raw(word.extracting(1..<word.count))
            case .denied?:
                writer.raw(word.extracting(TransactionRequest.deniedHeaderByteCount...))
            case .once?: writer.ok()
            case .command?, .condition?:
                context.begin(
                    in: context.database, slot: context.slot ?? SlotID(0),
                    seed: SplitMix64.mix(progress.seed &+ UInt64(position)))
                runQueued(
                    word.extracting(1..<word.count), frame: &frame, on: machine, &context,
                    spentByteCount: &progress.spentByteCount, writeWork: &progress.writeWork,
                    for: session)
                if context.report.isSuspended {
                    writer.endElements(of: start)
                    return suspend(progress, replyFrom: replyStart, &context)
                }
                if machine.checksOwnership, endsEarly(on: machine, replyStart: start, &context) {
                    return
                }
                progress.hits &+= context.report.hits
                progress.misses &+= context.report.misses
                progress.work &+= context.report.work
            case nil: writer.error(CommandError.unreadableTransaction.text)
            }
            writer.endElements(of: start)
            progress.position &+= 1
        }
        context.madeBeforeTransaction = nil
        (context.report.hits, context.report.misses, context.report.work) = (
            progress.hits, progress.misses, progress.work
        )
    }

    /// Ends a transaction whose last command needs a detour, or has aborted its ``TransactionUndo``.
    @inline(never)
    private mutating func endsEarly(
        on machine: ReplicatedState, replyStart: Int, _ context: inout ExecutionContext
    ) -> Bool {
        guard
            context.report.wait != nil
                || machine.transactionUndo?.hasAbortedScript == true
                    && machine.discovery.miss == nil
        else {
            return false
        }
        let cause = [UInt8](copying: writer.buffer.span.extracting(writer.replyStart...))
            .dropFirst().dropLast(2)
        writer.endElements(of: replyStart)
        writer.dropReply()
        context.madeBeforeTransaction = nil
        if context.report.wait == nil {
            let error = CommandError(String(decoding: cause, as: UTF8.self))
            writer.error(CommandError.discardedTransaction(because: error).text)
        }
        return true
    }

    @inline(never)
    private mutating func suspend(
        _ progress: TransactionProgress, replyFrom start: Int, _ context: inout ExecutionContext
    ) {
        executor.continuation.transaction = (
            progress, [UInt8](copying: writer.buffer.span.extracting(start...))
        )
        (context.report.isSuspended, context.report.hits, context.report.misses) = (true, 0, 0)
    }

    @inline(never)
    private mutating func resume(_ progress: inout TransactionProgress) {
        guard let suspended = executor.continuation.transaction.take() else { return }
        progress = suspended.progress
        writer.raw(suspended.reply)
    }

    /// Runs one command of a transaction, and counts it.
    ///
    /// Once its replies are as long as the longest reply, no more is read for it. Below ``FeatureVersion/longCommands`` the work of reads
    /// counts too, and writes on collections are limited by `writeWork`.
    private mutating func runQueued(
        _ bytes: Span<UInt8>, frame: inout RequestFrame, on machine: ReplicatedState,
        _ context: inout ExecutionContext, spentByteCount: inout Int, writeWork: inout Int,
        for session: SessionIndex?
    ) {
        guard let row = executor.parseKept(bytes, into: &frame), !executor.table.isTransaction(row),
            executor.table.rows[row].acceptsCount(frame.count)
        else { return writer.error(CommandError.unreadableTransaction.text) }
        let request = Request(bytes: bytes, frame: frame)
        let isWrite = executor.table.rows[row].kind(onOneShard: true).isWrite
        let errorCount = writer.errorCount
        let byteLimit = writer.byteLimit
        let isSpent = spentByteCount >= settings.replyByteCount
        executor.beginCall(row)
        if isWrite {
            if writeWork >= writeWorkLimit, context.featureVersion < FeatureVersion.longCommands,
                executor.table.rows[row].featureVersion >= FeatureVersion.collections
            {
                return writer.error(
                    "ERR the transaction has worked on too many elements while all other clients wait. "
                        + "This command was not done")
            }
            if isSpent { writer.byteLimit = writer.buffer.count }
            execute { $0.write(row, request, on: machine, &context, into: &$1) }
            writer.byteLimit = byteLimit
            writeWork += max(0, context.report.commonWork - frame.count * workOfArgument)
            // Only reads count.
            (context.report.hits, context.report.misses) = (0, 0)
        } else if writer.isDiscarding {
            // Nobody gets the reply.
            return
        } else if isSpent {
            return writer.error(CommandError.replyTooLong(byteLimit).text)
        } else {
            execute { $0.read(row, request, on: machine, &context, into: &$1) }
            if context.featureVersion < FeatureVersion.longCommands {
                spentByteCount += context.report.work
            }
            // It is counted with ``CommandExecutor/workInTurn`` already.
            context.report.work = 0
        }
        if context.report.isSuspended || context.report.wait != nil { return }
        spentByteCount += writer.replyByteCount
        if writer.isTooLong { replaceTooLongReply(isWrite: isWrite) }
        if machine.checksOwnership { SplitCommand.merge(resultsIn: request, into: &writer) }
        // Followers have no client.
        if session == nil, !worksForClient { return }
        countCall(
            row, bytes, of: session, hasFailed: writer.errorCount != errorCount,
            sharesReading: executor.sharesReading(row, byteCount: bytes.count))
    }
}

let unreadableRequestText = "ERR an entry holds a request that can't be read"
/// See ``CommandReport/commonWork``.
private let writeWorkLimit = 1 << 30
/// So much of it for each argument doesn't count: the size of a transaction limits that.
private let workOfArgument = 2048
/// The ``CommandReport/work`` of a small command in a transaction.
private var workOfQueued: Int { 512 }
