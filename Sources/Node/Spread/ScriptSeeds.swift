import Primitives
import Sessions
import ShardState

/// Draws a ``ScriptSeed`` for each script of an event loop's clients.
///
/// Invariant: a request that waits gets the same seed when it is retried, so that ``KeyGate`` recognizes it. No seed serves two
/// requests that have run.
struct ScriptSeeds {
    /// A request is copied to add its seed, again in each turn that it waits.
    static let requestByteLimit = 1 << 20

    private var generator: SeededGenerator
    private var waiting = SortedMap<SessionIndex, UInt64>()

    init(seed: UInt64) { generator = SeededGenerator(seed: SplitMix64.mix(~seed)) }

    /// The seed for the session's present request.
    mutating func take(for session: SessionIndex) -> UInt64 {
        waiting[session].take() ?? generator.next()
    }

    /// Keeps a seed for the next try of its request.
    mutating func putBack(_ seed: UInt64, for session: SessionIndex) {
        assert(waiting[session] == nil, "session \(session) has two waiting scripts")
        waiting[session] = seed
    }
}
