import Topology
import Commands
import Keyspace
import Lua
import Primitives
import RESP
import Telemetry

/// The run of a script. All replicas run a script that may write, so nothing here may depend on what only one of them knows.
extension CommandExecutor {
    /// Does a command that has no body of its own; `isRead` if it isn't in the log as a write.
    @inline(never)
    package mutating func run(
        _ command: ScriptCommand, _ request: borrowing Request, isRead: Bool,
        on machine: ReplicatedState, _ context: inout ExecutionContext,
        into reply: inout ReplyWriter
    ) throws(CommandError) {
        defer {
            context.report.work += lua.compileWork * ScriptTerms.workOfUnit
            lua.compileWork = 0
        }
        switch command {
        case .scripts: try StoreRequests.scripts(request, &machine.scripts, lua, context, &reply)
        case .keyLoan(let step):
            if step.isOfPart {
                try PartExecution(on: machine).run(step, request, &context, &self, into: &reply)
            } else {
                reply.bulk(try KeyLoanExecution.run(step, request, on: machine, &context))
            }
            machine.releaseNotifications(in: context.database, work: &workInTurn)
        case .capture(let step):
            reply.bulk(try CaptureStep(step, request).run(on: machine, now: context.now))
        case .durability:
            guard (try? machine.durability.adopt(request[1])) != nil else { throw .syntax }
            reply.bulk(machine.durability.periodic.encode())
        case .probe:
            ScriptDelivery.probe(request, &machine.scripts, present: context.present, &reply)
        case .keep:
            try ScriptDelivery.keep(request, &machine.scripts, lua, index: context.index, &reply)
        case .functions:
            try StoreRequests.functions(request, &machine.scripts, lua, now: context.now, &reply)
        case .run(let form):
            let call = try ScriptCall(form, request, in: &machine.scripts)
            let program = try lua.compile(call.source)
            if !isRead, let script = call.evaluated {
                machine.scripts.noteUse(of: script, at: context.index)
            } else if form == .text, let script = call.evaluated {
                machine.scripts.noteRead(of: script, present: context.present)
            }
            try run(call, program, request, isRead: isRead, on: machine, &context, into: &reply)
        }
    }

    /// Whether a request that may write can be done as a read: it fails, or names a script that is kept and says `no-writes`.
    @inline(never)
    func onlyReads(
        _ command: ScriptCommand, _ request: borrowing Request, on machine: ReplicatedState
    )
        -> Bool
    {
        guard case .run(let form) = command, ScriptCall.mayOnlyRead(form, request) else {
            return false
        }
        guard let call = try? ScriptCall(form, request, in: &machine.scripts) else { return true }
        return call.flags.contains(.noWrites) && (form != .text || call.evaluated == nil)
    }

