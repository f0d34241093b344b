import Commands
import Keyspace
import Lua
import NodeProtocol
import Primitives
import RESP
import Telemetry

/// Runs commands: the only place that calls a command's body, and counts what it has cost.
///
/// An error of a body replaces what it had written of its reply. The functions differ in what a body may do and are
/// not one generic one: that would allocate a closure for each call.
///
/// Whatever a logged command can reach takes a ``ReplicatedState``. Only the leader's dry runs and estimates take a ``StateMachine``.
package struct CommandExecutor: ~Copyable {
    private let addressOnly = AddressOnly()
    package private(set) var table = DispatchTable(CommandTable.standard)
    package var calls: CommandCalls
    package var slowLog = SlowLog()
    package var accessLog: AccessLog
    /// How often something was denied, in the order of ``AccessLog/Reason``.
    package private(set) var denialCounts = AccessLog.Reason.allCases.map { _ in 0 }
    /// The permissions that scripts have brought lately.
    var scriptPermissions = NameTable<UserPermissions>()
    package var latency = LatencyMonitor()
    /// Seeds for reads that draw at random. They have a generator of their own, so that reads don't change
    /// what the loop's generator gives.
    private var readSeeds: SplitMix64
    /// How much work this turn's commands have done besides writing replies, in bytes
    /// (``CommandReport/work``).
    package var workInTurn = 0
    /// The time of the last event, for the entries of the slow log and of `LATENCY`.
    package var present = Moment(boot: .zero, wallMilliseconds: 0)
    private var slowLogCount = LoopParameters().slowLogCount
    private let replyByteCount: Int
    /// What the loop's data takes in memory, as it was counted last.
    package var dataByteCount = 0
    /// Reused by each write that has listeners or is captured.
    var keyEvents = KeyEvents()
    private let loop: (index: Int, count: Int)
    package let fault: KeyspaceFault?
    package let lua = LuaEngine { name, featureVersion in
        CommandTable.standard.find(name).map {
            CommandTable.standard[$0].featureVersion <= featureVersion
        } ?? false
    }
    package var scriptForecast = ScriptForecast()
    var trialBackoff = TrialBackoff()
    /// For scripts that this node runs as reads; a leader logs the same work limit.
    package var scriptTerms = ScriptTerms()
    /// The configured one, which a leader logs.
    package private(set) var streamNodeSize = StreamNodeSize.standard
    private let inlineWork: Int
    /// Written by a request that is suspended; on a worker, taken by the request that continues.
    package var continuation = Continuation()
    /// Whether the reply is written only for a receipt. The call is then counted and logged elsewhere.
    package var isForReceiptOnly = false
    /// The same for a reply that is written only for `ONCE` to keep.
    package var isForOnceOnly = false
    /// For the log. Scripts are aborted only on workers.
    package var abortWarning: String?
    /// For the log, if the running script has flushed its database.
    package var scriptFlush: FlushNotice?
    package var scriptTrace = ScriptTrace()
    package var keySampler = KeySampler()
    package var spreadMeter = SpreadMeter()

    package init(_ settings: LoopSettings, seed: UInt64) {
        loop = (settings.loopIndex, settings.loopCount)
        accessLog = AccessLog(loop: settings.loopIndex, of: settings.loopCount)
        replyByteCount = settings.replyByteCount
        inlineWork = settings.inlineWork
        calls = CommandCalls(table.commands.map(\.fullName), stopwatch: settings.stopwatch)
        readSeeds = SplitMix64(state: SplitMix64.mix(seed))
        fault =
            switch settings.fault {
            case .expiryByPresentClock: .expiryByPresentClock
            case .rateTakenUnlogged: .rateTakenUnlogged
            case .leaseOutlivesDelete: .leaseOutlivesDelete
            case .delayCutShort: .delayCutShort
            case .lockWaitersPassed: .lockWaitersPassed
            case .returnWithoutWait: .returnWithoutWait
            case .oneMoreOfKey: .oneMoreOfKey
            case .partitionsNotRaised: .partitionsNotRaised
            case .oneMoreInPeriod: .oneMoreInPeriod
            case .stoppedComesAgain: .stoppedComesAgain
            case .servedElementStays: .servedElementStays
            case .movedElementLost: .movedElementLost
            case .movedMemberStays: .movedMemberStays
            case .lowerScoreIgnored: .lowerScoreIgnored
            case .scriptOrderByAddress: .scriptOrderByAddress
            case .scriptLimitByClock: .scriptLimitByClock
            case .resumedScriptRepeatsCall: .resumedScriptRepeatsCall
            case .abortedScriptKeepsWrites: .abortedScriptKeepsWrites
            case .scriptTimeOfEntry: .scriptTimeOfEntry
            case .scriptInfoCountsHeap: .scriptInfoCountsHeap
            case .scriptTakenForRead: .scriptTakenForRead
            case .searchSkipsChanges: .searchSkipsChanges
            case .searchSkipsBuild: .searchSkipsBuild
            default: nil
            }
        scriptTerms.allowance = settings.scriptAllowance
        adopt(LoopParameters())
    }

    // MARK: Hot path

    /// A command is about to be executed. One that may take long isn't timed together with those before it.
    @inline(__always)
    package mutating func beginCall(_ row: Int) {
        if !table.rows[row].isBrief { calls.endRunBefore() }
    }

    /// Leaves the requests of these commands to general routing, which refuses them.
    package mutating func excludeFromFastPaths(_ disabled: DisabledCommands) {
        table.mark(disabled)
    }

    /// Whether a call may be timed together with the next one.
    @inline(always)
    package func sharesReading(_ row: Int, byteCount: Int) -> Bool {
        !calls.timesEach && table.rows[row].isBrief && byteCount <= briefByteCount
    }

    /// The context of a read of applied state, which all entries up to `index` have made. It decides by two times:
    /// the stamp of the last applied entry, and the leader's clock.
    @inline(__always)
    package mutating func readContext(
        at location: KeyLocation, index: LogIndex, appliedStamp: Int64, present: Int64
    ) -> ExecutionContext {
        var context = ExecutionContext(
            now: appliedStamp, present: present, index: index.rawValue, seed: readSeeds.next(),
            database: location.database, slot: location.slot, fault: fault)
        (context.scriptTerms, context.inlineWork) = (scriptTerms, inlineWork)
        return context
    }

    /// Prepares the context of an entry for a read that is bound to a position among its commands; `isLast` if that
    /// is behind all of them.
    package mutating func prepare(
        _ context: inout ExecutionContext, forReadAt location: KeyLocation, isLast: Bool
    ) {
        if !isLast { context.index -= 1 }
        (context.scriptTerms, context.inlineWork, context.isBound) = (scriptTerms, inlineWork, true)
        context.begin(in: location.database, slot: location.slot, seed: readSeeds.next())
    }

    /// Runs a read. Its reply may not be final: see ``CommandReport/sawUncertainDeadline``.
    package mutating func read(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) {
        context.featureVersion = machine.featureVersion
        machine.countRead(at: context.slot)
        do throws(CommandError) {
            if table.rows[row].coordinates { try prepare(row, request, on: machine, &context) }
            if machine.checksOwnership { try checkOwnership(row, request, on: machine, &context) }
            if row == table.row(of: .watch) {
                SpreadWatch.noteAbsentKeys(of: request, on: machine, context)
                if machine.checksOwnership, context.database == .whole(0) {
                    return try SpreadWatch.watch(request, on: machine, &context, &reply)
                }
            }
            if let body = table.bodies[row].read {
                try context.willWork(request.count &* workOfWord)
                try machine.read(body, request, &context, &reply)

            } else if table.heard[row].message != nil {
                try machine.answerCensus(request, into: &reply)
            } else {
                guard let script = table.rows[row].script else {
                    preconditionFailure("a read without a body")
                }
                try run(script, request, isRead: true, on: machine, &context, into: &reply)
            }
        } catch {
            reply.replace(by: error, isSuspended: context.report.isSuspended)
        }
        if machine.isHeard { tellMisses(of: row, request, on: machine, context) }
        workInTurn += context.report.work
    }

    /// A context for several calls of ``read(plain:_:_:at:on:_:into:)``. The caller sets its times and index.
    @inline(__always)
    package func plainReadContext() -> ExecutionContext {
        var context = ExecutionContext(now: 0, fault: fault)
        (context.scriptTerms, context.inlineWork) = (scriptTerms, inlineWork)
        return context
    }

    /// Runs a ``DispatchTable/Row/isPlainRead``.
    ///
    /// - Returns: Whether the reply is final. If not, nothing is counted, and the context must not be used again.
    @inline(always)
    package mutating func read(
        plain row: Int, _ body: ReadBody, _ request: borrowing Request, at location: KeyLocation,
        on machine: ReplicatedState, _ context: inout ExecutionContext,
        into reply: inout ReplyWriter
    ) -> Bool {
        var seeds = readSeeds
        context.begin(in: location.database, slot: location.slot, seed: seeds.next())
        context.featureVersion = machine.featureVersion
        if machine.checksOwnership, !hasCustody(row, request, on: machine, in: location.database) {
            return false
        }
        do throws(CommandError) {
            try context.willWork(request.count &* workOfWord)
            try machine.read(body, request, &context, &reply)
        } catch {
            reply.replace(by: error, isSuspended: context.report.isSuspended)
            // A follower leaves a sharded stream to general routing.
            let found = shardedStream(
                in: request, row: row, of: machine, in: location.database, now: context.now)
            if found != nil { return false }
        }
        if context.report.isSuspended || context.report.sawUncertainDeadline || reply.isTooLong {
            return false
        }
        readSeeds = seeds
        machine.countRead(at: location.slot)
        if machine.isHeard { tellMisses(of: row, request, on: machine, context) }
        workInTurn += context.report.work
        return true
    }

    /// Runs a write of an entry.
    package mutating func write(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) {
        let byteLimit = reply.byteLimit
        if table.rows[row].handsOut, !context.isInScript {
            reply.byteLimit = reply.buffer.count + handedOutByteLimit
        }
        defer { reply.byteLimit = byteLimit }
        do throws(CommandError) {
            if table.rows[row].coordinates { try prepare(row, request, on: machine, &context) }
            if machine.checksOwnership { try checkOwnership(row, request, on: machine, &context) }
            guard let body = table.bodies[row].write else {
                if let message = table.heard[row].message {
                    return try write(message, request, on: machine, &context, into: &reply)
                }
                guard let script = table.rows[row].script else {
                    throw CommandError("ERR an entry holds a command that does not write")
                }
                return try run(script, request, isRead: false, on: machine, &context, into: &reply)
            }
            try context.willWork(request.count &* workOfWord)
            if machine.mayHaveShardedStreams {
                try protectShardedStreams(from: request, row: row, on: machine, context)
            }
            if machine.mayBeInSnapshot {
                try writeDuringSnapshot(row, body, request, on: machine, &context, into: &reply)
            } else if machine.isHeard {
                try writeHeard(row, request, on: machine, &context, into: &reply)
            } else {
                try machine.write(body, request, isHeard: false, &context, &reply)
            }
        } catch {
            reply.replace(by: error, isSuspended: context.report.isSuspended)
        }
        if table.rows[row].coordinates {
            machine.lastToken = context.shard.lastToken
            // Hidden keys come from `STREAM.SET`'s subrequests, `FT.CREATE` and `BACKUP.WRITE`.
            if table.isOfPartitions(row) || table.rows[row].shardKind != nil
                || table.rows[row].indexUse != nil
            {
                machine.noteHiddenKeys(in: context.database)
            }
            if table.rows[row].shardKind != nil {
                machine.noteCapture(at: request[2], context)
            }
        } else if table.rows[row].shardedUse == .streamSet {
            machine.noteCapture(at: request[1], context)
        }
    }

    /// Counts a snapshot's copies as the write's work: even an `EXPIRE` first copies its key's value, unless that is large.
    @inline(never)
    package mutating func writeDuringSnapshot(
        _ row: Int, _ body: WriteBody, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        let database = context.database
        // A script's own meter has only the work that is the same on all replicas.
        var work = context.isInScript ? workInTurn : 0
        if request.count > context.inlineWork / snapshotCopyByteLimit {
            for index in table.rows[row].keys.indices(in: request) ?? [] {
                work += min(
                    snapshotCopyByteLimit, machine.storedByteCount(of: request[index], in: database)
                )
            }
        }
        try context.willWork(work)
        let before = machine.snapshotOutputByteCount(of: database)
        if machine.isHeard {
            try writeHeard(row, request, on: machine, &context, into: &reply)
        } else {
            try machine.write(body, request, isHeard: false, &context, &reply)
        }
        workInTurn += max(0, machine.snapshotOutputByteCount(of: database) - before)
    }

    /// Refuses a write that would change a sharded stream's name without its partitions.
    @inline(never)
    private func protectShardedStreams(
        from request: borrowing Request, row: Int, on machine: ReplicatedState,
        _ context: borrowing ExecutionContext
    ) throws(CommandError) {
        let found = findShardedStream(
            in: request, row: row, of: machine, in: context.database, now: context.now)
        if let found { throw context.foundShardedStream(request[found.keyIndex]) }
        guard table.rows[row].isFlush,
            machine.flushStrandsPartitions(of: context.database, at: context.slot)
        else { return }
        throw CommandError(
            context.mayWait
                ? "TRYAGAIN a sharded stream was created meanwhile; the database was not flushed"
                : "CROSSSLOT a script or transaction can't flush a database that has a sharded stream"
        )
    }

    /// The same for a ``DispatchTable/Row/isPlainWrite`` that nobody hears of, in a shard without sharded streams.
    @inline(__always)
    package mutating func write(
        plain row: Int, _ body: WriteBody, handsOut: Bool, _ request: borrowing Request,
        on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) {
        let byteLimit = reply.byteLimit
        if handsOut { reply.byteLimit = reply.buffer.count + handedOutByteLimit }
        do throws(CommandError) {
            if machine.checksOwnership { try checkOwnership(row, request, on: machine, &context) }
            if machine.mayBeInSnapshot {
                try writeDuringSnapshot(row, body, request, on: machine, &context, into: &reply)
            } else {
                try machine.write(body, request, isHeard: false, &context, &reply)
            }
        } catch {
            reply.replace(by: error, isSuspended: context.report.isSuspended)
        }
        reply.byteLimit = byteLimit
    }

    /// The longest reply of a command that hands out what it takes away. No such reply is longer, unless the request
    /// names the same entries again and again: there is no more data.
    private var handedOutByteLimit: Int {
        replyByteCount + 2 * dataByteCount
    }

    /// The first key of a client's request that is a sharded stream's.
    @inline(__always)
    package func shardedStream(
        in request: borrowing Request, row: Int, of machine: ReplicatedState,
        in database: DatabaseID,
        now: Int64
    ) -> (keyIndex: Int, sharding: StreamSharding)? {
        guard machine.mayHaveShardedStreams else { return nil }
        return findShardedStream(in: request, row: row, of: machine, in: database, now: now)
    }

    @inline(never)
    private func findShardedStream(
        in request: borrowing Request, row: Int, of machine: ReplicatedState,
        in database: DatabaseID,
        now: Int64
    ) -> (keyIndex: Int, sharding: StreamSharding)? {
        guard machine.hasShardedStreams, !table.isOfPartitions(row) else { return nil }
        if table.rows[row].keys.isFirstArgument, request.count > 1 {
            return machine.sharding(of: request[1], in: database, now: now).map { (1, $0) }
        }
        for index in table.rows[row].keys.indices(in: request) ?? [] {
            if let sharding = machine.sharding(of: request[index], in: database, now: now) {
                return (index, sharding)
            }
        }
        return nil
    }

    /// Prepares a command with ``CommandFlags/coordinates``.
    @inline(never)
    private mutating func prepare(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        expose(machine, to: &context, for: request, row: row)
        guard table.rows[row].indexUse != nil, let permissions = permissions(in: request[0]) else {
            return
        }
        try checkIndexAccess(row, request, by: permissions, on: machine, in: context.database)
    }

    /// Tells a command what it may know of the shard beside its keys: see ``CommandFlags/coordinates``.
    private func expose(
        _ machine: ReplicatedState, to context: inout ExecutionContext,
        for request: borrowing Request,
        row: Int
    ) {
        context.shard.lastToken = machine.lastToken
        let key = table.rows[row].keys.first
        context.shard.blockedClientsAhead =
            machine.blockedClients.isEmpty || key >= request.count || fault == .lockWaitersPassed
            ? 0
            : machine.blockedClients.count(
                waitingFor: BlockedClientQueue.hash(of: request[key], in: context.database),
                before: context.blockedClient ?? .max)
        if machine.checksOwnership, context.database == .whole(0), key < request.count,
            machine.ledger.record(of: request[key])?.hasBlockedClients == true
        {
            context.shard.blockedClientsAhead += 1
        }
    }

    /// Runs a write without changing anything, to see whether its reply is final already, like that of `SET
    /// key value NX` on a key that exists.
    ///
    /// A script that may write is logged if its reply is longer than `trialByteLimit`.
    /// - Returns: Whether the reply is final. If not, nothing of what is written may leave.
    ///
    /// A rehearsal only finds out whether the request may need no entry. Its reply is not to be sent, and it counts nothing.
    package mutating func dryRun(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, trialByteLimit: Int = .max, isRehearsal: Bool = false,
        into reply: inout ReplyWriter
    ) -> Bool {
        guard let body = table.bodies[row].dryRun else {
            guard let script = table.rows[row].script else { return false }
            if case .capture(let step) = script {
                guard let known = (try? CaptureStep(step, request))?.peek(on: machine) else {
                    return false
                }
                reply.bulk(known)
                return true
            }
            guard onlyReads(script, request, on: machine) else {
                let byteLimit = reply.byteLimit
                defer { reply.byteLimit = byteLimit }
                if trialByteLimit < byteLimit - reply.buffer.count {
                    reply.byteLimit = reply.buffer.count + trialByteLimit
                }
                return tryAsRead(
                    row, request, on: machine, &context, isRehearsal: isRehearsal, into: &reply)
            }
            if isRehearsal { return true }
            read(row, request, on: machine, &context, into: &reply)
            if context.report.isSuspended { dropContinuation() }
            guard context.report.isFinal, !reply.isTooLong else { return false }
            calls.scriptLookups.hits &+= context.report.hits
            calls.scriptLookups.misses &+= context.report.misses
            return true
        }
        return dryRun(
            body, row, request, on: machine, &context, isRehearsal: isRehearsal, into: &reply)
    }

    /// The same for a command with a ``PeekBody``.
    mutating func dryRun(
        _ body: PeekBody, _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext, isRehearsal: Bool = false, into reply: inout ReplyWriter
    ) -> Bool {
        context.featureVersion = machine.featureVersion
        if table.rows[row].coordinates { expose(machine, to: &context, for: request, row: row) }
        if machine.featureVersion >= FeatureVersion.streamNodeSize {
            context.streamNodeSize = streamNodeSize
        }
        var isFinal: Bool
        do throws(CommandError) {
            if machine.checksOwnership {
                // Only `WATCH` or `ONCE` can answer a transaction, and the check takes time for each command.
                if table.isTransaction(row),
                    TransactionRequest.queued(in: request)?.lowerBound == 2,
                    !beginsWithOnce(row, request)
                {
                    return false
                }
                try checkOwnership(row, request, on: machine, &context)
            }
            // A repeated `ONCE` must be recognized here, also while memory is full.
            if !table.isTransaction(row) { try context.willWork(request.count &* workOfWord) }
            isFinal =
                if machine.checksOwnership, table.isTransaction(row), context.database == .whole(0)
                {
                    try SpreadWatch.peek(request, on: machine, &context, &reply)
                } else {
                    try machine.dryRun(body, request, &context, &reply)
                }
        } catch {
            reply.replace(by: error, isSuspended: context.report.isSuspended)
            isFinal = !context.report.isSuspended
        }
        workInTurn += context.report.work
        if isFinal, !isRehearsal {
            machine.countRead()
            if machine.isHeard { tellMisses(of: row, request, on: machine, context) }
        }
        return isFinal && !context.report.sawUncertainDeadline
    }

    /// Why a write can't be done while there is no memory for it; `nil` if it needs none to speak of, like `DEL`. A
    /// transaction needs memory if one of its commands does.
    package func memoryError(
        _ row: Int, _ request: borrowing Request, cause: CommandError = .outOfMemory
    )
        -> CommandError?
    {
        guard table.isTransaction(row) else {
            // `STREAM.EVERY key name 0` stops what may have filled the memory.
            if request.count == 4, table.rows[row].shardedUse == .streamEvery { return nil }
            return table.rows[row].needsMemory ? cause : nil
        }
        let needsMemory = containsQueued(in: request) { row, _ in table.rows[row].needsMemory }
        return needsMemory ? .discardedTransaction(because: cause) : nil
    }

    /// The feature version that an entry with the request must have; for a transaction, the highest of its commands.
    package func featureVersion(of row: Int, _ request: borrowing Request) -> UInt16 {
        var featureVersion = table.rows[row].featureVersion
        if table.scriptRow(request[0]) != nil {
            if table.rows[row].shardedUse == .streamSet { return FeatureVersion.capturePermissions }
            if ScriptSeed.find(in: request[0]) != nil {
                featureVersion = max(featureVersion, FeatureVersion.scriptSeeds)
            }
            let isOfReplicaPort = ScriptPermissions.isOfReplicaPort(request[0])
            return max(
                featureVersion,
                isOfReplicaPort ? FeatureVersion.replicaScripts : FeatureVersion.users)
        }
        if table.rows[row].shardedUse == .streamSet, request.hasStreamOptions {
            return FeatureVersion.streamOptions
        }
        guard table.isTransaction(row) else { return featureVersion }
        var frame = RequestFrame()
        for position in TransactionRequest.queued(in: request) ?? 0..<0 {
            let word = request[position]
            guard case .command? = TransactionRequest.Queued(word),
                let row = parseKept(word.extracting(1..<word.count), into: &frame)
            else { continue }
            featureVersion = max(
                featureVersion,
                self.featureVersion(of: row, Request(bytes: word.extracting(1...), frame: frame)))
        }
        return featureVersion
    }

    /// Whether it is a transaction whose replies may be kept since it was done before.
    package func beginsWithOnce(_ row: Int, _ request: borrowing Request) -> Bool {
        guard table.isTransaction(row),
            let first = TransactionRequest.queued(in: request)?.first,
            case .once? = TransactionRequest.Queued(request[first])
        else { return false }
        return true
    }

    /// Parses a request that was taken before and kept.
    ///
    /// - Returns: Its command's row; `nil` when it can't be read.
    package func parseKept(_ bytes: Span<UInt8>, into frame: inout RequestFrame) -> Int? {
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame)
        else { return nil }
        return table.find(Request(bytes: bytes, frame: frame))
    }

    /// Whether a kept request takes something away that only its reply still has (``CommandFlags/handsOut``).
    package func handsOut(_ bytes: [UInt8]) -> Bool {
        var frame = RequestFrame()
        guard let row = parseKept(bytes.span, into: &frame) else { return false }
        let request = Request(bytes: bytes.span, frame: frame)
        if table.isTransaction(row) {
            for position in 1..<request.count
            where TransactionRequest.Queued(request[position]) == .command {
                if handsOut([UInt8](copying: request[position].extracting(1...))) { return true }
            }
            return false
        }
        guard table.rows[row].handsOut else { return false }
        guard table.heard[row].misses == .firstWithGet else { return true }
        for position in min(3, request.count)..<request.count
        where request[position].equalsIgnoringCase(text: "get") {
            return true
        }
        return false
    }

    /// What stands in a ``BlockedClientQueue`` for the keys that a request waits for: not for the list that it moves an element to.
    package func awaitedKeys(of request: borrowing Request, row: Int, in database: DatabaseID)
        -> SmallArray<UInt64>
    {
        if let index = table.rows[row].keys.onlyIndex(in: request) {
            var keys = SmallArray<UInt64>()
            keys.append(BlockedClientQueue.hash(of: request[index], in: database))
            return keys
        }
        let keys = keyHashes(of: request, row: row, in: database) ?? []
        return SmallArray(keys.prefix(table.commands[row].keys.flags.count > 1 ? 1 : .max))
    }

    /// What stands in a ``BlockedClientQueue`` for the keys of a request, or of a transaction's commands; `nil` for a write
    /// that names no keys, since it may concern all.
    package func keyHashes(
        of request: borrowing Request, row: Int, in database: DatabaseID
    ) -> [UInt64]? {
        var hashes: [UInt64] = []
        if table.isTransaction(row) {
            var frame = RequestFrame()
            for position in TransactionRequest.queued(in: request) ?? 0..<0 {
                let word = request[position]
                guard case .command? = TransactionRequest.Queued(word),
                    case let bytes = word.extracting(1..<word.count),
                    let row = parseKept(bytes, into: &frame), !table.isTransaction(row),
                    table.rows[row].kind(onOneShard: true).isWrite
                else { continue }
                guard
                    let keys = keyHashes(
                        of: Request(bytes: bytes, frame: frame), row: row, in: database)
                else { return nil }
                hashes += keys
            }
            return hashes
        }
        guard table.rows[row].keys.first > 0 else { return nil }
        for index in table.rows[row].keys.indices(in: request) ?? [] {
            hashes.append(BlockedClientQueue.hash(of: request[index], in: database))
        }
        return hashes
    }

    // MARK: Workers

    /// Forgets how far a suspended request has come.
    @inline(never)
    package mutating func dropContinuation() { continuation = Continuation() }

    /// What a worker's executor has recorded for `INFO`, `ACL LOG` and the log.
    package struct Records {
        package let abortWarning: String?
        fileprivate let scriptFlush: FlushNotice?
        fileprivate let scriptTrace: ScriptTrace
        fileprivate let calls: CommandCalls
        fileprivate let spreadMeter: SpreadMeter
        fileprivate let accessLog: AccessLog
        fileprivate let denialCounts: [Int]
        fileprivate let messages: [(isWarning: Bool, text: [UInt8])]
    }

    package mutating func takeRecords() -> Records {
        calls.pause()
        defer { calls.reset() }
        let zeros = denialCounts.map { _ in 0 }
        return Records(
            abortWarning: abortWarning.take(), scriptFlush: scriptFlush.take(),
            scriptTrace: exchange(&scriptTrace, with: ScriptTrace()), calls: calls,
            spreadMeter: exchange(&spreadMeter, with: SpreadMeter()),
            accessLog: exchange(&accessLog, with: AccessLog()),
            denialCounts: exchange(&denialCounts, with: zeros),
            messages: exchange(&lua.messages, with: []))
    }

    package mutating func add(_ records: Records) {
        calls.add(records.calls)
        spreadMeter.add(records.spreadMeter)
        scriptFlush = records.scriptFlush
        scriptTrace.add(records.scriptTrace)
        for script in records.scriptTrace.scripts { keySampler.add(script) }
        accessLog.adopt(records.accessLog)
        denialCounts = zip(denialCounts, records.denialCounts).map(+)
        lua.messages += records.messages
    }

    // MARK: What is denied, and what is slow

    package mutating func deny(_ event: AccessLog.Event, client: String) {
        denialCounts[AccessLog.Reason.allCases.firstIndex(of: event.reason) ?? 0] += 1
        accessLog.add(event, client: client, now: present)
    }

    /// Notes an event for `LATENCY`, if it took long enough.
    package mutating func note(_ event: LatencyEvent, nanoseconds: UInt64) {
        guard nanoseconds >= calls.eventNanoseconds else { return }
        latency.add(
            event,
            LatencySample(
                seconds: present.wallMilliseconds / 1000,
                milliseconds: Int64(nanoseconds / 1_000_000)))
    }

    /// Notes a call that took long enough for the slow log, for `LATENCY` or for both.
    package mutating func noteSlow(
        _ row: Int, _ request: borrowing Request, nanoseconds: UInt64, address: String,
        name: [UInt8], origin: SlowEntry.Origin?
    ) {
        note(
            table.commands[row].flags.contains(.fast) ? .fastCommand : .command,
            nanoseconds: nanoseconds)
        guard nanoseconds >= calls.slowNanoseconds, slowLogCount > 0 else { return }
        slowLog.add(
            SlowEntry(
                id: 0, wallNanoseconds: present.wallNanoseconds,
                microseconds: Int64(nanoseconds / 1000), arguments: SlowLog.arguments(of: request),
                key: table.commands[row].keys.positions.indices(in: request)?.first.map {
                    let key = request[$0]
                    return [UInt8](
                        copying: key.extracting(0..<min(key.count, SlowCommand.keyByteLimit)))
                }, address: address, name: name, origin: origin),
            limit: slowLogCount, loop: loop)
    }

    /// Takes over parameters that `CONFIG SET` changes.
    package mutating func adopt(_ parameters: LoopParameters) {
        calls.configure(
            tracksLatency: parameters.tracksLatency, slowMicroseconds: parameters.slowMicroseconds,
            eventMilliseconds: parameters.latencyMilliseconds)
        scriptTerms.workLimit = parameters.scriptWorkLimit
        streamNodeSize = parameters.streamNodeSize
        slowLogCount = parameters.slowLogCount
        slowLog.trim(to: slowLogCount)
        accessLog.limit = parameters.accessLogCount
    }
}

extension ReplyWriter {
    /// Writes an error instead of what is written of the reply; a suspended command has no reply.
    fileprivate mutating func replace(by error: CommandError, isSuspended: Bool) {
        dropReply()
        if !isSuspended { self.error(error.text) }
    }
}

/// About the ``CommandReport/work`` that each word of a request causes.
var workOfWord: Int { 256 }

/// About the most that a snapshot copies of a key before a change. It writes larger values later, in parts.
private var snapshotCopyByteLimit: Int { 16 << 10 }

/// A larger request is timed on its own.
package var briefByteCount: Int { 1024 }
