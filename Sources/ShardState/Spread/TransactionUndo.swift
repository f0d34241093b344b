import Commands
import Keyspace
import RESP

/// One undo log for a whole transaction, whose script may come upon keys that the shard lacks.
package struct TransactionUndo {
    fileprivate let checkpoint: UndoCheckpoint
    fileprivate let before: (made: Int, stored: Int)
    /// Whether a script was aborted after a write. Undo logs don't nest, so that aborts the transaction.
    package internal(set) var hasAbortedScript = false
}

extension CommandExecutor {
    /// Starts a transaction with a script. All its commands draw from the first ``ScriptSeed``, because they run again with the script.
    @inline(never)
    package func prepareReruns(
        of request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) {
        machine.dropHeldCalls()
        var frame = RequestFrame()
        for position in TransactionRequest.queued(in: request) ?? 0..<0 {
            let word = request[position]
            let bytes = word.extracting(droppingFirst: 1)
            guard TransactionRequest.Queued(word) == .command,
                let row = parseKept(bytes, into: &frame), table.rows[row].mayRunScript
            else { continue }
            let script = Request(bytes: bytes, frame: frame)
            if let seed = ScriptSeed.find(in: script[0]) { return context.seed = seed }
        }
    }

    package func beginTransactionUndo(
        on machine: ReplicatedState, _ context: borrowing ExecutionContext
    ) {
        machine.discovery = KeyDiscovery()
        machine.transactionUndo = TransactionUndo(
            checkpoint: machine.checkpoint,
            before: (context.madeByteCount, context.storedByteCount))
        machine.withKeyspace(of: context.database) { $0.beginUndo() }
    }

    /// Commits or rolls back, unless a worker thread is about to continue. Under a ``ScriptGrant`` the transaction starts again.
    package mutating func endTransactionUndo(
        on machine: ReplicatedState, _ context: inout ExecutionContext
    ) {
        defer {
            if scriptTrace.isOn, !context.report.isSuspended {
                machine.releaseHeldCalls(to: &scriptTrace, isFinal: context.report.wait == nil)
            }
        }
        guard !context.report.isSuspended || continuation.awaitsGrant,
            let undo = machine.transactionUndo.take()
        else { return }
        if let miss = machine.discovery.miss {
            (context.report.wait, machine.lastToken) = (.detour, miss.lastToken)
        }
        if undo.hasAbortedScript || context.report.isSuspended || context.report.wait != nil {
            machine.rollBack(to: undo.checkpoint, in: context.database)
            context.resetGrowth(made: undo.before.made, stored: undo.before.stored)
            (continuation.transaction, context.madeBeforeTransaction) = (nil, nil)
        } else {
            machine.withKeyspace(of: context.database) { $0.commitUndo() }
        }
        machine.releaseNotifications(in: context.database, work: &workInTurn)
    }
}
