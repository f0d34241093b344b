import CatchUp
import Primitives

/// Decides when the replicas' periodic tasks run. Each `take` method reports a task as due once, and restarts its interval.
struct PeriodicTimers {
    private let startedAt: Instant
    private var statusAt = Instant.zero
    private var expiryAt = Instant.zero
    private var movesAt = Instant.zero
    private var retentionAt = Instant.zero

    init(now: Instant) { startedAt = now }

    func uptimeMilliseconds(now: Instant) -> Int { now.milliseconds(since: startedAt) }

    /// Full status reports are more frequent after a start, while the control plane waits for the replicas to catch up.
    mutating func takeStatus(now: Instant) -> Bool {
        let interval = uptimeMilliseconds(now: now) < 10_000 ? 100 : 1000
        return Self.take(&statusAt, interval: interval, now: now) != nil
    }

    /// The status report of an event loop whose WAL is slow to open.
    mutating func takeClosedLogStatus(now: Instant) -> Bool {
        uptimeMilliseconds(now: now) >= 500 && Self.take(&statusAt, interval: 1000, now: now) != nil
    }

    /// Due every 100 ms, even if a tick is slightly early.
    mutating func takeExpiry(now: Instant) -> Bool {
        Self.take(&expiryAt, interval: 95, now: now) != nil
    }

    mutating func makeExpiryDue() { expiryAt = .zero }

    /// Returns the milliseconds since replica moves were last advanced; `nil` if that isn't due.
    mutating func takeMoves(now: Instant) -> Int? { Self.take(&movesAt, interval: 100, now: now) }

    mutating func takeRetention(now: Instant) -> Bool {
        Self.take(&retentionAt, interval: RetentionPlan.intervalMilliseconds, now: now) != nil
    }

    private static func take(_ last: inout Instant, interval: Int, now: Instant) -> Int? {
        let elapsed = now.milliseconds(since: last)
        guard elapsed >= interval else { return nil }
        last = now
        return elapsed
    }
}
