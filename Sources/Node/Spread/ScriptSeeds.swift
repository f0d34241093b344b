import Commands
import Primitives
import RESP
import ShardState

/// Adds a ``ScriptSeed`` to each script of an event loop's clients.
///
/// Invariant: a request that waits gets the same seed when it is retried, so that ``KeyGate`` recognizes it. No seed serves two
/// requests that have run.
struct ScriptSeeds {
    /// A request with its seed.
    struct Seeded {
        fileprivate let seed: UInt64
        fileprivate(set) var bytes: [UInt8]
        /// The buffer that begins with the original request, if that is long. It can't change while it is shared.
        fileprivate var input: [UInt8] = []
        fileprivate var triedAt = Instant.zero
    }

    /// How long the copy of a request is kept without a retry.
    private static let copyMilliseconds = 1000

    private var generator: SeededGenerator
    private var waiting = SortedMap<SessionIndex, Seeded>()

    init(seed: UInt64) { generator = SeededGenerator(seed: SplitMix64.mix(~seed)) }

    /// The session's present request with its seed. A long one is not copied again in each turn that it waits.
    mutating func take(_ request: borrowing Request, of session: SessionIndex) -> Seeded {
        let kept = waiting[session].take()
        if let kept, Self.begins(kept.input, with: request) { return kept }
        let seed = kept?.seed ?? generator.next()
        return Seeded(seed: seed, bytes: ScriptSeed.adding(seed, to: request))
    }

    /// Keeps a seed for the next try of its request. `input` is the ``LoopServices/longInput``.
    mutating func putBack(
        _ seeded: Seeded, for request: borrowing Request, in input: [UInt8],
        of session: SessionIndex, now: Instant
    ) {
        assert(waiting[session] == nil, "session \(session) has two waiting scripts")
        var kept = Seeded(seed: seeded.seed, bytes: [], triedAt: now)
        if Self.begins(input, with: request) { (kept.bytes, kept.input) = (seeded.bytes, input) }
        waiting[session] = kept
    }

    /// Frees the copies of requests that are no longer retried, such as those of closed connections.
    mutating func tick(now: Instant) {
        for (session, kept) in waiting
        where !kept.input.isEmpty && now.milliseconds(since: kept.triedAt) >= Self.copyMilliseconds
        {
            waiting[session] = Seeded(seed: kept.seed, bytes: [])
        }
    }

    private static func begins(_ input: [UInt8], with request: borrowing Request) -> Bool {
        input.span.extracting(first: request.bytes.count).isIdentical(to: request.bytes)
    }
}
