import Commands
import Keyspace
import Primitives

/// What the commands of one script have in common.
package struct ScriptRun {
    package let seed: UInt64
    /// What `TIME` answers, in microseconds.
    var time: Int64 = 0
    /// The part of its memory limit that it can use only under a ``ScriptGrant``.
    var withheldByteCount = 0
    package var mayWrite: Bool
    /// Whether it has seen a reply that only this replica has, which has made it read-only.
    var hasDiverged = false
    /// Whether only the replica port keeps it from writing.
    var isOfReplicaPort = false
    /// Until it has written: then it may go on, so that it doesn't stay half done.
    var lacksMemory: Bool
    /// Set once it draws on the ``QueueReserve``.
    var tally: QueueTally?
    /// Whether its reply is needed: this node has the client, or `ONCE` keeps it.
    package let counts: Bool
    /// Whether its commands enter the statistics.
    var isMeasured: Bool
    /// Of its user; `nil`: all.
    package let permissions: UserPermissions?
    /// From ``FeatureVersion/longCommands`` on, where its commands also count against its memory limit.
    let canRollBack: Bool
    /// The context's counters at its start.
    let before: (made: Int, stored: Int)
    /// From before its first write; `nil` while no undo log is kept.
    var checkpoint: UndoCheckpoint?
    var callCount: UInt64 = 0
    /// The keys of its calls, while scripts are traced.
    var usedKeys: SampledKeys?
    var hasWritten = false
    /// Whether it has flushed its database, which is logged unless the script is rolled back.
    var hasFlushed = false
    /// Whether it has added to ``CaughtErrors``.
    var hasSeenError = false
    package var hits = 0
    package var misses = 0
    /// The part of the undo log that is charged already.
    var undoByteCount = 0
}

/// What a rollback restores besides the keyspace.
struct UndoCheckpoint {
    let messageCount: Int
    var events: ReplicaObserver.EventMark
    /// The ``CaptureOutbox/lastNumber``.
    let capturedNumber: UInt64
}

extension ReplicatedState {
    var checkpoint: UndoCheckpoint {
        UndoCheckpoint(
            messageCount: loggedMessages.count, events: eventMark,
            capturedNumber: captureOutbox.lastNumber)
    }

    /// Starts the undo log, before a script's first write.
    func beginUndo(for script: inout ScriptRun, in database: DatabaseID) {
        script.checkpoint = checkpoint
        guard transactionUndo == nil else { return _ = takeUndoGrowth(of: &script, in: database) }
        withKeyspace(of: database) { $0.beginUndo() }
    }

    /// By how much the undo log has grown since the last call.
    func takeUndoGrowth(of script: inout ScriptRun, in database: DatabaseID) -> Int {
        let before = script.undoByteCount
        withKeyspace(of: database) { script.undoByteCount = $0.undoByteCount }
        return script.undoByteCount &- before
    }

    /// Takes back a script's writes, messages and keyspace events. Fencing tokens that it has drawn stay used.
    @inline(never)
    func rollBack(to checkpoint: UndoCheckpoint, in database: DatabaseID) {
        withKeyspace(of: database) { keyspace in
            let changes = exchange(&keyspace.changes, with: KeyChanges())
            keyspace.rollBack()
            if fault == .indexMissesRollback { keyspace.forgetUnindexedKeys() }
            keyspace.changes = changes
        }
        loggedMessages.removeLast(loggedMessages.count - checkpoint.messageCount)
        dropEvents(from: checkpoint.events)
        guard !captureOutbox.isEmpty else { return }
        captureOutbox.rollBack(to: checkpoint.capturedNumber)
        indexOutbox()
    }
}
