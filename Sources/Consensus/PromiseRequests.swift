import Primitives

/// Chooses how long a leader asks its followers to withhold their votes after each heartbeat.
///
/// A short promise allows an ``EarlyElection`` sooner, but the lease must last until it is renewed. The request therefore follows the
/// slowest recent renewal, and grows on a slow network or a busy machine.
struct PromiseRequests: Sendable {
    /// A slow renewal counts for one to two of these periods.
    private static let periodMilliseconds = 2000

    private var slowestMilliseconds = 0
    private var previousSlowestMilliseconds = 0
    private var periodEnd = Instant.zero
    /// The latest end of any promise that was requested.
    private var promisedUntil = Instant.zero

    /// Records that a round was confirmed, and replaces the lease that counted from `start`.
    mutating func renewed(leaseFrom start: Instant, now: Instant) {
        if now >= periodEnd {
            previousSlowestMilliseconds = slowestMilliseconds
            slowestMilliseconds = 0
            periodEnd = now.advanced(milliseconds: Self.periodMilliseconds)
        }
        slowestMilliseconds = max(slowestMilliseconds, now.milliseconds(since: start))
    }

    /// The promise in milliseconds on which the lease of a round sent now may rely, and the promise to request in that round.
    ///
    /// A response also confirms earlier rounds that the follower may have missed, so the request covers their leases too.
    mutating func next(_ settings: RaftSettings, now: Instant) -> (relied: Int, requested: UInt16) {
        let heartbeat = settings.heartbeatMilliseconds
        let slowest = max(heartbeat, slowestMilliseconds, previousSlowestMilliseconds)
        let relied = min(slowest * 10 / 9 + heartbeat, settings.electionMilliseconds)
        let end = now.advanced(milliseconds: relied)
        guard end >= promisedUntil else {
            return (relied, UInt16(clamping: promisedUntil.milliseconds(since: now) + 1))
        }
        promisedUntil = end
        return (relied, UInt16(clamping: relied))
    }
}
