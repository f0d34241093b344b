import Commands
import Keyspace
import Lua
import Primitives
import RESP
import Telemetry

/// Trial runs: the leader executes a script that may write as a read, and gives up at the first call that needs the log.
///
/// A failed trial leaves no trace in statistics, logs or notifications. It only counts as a use of the keys that it has read.
extension CommandExecutor {
    /// The state of one trial run.
    private struct Trial {
        var script: ScriptRun
        /// The commands that it has called, for `INFO commandstats`.
        var rows = SmallArray<Int>()
    }

    /// The context's ``ScriptTerms`` must err on the side of full memory and lacking replicas.
    ///
    /// - Returns: Whether the reply is final. If not, the script must be logged, and what is written of the reply discarded.
    @inline(never)
    mutating func tryAsRead(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext, isRehearsal: Bool, into reply: inout ReplyWriter
    ) -> Bool {
        let key = ScriptKey(request[1])
        // `MONITOR` and `keymiss` events would report the calls of a failed trial twice.
        guard case .run(let form)? = table.rows[row].script,
            machine.featureVersion >= FeatureVersion.scriptTrials, !scriptTrace.isOn,
            !(machine.interest.wantsEvents && machine.interest.eventClasses.contains(.miss)),
            trialBackoff.admits(key, now: present.boot)
        else { return false }
        let messageCount = lua.messages.count
        guard let trial = runTrial(form, row, request, on: machine, &context, into: &reply) else {
            lua.messages.removeLast(lua.messages.count - messageCount)
            trialBackoff.noteFailure(of: key, now: present.boot)
            return false
        }
        trialBackoff.noteSuccess(of: key)
        if isRehearsal {
            lua.messages.removeLast(lua.messages.count - messageCount)
            return true
        }
        for row in trial.rows { calls.count(row, failed: false) }
        calls.scriptLookups.hits &+= trial.script.hits
        calls.scriptLookups.misses &+= trial.script.misses
        machine.readCount &+= 1
        return true
    }

    private mutating func runTrial(
        _ form: ScriptCommand.Form, _ row: Int, _ request: borrowing Request,
        on machine: StateMachine, _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) -> Trial? {
        (context.featureVersion, context.inlineWork) = (
            machine.featureVersion, min(context.inlineWork, trialWork)
        )
        let inlineWork = context.inlineWork(after: request)
        guard inlineWork > 0, let call = try? ScriptCall(form, request, in: &machine.scripts),
            call.evaluated.map({ machine.scripts.isRecentlyUsed($0) }) ?? true,
            let lacksMemory = try? call.admit(asRead: false, context),
            !machine.checksOwnership
                || (try? checkOwnership(row, request, on: machine, &context)) != nil,
            let program = try? lua.compile(call.source)
        else { return nil }
        var trial = Trial(
            script: ScriptRun(
                seed: context.seed, mayWrite: !call.flags.contains(.noWrites),
                lacksMemory: lacksMemory, counts: true, isMeasured: false,
                permissions: permissions(in: request[0]), canRollBack: true, before: (0, 0)))
        var job = Self.makeJob(call, program, seed: trial.script.seed, context)
        Self.configure(&job, for: trial.script, featureVersion: machine.featureVersion)
        // Keeping only the draws that lead to no write would bias the script against writing.
        job.refusesDraws = true
        job.inlineWorkLimit = inlineWork / ScriptTerms.workOfUnit
        let (lua, workBefore) = (lua, workInTurn)
        lua.featureVersion = machine.featureVersion
        (context.mayWait, context.isInScript) = (false, true)
        var lastCallWork = 0
        let (ending, work) = lua.run(job, request, into: &reply) { bytes, answer in
            let units = self.tryCall(bytes, in: &trial, on: machine, &context, into: &answer)
            if units == nil {
                // A command that was too long to finish may have used up the budget.
                lua.suspendCall(spendsLimit: context.report.isSuspended)
                if !context.report.isSuspended { lastCallWork = context.report.work }
            }
            return units ?? 0
        }
        workInTurn =
            workBefore + lastCallWork
            + (min(work, job.workLimit) + exchange(&lua.compileWork, with: 0))
            * ScriptTerms.workOfUnit
        return ending == .answered && !reply.isTooLong ? trial : nil
    }

    /// Answers a `redis.call` that changes nothing, and returns its units of work; `nil` ends the trial.
    ///
    /// `TIME` ends it too: only the log makes the time increase from script to script across leader changes.
    private mutating func tryCall(
        _ bytes: Span<UInt8>, in trial: inout Trial, on machine: StateMachine,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) -> Int? {
        context.begin(in: context.database, slot: context.slot ?? SlotID(0), seed: context.seed)
        var frame = RequestFrame()
        var workOfPermissions = 0
        guard let row = parseCall(bytes, into: &frame) else { return nil }
        let request = Request(bytes: bytes, frame: frame)
        guard isCallable(row, request), !table.rows[row].differsByReplica,
            !table.rows[row].drawsAtRandom,
            (try? check(
                request, row, from: &trial.script, on: machine, &context, work: &workOfPermissions))
                != nil,
            isOrdinary(request, row, on: machine, context)
        else { return nil }
        switch table.rows[row].kind(onOneShard: true) {
        case .read:
            guard table.bodies[row].read != nil else { return nil }
            read(row, request, on: machine, &context, into: &reply)
            trial.script.hits += context.report.hits
            trial.script.misses += context.report.misses
        case .write:
            if let body = table.bodies[row].dryRun, request.count >= table.rows[row].dryRunCount,
                dryRun(body, row, request, on: machine, &context, into: &reply)
            {
                break
            }
            guard fault == .scriptTakenForRead else { return nil }
            reply.ok()
        case .session: return nil
        }
        guard context.report.isFinal, !reply.isError else { return nil }
        trial.rows.append(row)
        return Self.units(
            ofCall: request.count, work: context.report.commonWork + workOfPermissions)
    }

    /// Whether the call's keys are this shard's own, and none is a sharded stream.
    private func isOrdinary(
        _ request: borrowing Request, _ row: Int, on machine: StateMachine,
        _ context: borrowing ExecutionContext
    ) -> Bool {
        let database = context.database
        guard
            shardedStream(in: request, row: row, of: machine, in: database, now: context.now) == nil
        else { return false }
        guard machine.checksOwnership, !isPlainlyOwned(row, request, on: machine, in: database)
        else { return true }
        let ownership = KeyOwnership(
            request, row: row, at: context.slot, isInScript: true, on: machine, self)
        // A pattern of `SORT` or a search index can need the home shard without naming a key.
        return ownership.otherKeys.isEmpty && !ownership.lacksKeys && !ownership.usesAllKeys
    }
}

/// The most ``CommandReport/work`` that a failed trial may waste: about half a millisecond.
private var trialWork: Int { 1 << 19 }
