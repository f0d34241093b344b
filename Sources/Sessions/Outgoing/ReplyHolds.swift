import Primitives
import ShardState

/// Flow control for large forwarded replies, which arrive whether or not their client reads.
///
/// An event loop whose ``ClientBudget`` is exceeded asks the leaders to hold such replies. A hold lapses unless it is renewed, so a lost
/// release or a dead origin only delays them.
package struct ReplyHolds: Sendable {
    private static var renewalMilliseconds: Int { 100 }
    private static var lifeMilliseconds: Int { 1000 }

    /// When each origin last asked this event loop.
    private var holds = SortedMap<ForwardOrigin.Key, Instant>()
    /// When this event loop last asked the leaders; `nil` after the release.
    private var askedAt: Instant?

    package init() {}

    package var isIdle: Bool { holds.isEmpty && askedAt == nil }

    package func isHeld(_ origin: ForwardOrigin.Key) -> Bool { holds[origin] != nil }

    package mutating func receive(isHeld: Bool, from origin: ForwardOrigin.Key, now: Instant) {
        holds[origin] = isHeld ? now : nil
    }

    /// Ends the holds that have lapsed.
    ///
    /// - Returns: Whether the leaders must be told that this event loop wants, or no longer wants, a hold.
    package mutating func update(wantsHold: Bool, now: Instant) -> Bool {
        holds.removeAll { _, at in now.milliseconds(since: at) >= Self.lifeMilliseconds }
        let isChange = wantsHold == (askedAt == nil)
        guard isChange || now.milliseconds(since: askedAt ?? now) >= Self.renewalMilliseconds else {
            return false
        }
        askedAt = wantsHold ? now : nil
        return true
    }
}