    private mutating func run(
        _ call: ScriptCall, _ program: LuaProgram, _ request: borrowing Request, isRead: Bool,
        on machine: ReplicatedState, _ context: inout ExecutionContext,
        into reply: inout ReplyWriter
    ) throws(CommandError) {
        var script = try admit(call, request, isRead: isRead, on: machine, &context, reply)
        let isOptional = script.canRollBack && !script.mayWrite && !script.counts
        if continuation.script != nil {
            resume(&script)
        } else {
            script.time = time(ofRead: isRead, on: machine, context)
            if machine.checksOwnership, machine.transactionUndo == nil {
                machine.discovery = KeyDiscovery()
                if context.madeBeforeTransaction == nil { machine.dropHeldCalls() }
            }
            // A script that can't write may be killed on the replica with the client. Others run it only briefly, for a receipt.
            if isOptional, reply.isDiscarding || context.inlineWork == .max {
                context.seed = script.seed
                return reply.error(CommandError.lostRead.text)
            }
            if script.canRollBack { Self.limitMemory(of: &script, request, &context) }
        }
        var job = Self.makeJob(call, program, seed: script.seed, context)
        Self.configure(&job, for: script, featureVersion: machine.featureVersion)
        if script.canRollBack { job.memoryLimit = context.scriptTerms.memoryLimit }
        if context.inlineWork < .max {
            let left = context.inlineWork(after: request)
            guard left > 0 else {
                if isOptional { throw abandon(script, on: machine, &context) }
                return suspend(script, CallTranscript(), on: machine, &context)
            }
            job.inlineWorkLimit = left / ScriptTerms.workOfUnit
        }
        let (limit, mayWait, lua) = (job.workLimit, context.mayWait, lua)
        plantFault(in: &job)
        // A replica of an earlier release knows no command of a later feature version.
        lua.featureVersion = max(machine.featureVersion, FeatureVersion.scripts)
        (context.mayWait, context.isInScript) = (false, true)
        let errorCount = reply.errorCount
        let (ending, work) = lua.run(job, request, into: &reply) { bytes, answer in
            self.call(bytes, from: &script, on: machine, &context, into: &answer)
        }
        (context.mayWait, context.isInScript) = (mayWait, false)
        guard ending != .suspended else {
            context.report.work = work * ScriptTerms.workOfUnit
            let transcript = lua.takeTranscript()
            if isOptional { throw abandon(script, on: machine, &context) }
            return suspend(script, transcript, on: machine, &context)
        }
        let charged = min(work, limit) * ScriptTerms.workOfUnit
        guard try conclude(script, ending, work: charged, request, on: machine, &context, &reply)
        else { return }
        record(
            script, call, request, isRead: isRead, hasFailed: reply.errorCount != errorCount,
            &context)
        (context.report.hits, context.report.misses) = (script.hits, script.misses)
        (context.report.work, context.report.commonWork) = (charged, charged)
        if ending != .answered {
            throw abortError(of: script, call, ending, job, workLimit: limit, in: context.database)
        }
    }

    /// Checks the script's flags against the request, and returns the initial state of its run.
    @inline(__always)
    private mutating func admit(
        _ call: ScriptCall, _ request: borrowing Request, isRead: Bool, on machine: ReplicatedState,
        _ context: inout ExecutionContext, _ reply: borrowing ReplyWriter
    ) throws(CommandError) -> ScriptRun {
        let isOfReplicaPort =
            isRead && !call.flags.contains(.noWrites)
            && ScriptPermissions.isOfReplicaPort(request[0])
        if isOfReplicaPort, call.flags.contains(.areDeclared) { throw .readOnlyReplica }
        let counts = !reply.isDiscarding && (!isForReceiptOnly || context.isReplyKept)
        var script = ScriptRun(
            seed: SplitMix64.mix(ScriptSeed.find(in: request[0]) ?? context.seed),
            mayWrite: !isRead && !call.flags.contains(.noWrites),
            lacksMemory: try call.admit(asRead: isRead, context), counts: counts,
            isMeasured: !reply.isDiscarding && !isForReceiptOnly && !isForOnceOnly,
            permissions: permissions(in: request[0]),
            canRollBack: machine.featureVersion >= FeatureVersion.longCommands,
            before: (context.madeByteCount, context.storedByteCount))
        script.isOfReplicaPort = isOfReplicaPort
        if context.scriptTerms.isMemoryFull, call.declaresNeedOfMemory {
            script.tally = QueueTally()
        }
        return script
    }

    /// Sets what the script may allocate, and withholds the part that needs a ``ScriptGrant``.
    @inline(__always)
    private static func limitMemory(
        of script: inout ScriptRun, _ request: borrowing Request, _ context: inout ExecutionContext
    ) {
        // The limit was chosen before the entry's earlier writes.
        let grown = script.mayWrite ? max(0, context.grownByteCount) : 0
        context.scriptMemoryLeft = max(
            smallScriptByteCount, context.scriptTerms.memoryLimit &- grown)
        guard script.mayWrite, let allowance = context.scriptTerms.allowance else { return }
        let allowed = max(0, allowance &+ request.bytes.count &- grown)
        script.withheldByteCount = max(0, context.scriptMemoryLeft &- allowed)
        context.scriptMemoryLeft &-= script.withheldByteCount
    }

