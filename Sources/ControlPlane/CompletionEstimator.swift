package import Primitives

/// Estimates when some work ends, from how fast its remainder has shrunk recently.
///
/// The rate is measured between changes of the remainder. So a wait before the work begins does not dilute it, and coarse
/// steps, such as whole percents, do not distort it.
package struct CompletionEstimator: Sendable {
    private static let changeLimit = 12
    private static let leastSpanMilliseconds = 500
    /// The work has stalled after this time without a change, or after twice the usual interval if that is longer.
    private static let stallMilliseconds = 3000
    private static let longestSeconds = 1e9

    package private(set) var remainder: Int?
    private var changes: [(remainder: Int, at: Instant)] = []

    package init() {}

    package mutating func record(remainder: Int, now: Instant) {
        defer { self.remainder = remainder }
        guard let previous = self.remainder, previous != remainder else { return }
        if hasStalled(now: now) { changes.removeAll() }
        changes.append((remainder, now))
        if changes.count > Self.changeLimit { changes.removeFirst() }
    }

    /// Units per second; `nil` until it is measured, and while the remainder stalls or grows.
    package func rate(now: Instant) -> Double? {
        guard let first = changes.first, let last = changes.last,
            last.remainder < first.remainder, !hasStalled(now: now)
        else { return nil }
        // Work that keeps arriving changes the remainder even when none is done.
        let earlier = changes.last { last.at.milliseconds(since: $0.at) >= Self.stallMilliseconds }
        let span = last.at.milliseconds(since: first.at)
        guard span >= Self.leastSpanMilliseconds, last.remainder < (earlier ?? first).remainder
        else { return nil }
        return 1000 * Double(first.remainder - last.remainder) / Double(span)
    }

    package func seconds(now: Instant) -> Int? {
        guard let remainder, remainder > 0, let rate = rate(now: now) else { return nil }
        return Int(min(Self.longestSeconds, Double(remainder) / rate).rounded(.up))
    }

    private func hasStalled(now: Instant) -> Bool {
        guard changes.count > 1, let first = changes.first, let last = changes.last else {
            return false
        }
        let interval = last.at.milliseconds(since: first.at) / (changes.count - 1)
        return now.milliseconds(since: last.at) > max(Self.stallMilliseconds, 2 * interval)
    }
}
