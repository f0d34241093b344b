import Primitives

/// Tells whether a counter of refusals has risen lately.
package struct RecentRefusals: Sendable {
    /// A refused client may retry only every few seconds.
    private static var windowMilliseconds: Int { 10_000 }

    private var count = 0
    private var roseAt: Instant?

    package init() {}

    /// Takes the counter's value, which never falls, and returns whether a call within the last ten seconds saw it rise.
    package mutating func observe(_ count: Int, now: Instant) -> Bool {
        assert(count >= self.count, "the counter fell from \(self.count) to \(count)")
        if count > self.count { (self.count, roseAt) = (count, now) }
        return roseAt.map { now.milliseconds(since: $0) < Self.windowMilliseconds } ?? false
    }
}