    /// The Lua job of a run or a trial run, with the default memory limit and no inline work limit.
    @inline(__always)
    static func makeJob(
        _ call: ScriptCall, _ program: LuaProgram, seed: UInt64,
        _ context: borrowing ExecutionContext
    ) -> LuaEngine.Job {
        LuaEngine.Job(
            program, function: call.function, keyCount: call.keyCount, seed: seed,
            workLimit: Int(context.scriptTerms.workLimit))
    }

    /// Completes the job in place, because returning a modified one copies it.
    @inline(__always)
    static func configure(
        _ job: inout LuaEngine.Job, for script: borrowing ScriptRun, featureVersion: UInt16
    ) {
        if let permissions = script.permissions {
            job.check = { check($0, by: permissions, at: featureVersion) }
        }
        job.endsAtLongReply = script.canRollBack
        if featureVersion >= FeatureVersion.garbageCollection { job.garbage = .collected }
    }

    /// Commits or rolls back a script that has ended after `work`.
    ///
    /// - Returns: Whether the run counts. If not, the request runs again, with borrowed keys or under a ``ScriptGrant``.
    /// - Throws: The refusal of ``KeyOwnership`` or of the ``QueueReserve``.
    @inline(__always)
    private mutating func conclude(
        _ script: ScriptRun, _ ending: LuaEngine.Ending, work: Int, _ request: borrowing Request,
        on machine: ReplicatedState, _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) -> Bool {
        if machine.checksOwnership {
            if scriptTrace.isOn, context.madeBeforeTransaction == nil {
                machine.releaseHeldCalls(to: &scriptTrace, isFinal: machine.discovery.miss == nil)
            }
            if machine.discovery.miss != nil {
                context.report.work = work
                try detour(script, on: machine, &context, &reply)
                return false
            }
        }
        if ending != .answered, context.isScriptRefused, let refusal = machine.scriptRefusal {
            end(script, isAborted: true, on: machine, &context)
            context.report.work = work
            lua.messages.removeAll()
            if script.isMeasured { meter(refusal, on: machine) }
            throw refusal
        }
        if ending == .answered, script.tally?.isAllowed(in: context.scriptTerms.memory) == false {
            (context.report.work, context.report.commonWork) = (work, work)
            throw refuseReserve(to: script, request, on: machine, &context)
        }
        let needsGrant =
            ending == .outOfMemory && context.scriptMemoryLeft < 0 && script.withheldByteCount > 0
        end(script, isAborted: ending != .answered, on: machine, &context)
        if needsGrant { awaitGrant(&context) }
        return !needsGrant
    }

    /// Adds a concluded run to this event loop's statistics, key samples and memory forecast.
    @inline(__always)
    private mutating func record(
        _ script: borrowing ScriptRun, _ call: ScriptCall, _ request: borrowing Request,
        isRead: Bool,
        hasFailed: Bool, _ context: inout ExecutionContext
    ) {
        if scriptTrace.isOn, script.isMeasured {
            sample(
                request, source: call.source, keyCount: call.keyCount, used: script.usedKeys,
                in: context.database)
        }
        if !isRead, script.counts, context.scriptTerms.memory != .full {
            forecast(script, request, context)
        }
        if script.hasSeenError, hasFailed { calls.caughtErrors.notePassedOn() }
        if !isRead, script.isMeasured {
            calls.scriptLookups.hits &+= script.hits
            calls.scriptLookups.misses &+= script.misses
        }
        if !script.counts { lua.messages.removeAll() }
    }

