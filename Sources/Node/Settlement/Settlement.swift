import Primitives

/// The forwarding node's side of a settlement: whom it has asked, and when to ask again.
struct Settlement: Sendable {
    let startedAt: Instant
    /// Whether replies of the former leader can no longer be expected.
    var isLinkLost: Bool
    /// Whether a verdict has come. Requests that it left open wait for the former leader.
    var isDecided = false
    private var asked: (target: ForwardTarget, term: Term, at: Instant)?
    private var pauseMilliseconds = 100

    init(isLinkLost: Bool, now: Instant) { (self.isLinkLost, startedAt) = (isLinkLost, now) }

    /// Whether to send the query now: at once to a new leader, else with a backoff.
    mutating func shouldAsk(_ target: ForwardTarget, in term: Term, now: Instant) -> Bool {
        if let asked, asked.target == target, asked.term == term {
            guard now.milliseconds(since: asked.at) >= pauseMilliseconds else { return false }
            pauseMilliseconds = min(2 * pauseMilliseconds, 1000)
        }
        asked = (target, term, now)
        return true
    }
}
