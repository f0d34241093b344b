import Lua

/// How far a suspended request has come. Empty for a single command, which has changed nothing yet and starts again.
struct Continuation {
    var script: (run: ScriptRun, transcript: CallTranscript)?
    /// With the part of its reply that is written.
    var transaction: (progress: TransactionProgress, reply: [UInt8])?
    /// ``ExecutionContext/grownByteCount`` at the request's start: the ``EntryBudget`` is charged once, at its end.
    var grownBefore: Int?
}

/// The state of a transaction between two of its commands.
struct TransactionProgress {
    let seed: UInt64
    /// That of the next command among the request's words.
    var position: Int
    var hits = 0
    var misses = 0
    var work = 0
    /// What replies and reads have cost.
    var spentByteCount = 0
    /// The work of writes, by which levels below ``ApplyLevel/longCommands`` limit a transaction.
    var writeWork = 0
}
