import DequeModule
import Primitives
import Sessions

/// Matches the heartbeat rounds of one shard's leader to the sessions that wait for them. It replaces the leader lease, unless
/// `raft.reads` asks for that.
///
/// Invariant: a quorum has answered a round that was sent after every ticket below ``limit`` was issued. That stays true in later terms.
struct ReadConfirmation {
    private var rounds = Deque<(number: UInt64, limit: ReadTicket)>()
    private var waiters: [(session: SessionReference, ticket: ReadTicket)] = []
    private var lastSentAt = Instant.zero

    private(set) var limit = ReadTicket.first
    /// Whether a request has a ticket that no round so far covers.
    private(set) var needsRound = false

    /// Asks for a round that covers `ticket`, and for `session` to be resumed then.
    mutating func request(_ ticket: ReadTicket, for session: SessionReference?) {
        assert(limit <= ticket && ticket != .unissued, "a ticket that no round can confirm")
        if let session { waiters.append((session, ticket)) }
        if ticket >= rounds.last?.limit ?? limit { needsRound = true }
    }

    /// A round waits for the answer to the previous one, but not for long. So rounds are shared on a fast network, and overlap on a slow one.
    func isRoundDue(now: Instant) -> Bool {
        needsRound && rounds.count < Self.roundLimit
            && now.nanoseconds(since: lastSentAt) >= UInt64(rounds.count) * Self.spacingNanoseconds
    }

    /// Round `number` is sent after all tickets below `limit` were issued.
    mutating func noteRound(_ number: UInt64, limit: ReadTicket, now: Instant) {
        assert(rounds.last.map { $0.number <= number && $0.limit <= limit } ?? true)
        rounds.append((number, limit))
        (needsRound, lastSentAt) = (false, now)
    }

    /// A quorum has answered all rounds up to `number`.
    mutating func confirm(through number: UInt64, _ connections: inout Connections) {
        while let first = rounds.first, first.number <= number {
            limit = rounds.removeFirst().limit
        }
        waiters.removeAll { [limit] session, ticket in
            if ticket < limit { connections.endConfirmationWait(of: session) }
            return ticket < limit
        }
    }

    /// The leadership has ended, so the waiting requests must be routed again.
    mutating func cancel(_ connections: inout Connections) {
        for (session, _) in exchange(&waiters, with: []) {
            connections.endConfirmationWait(of: session)
        }
        rounds.removeAll()
        needsRound = false
    }

    private static var roundLimit: Int { 16 }
    private static var spacingNanoseconds: UInt64 { 500_000 }
}