    @inline(__always)
    mutating func forecast(
        _ script: borrowing ScriptRun, _ request: borrowing Request,
        _ context: borrowing ExecutionContext
    ) {
        let grownBefore = script.before.made + script.before.stored
        scriptForecast.record(
            context.grownByteCount - grownBefore, of: request[1], now: present.boot)
    }

    @inline(__always)
    private func time(
        ofRead isRead: Bool, on machine: ReplicatedState, _ context: borrowing ExecutionContext
    ) -> Int64 {
        guard machine.featureVersion >= FeatureVersion.scriptClock, fault != .scriptTimeOfEntry
        else {
            return context.present &* 1000
        }
        let stamp = machine.clockCorrection.wallTime(
            of: isRead && !context.isOfEntry ? context.present : context.now)
        if !isRead { return machine.scriptClock.nextLogged(stamp: stamp) }
        if context.isOfEntry {
            return machine.scriptClock.current(stamp: stamp, isReplicated: context.isReplyKept)
        }
        return machine.scriptClock.nextRead(
            present: ScriptClock.microseconds(stamp: stamp, now: present))
    }

    @inline(never)
    private mutating func sample(
        _ request: borrowing Request, source: LuaSource, keyCount: Int, used: SampledKeys?,
        in database: DatabaseID
    ) {
        let script = SampledScript(
            request, source: source, keyCount: keyCount, used: used ?? SampledKeys(),
            in: database)
        if keySampler.isActive {
            keySampler.add(script)
        } else {
            scriptTrace.add(script)
        }
    }

    @inline(never)
    private mutating func meter(_ refusal: CommandError, on machine: ReplicatedState) {
        spreadMeter.note(refusal, of: machine.discovery.keys, by: machine.spreadRules)
    }

    /// Rolls back a script that has used keys without custody.
    @inline(never)
    private mutating func detour(
        _ script: ScriptRun, on machine: ReplicatedState, _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        guard let miss = machine.discovery.miss else { return }
        var script = script
        if machine.transactionUndo == nil {
            // The next run reports the key misses before the first write again.
            machine.dropEvents(from: .start)
            script.checkpoint?.events = .start
        }
        end(script, isAborted: true, on: machine, &context)
        lua.messages.removeAll()
        machine.lastToken = miss.lastToken
        // The other replicas skip this script, and run the rest of the transaction.
        if !miss.isReplicated, machine.transactionUndo != nil {
            machine.discovery.forgetMiss()
            let refusal = CommandError(
                "CROSSSLOT in a transaction that writes, a read-only script must declare its keys in KEYS (see martlet spread)"
            )
            if script.isMeasured { meter(refusal, on: machine) }
            throw refusal
        }
        reply.dropReply()
        // The rest of a transaction runs too, to reveal the keys of its other scripts.
        if machine.transactionUndo == nil { context.report.wait = .detour } else { reply.null() }
    }

    /// Suspends a request whose script was rolled back at its allowance.
    @inline(never)
    private mutating func awaitGrant(_ context: inout ExecutionContext) {
        lua.messages.removeAll()
        (continuation.awaitsGrant, context.report.isSuspended) = (true, true)
    }

    /// Ends a read-only script that takes too long for a mere receipt.
    @inline(never)
    private mutating func abandon(
        _ script: ScriptRun, on machine: ReplicatedState, _ context: inout ExecutionContext
    ) -> CommandError {
        context.report.isSuspended = false
        lua.messages.removeAll()
        if machine.discovery.miss?.isReplicated == false { machine.discovery.forgetMiss() }
        end(script, isAborted: false, on: machine, &context)
        return .lostRead
    }

    /// Its writes so far stay, unseen: the state goes to the worker before anything else is done with it.
    @inline(never)
    private mutating func suspend(
        _ script: ScriptRun, _ transcript: CallTranscript, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) {
        continuation.script = (script, transcript)
        context.report.isSuspended = true
        // A read may start again instead.
        if !script.mayWrite {
            machine.releaseNotifications(in: context.database, work: &workInTurn)
        }
    }

