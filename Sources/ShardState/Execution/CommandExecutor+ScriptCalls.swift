import Topology
import Commands
import Keyspace
import Lua
import Primitives
import RESP
import Telemetry

/// The steps of `redis.call`. All replicas execute the calls of a script that may write, reads included, so nothing here may depend on what
/// only one of them knows.
extension CommandExecutor {
    @inline(never)
    mutating func trace(
        _ call: borrowing Request, _ row: Int, from script: inout ScriptRun,
        on machine: ReplicatedState, in database: DatabaseID
    ) {
        if machine.checksOwnership, database == SpreadRules.database, scriptTrace.keepsCalls {
            machine.holdCall(call.bytes, in: database)
        } else {
            scriptTrace.add(call.bytes, in: database)
        }
        guard script.isMeasured, database == KeySampler.database, table.heard[row].message == nil
        else { return }
        var keys = script.usedKeys.take() ?? SampledKeys()
        keys.add(keysOf: call, table.commands[row])
        keys.add(SampledPattern.all(in: call, table.commands[row]))
        script.usedKeys = keys
    }

    /// The row of a `redis.call`; `nil` if the shard's feature version lacks the command.
    @inline(always)
    func parseCall(_ bytes: Span<UInt8>, into frame: inout RequestFrame) -> Int? {
        parseKept(bytes, into: &frame).flatMap {
            table.rows[$0].featureVersion <= lua.featureVersion ? $0 : nil
        }
    }

    /// Whether it is a client command, rather than an internal request.
    @inline(always)
    func isCallable(_ row: Int, _ request: borrowing Request) -> Bool {
        table.isOfClients(row)
            && (!table.rows[row].carriesPermissions || table.scriptRow(request[0]) == nil)
    }

    /// What a call of so many words counts toward `script-work-limit`.
    @inline(always)
    static func units(ofCall wordCount: Int, work: Int) -> Int {
        workOfCall + wordCount * workOfArgument + work / ScriptTerms.workOfUnit
    }

    /// Makes a call under ``KeyDiscovery``.
    @inline(never)
    mutating func discover(
        _ request: borrowing Request, _ row: Int, from script: inout ScriptRun,
        on machine: ReplicatedState,
        _ context: inout ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        if !isPlainlyOwned(row, request, on: machine, in: context.database) {
            let ownership = KeyOwnership(
                request, row: row, at: context.slot, isInScript: true, on: machine, self)
            let standIn = machine.discovery.note(
                ownership, row: row, isWrite: table.rows[row].kind(onOneShard: true).isWrite,
                mayWrite: script.mayWrite, lastToken: machine.lastToken)
            // The run will be repeated, and its remaining calls count then.
            if ownership.lacksKeys { script.isMeasured = false }
            if machine.discovery.isExhausted { machine.refuseScript(.outOfCustody, &context) }
            if let standIn { return reply.raw(standIn) }
        }
        try call(request, row, from: &script, on: machine, &context, into: &reply)
        if machine.discovery.awaitsReply { machine.discovery.keep(reply, row: row) }
    }

    /// `context` is only read; borrowed, it would be copied for each call.
    ///
    /// - Throws: Why the script may not do that.
    mutating func check(
        _ request: borrowing Request, _ index: Int, from script: inout ScriptRun,
        on machine: ReplicatedState,
        _ context: inout ExecutionContext, work: inout Int
    ) throws(CommandError) {
        let row = table.rows[index]
        guard row.acceptsCount(request.count) else {
            throw CommandError("ERR Wrong number of args calling Redis command from script")
        }
        guard row.runsInScripts else { throw .notInScripts }
        if let permissions = script.permissions,
            let denial = permissions.denial(of: request, row: index, work: &work)
        {
            if script.isMeasured {
                deny(
                    AccessLog.Event(
                        reason: AccessLog.Reason(denial), context: .lua,
                        object: denial.object(in: request, row: index), user: permissions.user),
                    client: "")
            }
            throw denial.scriptError(for: request)
        }
        if row.indexUse != nil, let permissions = script.permissions {
            try checkIndexAccess(index, request, by: permissions, on: machine, in: context.database)
        }
        if let permissions = script.permissions, row.shardedUse == .streamSet {
            try machine.checkCaptureAccess(request, by: permissions, context)
        }
        if row.differsByReplica,
            table.bodies[index].scriptWalk == nil
                || !ScriptWalks.allows(table.commands[index], at: context.featureVersion)
        {
            guard context.featureVersion >= FeatureVersion.scriptInfo, !script.hasWritten,
                !context.isReplyKept
            else {
                throw CommandError(
                    "\(CommandError.notInScripts.text): each server has a reply of its own.")
            }
            (script.mayWrite, script.hasDiverged) = (false, true)
        }
        if row.kind(onOneShard: true).isWrite {
            if script.hasDiverged {
                throw CommandError(
                    "ERR a script can't write after OBJECT: each replica has a reply of its own")
            }
            guard script.mayWrite else {
                if script.isOfReplicaPort { throw .readOnlyReplica }
                throw CommandError("ERR Write commands are not allowed from read-only scripts.")
            }
            if context.scriptTerms.lacksReplicas, table.heard[index].message == nil {
                throw .noReplicas
            }
            if script.lacksMemory, row.needsMemory {
                try script.drawOnReserve(context.scriptTerms.memory)
            }
        }
        if row.isBlocking, row.isOfStreams, table.mayWait(request, index) {
            let name = String(decoding: request.copy(0), as: UTF8.self)
            throw CommandError("ERR \(name) command is not allowed with BLOCK option from scripts")
        }
        if request.count > 1, PartitionKey.isOne(request[1]) { throw .keyOfPartition }
        guard context.database.isSharded else { return }
        if row.shardKind != nil {
            throw CommandError("\(CommandError.notInScripts.text): it concerns several shards.")
        }
        let verdict = row.keys.slot(of: request)
        guard verdict == .none || verdict == context.slot.map(SlotVerdict.one) else {
            throw CommandError(
                "ERR Script attempted to access a non local key in a cluster node: all keys of a "
                    + "script need the same tag, as in {user}:1 and {user}:2, and one must be in KEYS."
            )
        }
    }

