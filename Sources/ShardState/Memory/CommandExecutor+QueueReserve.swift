import Commands
import Keyspace
import Primitives
import RESP

/// Scripts that run in the ``QueueReserve``: their writes are recorded in a ``QueueTally``, which decides whether they stay.
extension CommandExecutor {
    /// Runs a script's write, and records its effect on queues.
    @inline(never)
    mutating func write(
        _ row: Int, _ request: borrowing Request, for tally: inout QueueTally?,
        on machine: ReplicatedState, _ context: inout ExecutionContext,
        into reply: inout ReplyWriter
    ) {
        let keys = table.rows[row].keys
        let before = machine.queueSizes(of: request, keys, context)
        write(row, request, on: machine, &context, into: &reply)
        guard !context.report.isSuspended else { return }
        let after = machine.queueSizes(of: request, keys, context)
        let onlyMoves =
            table.rows[row].shardedUse == .streamRedrive
            && context.featureVersion >= FeatureVersion.deadLetterBacklog
        tally?.record(table.rows[row], before: onlyMoves ? after : before, after: after)
    }

    /// Rolls back a script that has turned out to have no claim to the reserve.
    @inline(never)
    mutating func refuseReserve(
        to script: borrowing ScriptRun, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) -> CommandError {
        if script.counts { forecast(script, request, context) }
        end(script, isAborted: true, on: machine, &context)
        lua.messages.removeAll()
        return .outOfMemory
    }
}

extension ScriptRun {
    /// Admits a write that needs memory while memory is full, if the reserve is open.
    mutating func drawOnReserve(_ memory: ScriptTerms.Memory) throws(CommandError) {
        guard memory.isReserve else { throw .outOfMemory }
        if tally == nil { tally = QueueTally() }
    }
}

extension ReplicatedState {
    /// The sizes of a request's keys.
    @inline(never)
    fileprivate func queueSizes(
        of request: borrowing Request, _ keys: KeyPositions, _ context: borrowing ExecutionContext
    ) -> [QueueSize] {
        var sizes: [QueueSize] = []
        let (now, featureVersion) = (context.now, context.featureVersion)
        withKeyspace(of: context.database) { keyspace in
            for index in keys.indices(in: request) ?? [] {
                sizes.append(
                    keyspace.queueSize(
                        of: request[index], featureVersion: featureVersion, now: now))
            }
        }
        return sizes
    }
}