    @inline(never)
    private mutating func resume(_ script: inout ScriptRun) {
        guard var suspended = continuation.script.take() else { return }
        if fault == .resumedScriptRepeatsCall { suspended.transcript.forgetLastCall() }
        script = suspended.run
        lua.resume(suspended.transcript)
    }

    mutating func end(
        _ script: borrowing ScriptRun, isAborted: Bool, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) {
        context.scriptMemoryLeft = .max
        // Blocked clients draw from it, whichever of the calls were executed here.
        if script.canRollBack { context.seed = script.seed }
        if let checkpoint = script.checkpoint {
            if machine.transactionUndo != nil {
                machine.transactionUndo?.hasAbortedScript = isAborted
            } else if isAborted, fault != .abortedScriptKeepsWrites {
                machine.rollBack(to: checkpoint, in: context.database)
            } else {
                machine.withKeyspace(of: context.database) { $0.commitUndo() }
            }
        }
        if script.canRollBack, isAborted || !script.mayWrite {
            context.resetGrowth(made: script.before.made, stored: script.before.stored)
        }
        if script.hasFlushed, !(isAborted && script.canRollBack) {
            scriptFlush = FlushNotice(
                scriptIn: context.database, index: context.index, stamp: context.now,
                user: script.permissions?.user)
        }
        if machine.isHeard { machine.releaseNotifications(in: context.database, work: &workInTurn) }
    }

    /// The ``ScriptPermissions`` in the first word of a request.
    mutating func permissions(in word: Span<UInt8>) -> UserPermissions? {
        guard let start = ScriptPermissions.start(in: word) else { return nil }
        let bytes = word.extracting(start...)
        if let index = scriptPermissions.index(of: bytes) {
            return scriptPermissions[valueAt: index]
        }
        if scriptPermissions.count >= keptPermissionsLimit { scriptPermissions = NameTable() }
        let permissions = UserPermissions(decoding: [UInt8](copying: bytes))
        scriptPermissions.insert(bytes, permissions)
        return permissions
    }

