import Primitives

/// Limits the costly requests that a leader has logged and not yet applied.
///
/// A logged request must run, and delays every later write of its shard. Its size doesn't reveal its cost: 100 KB of `EVALSHA` can take
/// seconds. So the ``DispatchTable/Row/isMetered`` requests are admitted in *rounds*, whose size follows the measured cost of the earlier
/// ones. Others wait in their sessions, which take turns, and can be dropped if their clients leave.
///
/// Invariant: only the requests of the current and the previous round are unresolved.
struct WorkWindow {
    /// Nothing is known of a burst's cost, so this many requests of a few milliseconds must be tolerable.
    private static var firstRoundSize: Int { 32 }
    private static var growthFactor: Int { 4 }
    /// The round size halves after this long without a wait, because cheap requests say nothing about a later burst.
    private static var halfLifeMilliseconds: Int { 1000 }

    private var roundSize = firstRoundSize
    /// How many more requests the current round takes.
    private var remaining = firstRoundSize
    /// The shard's last operation when the current round began.
    private var previousEnd: UInt64 = 0
    /// The last operation before the latest metered request.
    private var latestStart: UInt64?
    /// How many requests of earlier rounds ``work`` is yet to be divided among.
    private var unmeasuredCount = 0
    private var work = 0
    private var hasWaited = false
    private var shrinksAt = Instant.zero
    /// When a round last began for which requests had waited.
    private var relievedAt: Instant?

    /// Whether ``admit(after:resolved:roundWork:now:)`` would succeed. If not, a request counts as waiting.
    mutating func poll(resolved: UInt64) -> Bool {
        if remaining > 0 || resolved >= previousEnd { return true }
        hasWaited = true
        return false
    }

    /// Whether requests wait for the window, and it advances.
    func isCongested(now: Instant) -> Bool {
        relievedAt.map { now.milliseconds(since: $0) < Self.halfLifeMilliseconds } ?? false
    }

    /// Admits one request, or returns `false` if it must wait.
    ///
    /// - Parameters:
    ///   - last: The number of the shard's last operation.
    ///   - resolved: That of the last one whose reply is decided.
    ///   - roundWork: The work that a round should cause.
    ///   - now: The time.
    /// - Returns: Whether the request may be logged.
    @inline(__always)
    mutating func admit(after last: UInt64, resolved: UInt64, roundWork: Int, now: Instant) -> Bool
    {
        guard remaining > 0 || beginRound(after: last, resolved: resolved, roundWork, now) else {
            return false
        }
        remaining &-= 1
        latestStart = last
        return true
    }

    /// Counts the work of applying a part of the log, unless no metered request is unresolved.
    @inline(__always)
    mutating func note(work added: Int, resolved: UInt64) {
        if let latestStart, resolved <= latestStart { work &+= added }
    }

    /// Shrinks a window that is larger than its requests have needed.
    @inline(__always)
    mutating func age(now: Instant) {
        if roundSize > Self.firstRoundSize, now >= shrinksAt { shrink(now: now) }
    }

    @inline(never)
    private mutating func shrink(now: Instant) {
        let halvings = 1 + min(now.milliseconds(since: shrinksAt) / Self.halfLifeMilliseconds, 32)
        let size = max(roundSize >> halvings, Self.firstRoundSize)
        // Keeps the round's count of admitted requests, which the measurement needs.
        unmeasuredCount += roundSize - remaining - (size - min(remaining, size))
        (roundSize, remaining) = (size, min(remaining, size))
        shrinksAt = now.advanced(milliseconds: Self.halfLifeMilliseconds)
    }

    @inline(never)
    private mutating func beginRound(
        after last: UInt64, resolved: UInt64, _ roundWork: Int, _ now: Instant
    ) -> Bool {
        guard poll(resolved: resolved) else { return false }
        let isDrained = latestStart.map { resolved > $0 } ?? true
        let measuredCount = unmeasuredCount + (isDrained ? roundSize : 0)
        unmeasuredCount = isDrained ? 0 : roundSize
        if hasWaited {
            (relievedAt, shrinksAt) = (now, now.advanced(milliseconds: Self.halfLifeMilliseconds))
        }
        let wanted = hasWaited ? roundSize * Self.growthFactor : roundSize
        let affordable = measuredCount > 0 ? measuredCount * roundWork / max(work, 1) : roundSize
        roundSize = max(min(wanted, affordable), 1)
        (remaining, previousEnd, hasWaited) = (roundSize, last, false)
        if measuredCount > 0 { work = 0 }
        assert(unmeasuredCount >= 0, "\(unmeasuredCount) requests are unmeasured")
        return true
    }
}
