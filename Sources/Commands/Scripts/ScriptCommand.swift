/// A command that a shard does with its ``ScriptStore``.
package enum ScriptCommand: Equatable, Sendable {
    /// How a request names what it runs.
    package enum Form: Sendable {
        case text
        case id
        case function
    }

    /// `EVAL` and its like.
    case run(Form)
    /// A shard's part of `SCRIPT`, and of `FUNCTION`: see ``StoreRequests``.
    case scripts
    case functions
    /// No script, but it also needs more of the shard than a keyspace.
    case keyLoan(KeyLoanStep)
    case capture(CaptureRequests.Step)
    /// See ``DurabilityRequest``.
    case durability
    /// See ``ScriptDelivery``.
    case probe
    case keep
}