    @inline(always)
    mutating func call(
        _ request: borrowing Request, _ row: Int, from script: inout ScriptRun,
        on machine: ReplicatedState, _ context: inout ExecutionContext,
        into reply: inout ReplyWriter
    ) throws(CommandError) {
        switch table.rows[row].kind(onOneShard: true) {
        case .write:
            // The loop counts what is stored before a hand-over as data, and would evict other keys for it.
            if script.hasWritten {
                let grown = context.grownByteCount &- script.before.made &- script.before.stored
                if grown > inlineGrowthByteCount, context.inlineWork < .max {
                    try context.willWork(.max)
                }
            }
            if script.canRollBack, script.checkpoint == nil {
                machine.beginUndo(for: &script, in: context.database)
            }
            if script.tally == nil {
                write(row, request, on: machine, &context, into: &reply)
            } else {
                write(row, request, for: &script.tally, on: machine, &context, into: &reply)
            }
            if context.report.isSuspended { return }
            script.hasWritten = true
            if table.rows[row].isScriptOrFlush, script.counts, !reply.isError {
                script.hasFlushed = true
            }
            var byteCount = 0
            if table.heard[row].message == nil {
                script.lacksMemory = false
            } else {
                byteCount = request.bytes.count &+ memoryOfMessage
            }
            if table.rows[row].needsMemory {
                context.storedByteCount += request.bytes.count
                byteCount &+= request.bytes.count &+ (request.count &- 1) &* memoryOfArgument
                context.scriptEffects.formUnion(.stored)
            } else if table.rows[row].takesJobs {
                context.scriptEffects.formUnion(.removedElements)
            }
            if script.canRollBack {
                // The undo log ends with the script, so it counts toward the limit but not toward the allowance.
                let undone = machine.takeUndoGrowth(of: &script, in: context.database)
                let exempt = min(max(0, undone), script.withheldByteCount)
                script.withheldByteCount &-= exempt
                context.scriptMemoryLeft &-= byteCount &+ undone &- exempt
            }
        case .read:
            if let walk = table.bodies[row].scriptWalk {
                if machine.checksOwnership {
                    try checkOwnership(row, request, on: machine, &context)
                }
                try machine.read(walk, request, &context, &reply)
            } else {
                let workBefore = workInTurn
                read(row, request, on: machine, &context, into: &reply)
                // It is among the script's units.
                workInTurn = workBefore
            }
            script.hits += context.report.hits
            script.misses += context.report.misses
        case .session(.pubsub) where machine.featureVersion >= FeatureVersion.channelHub:
            try Self.count(
                forScript: request, mayWrite: script.mayWrite, on: machine, &context, into: &reply)
        case .session(.info) where machine.featureVersion >= FeatureVersion.scriptInfo:
            try machine.read(ScriptInfo.body, request, &context, &reply)
        case .session(.time): reply.time(microseconds: script.time)
        case .session(let command): try Self.answer(command, request, context, into: &reply)
        }
    }

    /// The commands of the node that a shard can answer too.
    private static func answer(
        _ command: SessionCommand, _ request: borrowing Request,
        _ context: borrowing ExecutionContext, into reply: inout ReplyWriter
    ) throws(CommandError) {
        switch command {
        case .ping where request.count == 1: reply.simple("PONG")
        case .ping where request.count > 2: throw .wrongArgumentCount("ping")
        case .ping, .echo: reply.bulk(request[1])
        case .select:
            guard let number = request[1].decimalInteger() else { throw .notInteger }
            if context.featureVersion >= FeatureVersion.selectRange,
                number < 0 || number >= DatabaseID.wholeCount
            {
                return reply.error("ERR DB index is out of range")
            }
            guard number == context.database.number ?? 0 else {
                throw CommandError(
                    "ERR a script can't SELECT another database: all its keys are in one.")
            }
            reply.ok()
        default: throw .notInScripts
        }
    }
}

/// In units: what a small command takes, and each of its arguments.
private let (workOfCall, workOfArgument) = (30, 10)
/// In bytes: about what a stored argument and a published message take beside their own.
private var memoryOfArgument: Int { 24 }
private var memoryOfMessage: Int { 512 }
private var inlineGrowthByteCount: Int { 1 << 20 }

extension ReplyWriter {
    /// The reply of `TIME`.
    package mutating func time(microseconds: Int64) {
        array(2)
        bulk("\(microseconds / 1_000_000)")
        bulk("\(microseconds % 1_000_000)")
    }
}

extension CommandError {
    fileprivate static let notInScripts = CommandError(
        "ERR This Redis command is not allowed from script")
}
