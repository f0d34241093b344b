import Keyspace
import Primitives
import Sessions
import ShardState

/// A leader's record of the requests that may end in a detour, because a script can use undeclared keys (docs/internals/spread.md).
///
/// Invariant: while a session has a chain on a shard, the shard has admitted nothing else of it since the chain's head.
/// A detour refuses all later requests of its connection, so it would otherwise repeat some.
struct RequestChains {
    struct Chain {
        fileprivate let session: SessionReference
        fileprivate let first: UInt64
        fileprivate var last: UInt64
        /// Whether all replicas would drop a further request.
        fileprivate(set) var mayGrow: Bool
        /// That of each request.
        fileprivate var fingerprints: [(sequence: UInt64, value: UInt64)] = []
    }

    private struct Lesson {
        let fingerprint: UInt64
        let keys: [[UInt8]]
        let runCount: Int
        var usedAt: Instant
        /// Whether its request was admitted, so that an equal one is a new request.
        var isSpent = false
    }

    /// A script that follows a linked list reveals one key per run.
    static let runLimit = 256
    private static let lessonMilliseconds = 5000
    private static let rivalMilliseconds = 200

    private var chains = SortedMap<Int, Chain>()
    /// The keys that each session's last detour at the home shard has revealed.
    private var lessons = SortedMap<SessionIndex, Lesson>()

    var isEmpty: Bool { chains.isEmpty }

    func chain(of session: SessionIndex, on shard: ShardIndex) -> Chain? {
        chains[Self.key(session, shard)]
    }

    mutating func end(of session: SessionIndex, on shard: ShardIndex) {
        chains[Self.key(session, shard)] = nil
    }

    mutating func add(
        _ sequence: UInt64, fingerprint: UInt64, mayGrow: Bool, of session: SessionReference,
        on shard: ShardIndex
    ) {
        let key = Self.key(session.index, shard)
        var chain =
            chains[key].take()
            ?? Chain(session: session, first: sequence, last: sequence, mayGrow: mayGrow)
        (chain.last, chain.mayGrow) = (sequence, mayGrow)
        chain.fingerprints.append((sequence, fingerprint))
        chains[key] = chain
    }

    /// Whether the request and all later ones of its connection can be resent.
    func allowsDetour(of ticket: ReplyTicket, on shard: ShardIndex, dropsChain: Bool) -> Bool {
        guard let chain = chain(of: ticket.session.index, on: shard),
            chain.session == ticket.session
        else { return false }
        return dropsChain ? ticket.sequence >= chain.first : ticket.sequence == chain.last
    }

    mutating func learn(
        _ keys: [[UInt8]], of ticket: ReplyTicket, on shard: ShardIndex, now: Instant
    ) {
        let session = ticket.session.index
        guard
            let fingerprint = chain(of: session, on: shard)?.fingerprints.first(where: {
                $0.sequence == ticket.sequence
            })?.value
        else { return }
        let earlier = lessons[session].flatMap { $0.fingerprint == fingerprint ? $0 : nil }
        let all = NameTable((earlier?.keys ?? []) + keys)
        lessons[session] = Lesson(
            fingerprint: fingerprint, keys: all.items.map(\.name),
            runCount: (earlier?.runCount ?? 0) + 1, usedAt: now)
    }

    /// What the earlier runs of a request have revealed, and how many there were.
    mutating func lesson(of session: SessionIndex, fingerprint: UInt64, now: Instant) -> (
        keys: [[UInt8]], runCount: Int
    )? {
        guard let lesson = lessons[session], lesson.fingerprint == fingerprint, !lesson.isSpent
        else {
            lessons[session] = nil
            return nil
        }
        lessons[session]?.usedAt = now
        return (lesson.keys, lesson.runCount)
    }

    /// Whether another request has needed the same key in more runs. Scripts that name keys after a counter all want the same
    /// one, and only the first to run gets it.
    func hasOlderRival(_ session: SessionIndex, now: Instant) -> Bool {
        guard let own = lessons[session], !own.isSpent else { return false }
        return lessons.contains { _, other in
            !other.isSpent && other.runCount > own.runCount && other.keys.last == own.keys.last
                && now.milliseconds(since: other.usedAt) < Self.rivalMilliseconds
        }
    }

    /// The request was admitted or refused. Another detour would continue its lesson.
    mutating func spendLesson(of session: SessionIndex) { lessons[session]?.isSpent = true }

    mutating func removeOld(now: Instant, isOpen: (SessionReference) -> Bool) {
        lessons.removeAll { now.milliseconds(since: $1.usedAt) >= Self.lessonMilliseconds }
        chains.removeAll { !isOpen($1.session) }
    }

    private static func key(_ session: SessionIndex, _ shard: ShardIndex) -> Int {
        session.rawValue << 32 | shard.rawValue
    }
}
