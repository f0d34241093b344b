import Lua

/// How far a suspended request has come. Empty for a single command, which has changed nothing yet and starts again.
package struct Continuation {
    package var script: (run: ScriptRun, transcript: CallTranscript)?
    /// With the part of its reply that is written.
    package var transaction: (progress: TransactionProgress, reply: [UInt8])?
    /// ``ExecutionContext/grownByteCount`` at the request's start: the ``EntryBudget`` is charged once, at its end.
    package var grownBefore: Int?
    /// Whether a script was rolled back at its allowance. It starts again under a ``ScriptGrant``.
    package var awaitsGrant = false
    /// Whether it continues because that grant has arrived.
    package var isGranted = false
}

/// The state of a transaction between two of its commands.
package struct TransactionProgress {
    package let seed: UInt64
    /// That of the next command among the request's words.
    package var position: Int
    package var hits = 0
    package var misses = 0
    package var work = 0
    /// What replies and reads have cost.
    package var spentByteCount = 0
    /// The work of writes, by which feature versions below ``FeatureVersion/longCommands`` limit a transaction.
    package var writeWork = 0

    package init(seed: UInt64, position: Int) {
        self.seed = seed
        self.position = position
    }
}