    /// For `redis.acl_check_cmd`.
    static func check(
        _ bytes: Span<UInt8>, by permissions: UserPermissions, at featureVersion: UInt16
    ) -> (
        isAllowed: Bool, work: Int
    ) {
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame),
            let row = CommandTable.standard.row(of: Request(bytes: bytes, frame: frame)),
            // Replicas of an older release lack the subcommands of later feature versions.
            CommandTable.standard.rows[row].featureVersion
                <= max(featureVersion, FeatureVersion.failover)
        else { return (false, 0) }
        var work = 0
        let denial = permissions.denial(
            of: Request(bytes: bytes, frame: frame), row: row, work: &work)
        return (denial == nil, work / ScriptTerms.workOfUnit)
    }

    /// The error of a script that was killed or has reached a limit. The replica with the client also logs it.
    @inline(never)
    private mutating func abortError(
        of script: ScriptRun, _ call: ScriptCall, _ ending: LuaEngine.Ending, _ job: LuaEngine.Job,
        workLimit: Int, in database: DatabaseID
    ) -> CommandError {
        if script.counts, script.canRollBack {
            let cause =
                ending == .outOfWork
                ? "script-work-limit" : ending == .outOfMemory ? "its memory limit" : "SCRIPT KILL"
            let name = String(decoding: call.source.id.digits, as: UTF8.self)
            abortWarning =
                "script \(name) in \(database.prose) was aborted by \(cause), and changed nothing"
        }
        let cause: String
        switch ending {
        case .answered, .suspended: preconditionFailure("the script was not aborted")
        case .interrupted: return CommandError("ERR Script killed by user with SCRIPT KILL...")
        case .outOfWork: cause = "done \(workLimit) units of work (script-work-limit)"
        case .outOfMemory where script.canRollBack:
            cause =
                "reached its memory limit: at most \(job.memoryLimit >> 20) MiB, by maxmemory and the nodes' free memory, and "
                + (job.garbage == .kept
                    ? "1280 MiB for Lua values, garbage included (join many strings with table.concat)"
                    : "1280 MiB for Lua values")
        case .outOfMemory: cause = "taken \(LuaEngine.memoryLimit >> 20) MiB of memory"
        }
        let outcome =
            script.hasWritten && !script.canRollBack
            ? "What it has written in its \(script.callCount) commands stays"
            : "Nothing was written"
        return CommandError("ERR the script was ended when it had \(cause). \(outcome)")
    }

    /// Executes a `redis.call`, and returns how many units that took.
    ///
    /// It is private so that LLVM inlines it into its only caller. `@inline(always)` would copy `context` for each call.
    private mutating func call(
        _ bytes: Span<UInt8>, from script: inout ScriptRun, on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) -> Int {
        script.callCount += 1
        context.begin(
            in: context.database, slot: context.slot ?? SlotID(0),
            seed: SplitMix64.mix(script.seed &+ script.callCount))
        let madeBefore = context.madeByteCount
        let memoryBefore = context.scriptMemoryLeft &+ script.withheldByteCount
        var workOfPermissions = 0
        var frame = RequestFrame()
        let row = parseCall(bytes, into: &frame)
        let request = Request(bytes: bytes, frame: frame)
        do throws(CommandError) {
            guard let row, isCallable(row, request) else {
                throw CommandError("ERR Unknown Redis command called from script")
            }
            try check(request, row, from: &script, on: machine, &context, work: &workOfPermissions)
            if !machine.checksOwnership {
                try call(request, row, from: &script, on: machine, &context, into: &reply)
            } else {
                try discover(request, row, from: &script, on: machine, &context, into: &reply)
            }
            if script.isMeasured, !context.report.isSuspended {
                calls.count(row, failed: reply.isError)
            }
            if scriptTrace.isOn, !context.report.isSuspended {
                trace(request, row, from: &script, on: machine, in: context.database)
            }
        } catch {
            reply.error(error.text)
            if script.isMeasured, !context.report.isSuspended, let row { calls.rejected(row) }
        }
        if script.isMeasured, reply.isError, !context.report.isSuspended {
            calls.caughtErrors.note(reply.errorBeginning)
            script.hasSeenError = true
        }
        if context.report.isSuspended {
            script.callCount -= 1
            lua.suspendCall()
        } else if script.canRollBack {
            context.scriptMemoryLeft &-= context.madeByteCount &- madeBefore
            lua.charge(
                byteCount: context.scriptMemoryLeft < 0
                    ? LuaEngine.beyondLimits
                    : memoryBefore &- context.scriptMemoryLeft &- script.withheldByteCount)
            // Other replicas may take another path from here, so none may wait for a grant.
            if script.hasDiverged, context.scriptMemoryLeft >= 0 {
                context.scriptMemoryLeft &+= script.withheldByteCount
            }
            if script.hasDiverged { script.withheldByteCount = 0 }
        }
        let work =
            context.report.commonWork + context.madeByteCount - madeBefore + workOfPermissions
        return Self.units(ofCall: frame.count, work: work)
    }

    private func plantFault(in job: inout LuaEngine.Job) {
        if fault == .scriptLimitByClock {
            job.workLimit -= Int(present.wallMilliseconds.magnitude % 100) * job.workLimit / 200
        }
        if fault == .scriptOrderByAddress { job.padding = Int(present.wallMilliseconds & 255) * 16 }
    }
}

/// What a script may store whatever its entry has stored before.
private var smallScriptByteCount: Int { 64 << 10 }
private let keptPermissionsLimit = 1024

extension ExecutionContext {
    /// The ``inlineWork`` that remains for a script once its request is passed to Lua.
    @inline(__always)
    func inlineWork(after request: borrowing Request) -> Int {
        inlineWork &- request.count &* workOfWord &- request.bytes.count
    }
}
