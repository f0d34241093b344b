/// What clients saw of one key of a cache. Each write has a version of its own.
///
/// The key reads as its last value, or is absent if it may vanish. A value never comes back once it was replaced or missed.
package struct CachedKeyHistory: Sendable {
    package struct Attempt: Sendable {
        package var sent: UInt64
        package var answered = HistoryEntry.openEnd
        /// The version that it writes; `nil` for a read, and for a write that was refused.
        package var written: Int?
        /// The version that the reply shows, or ``CachedKeyHistory/absent``.
        package var found: Int?

        /// What the key held when the attempt was done.
        fileprivate var left: Int? { written ?? found }
    }

    package static let absent = 0

    /// Whether neither eviction nor expiry may remove the key.
    package let mustStay: Bool
    package var attempts: [Attempt]

    package init(mustStay: Bool, attempts: [Attempt] = []) {
        self.mustStay = mustStay
        self.attempts = attempts
    }

    /// The first reply that is wrong.
    ///
    /// - Parameter allowedLosses: What was answered in these times may have been undone, and proves nothing.
    /// - Returns: What is wrong with it.
    package func fault(allowedLosses: [ClosedRange<UInt64>] = []) -> String? {
        let known = attempts.filter { attempt in
            attempt.answered != HistoryEntry.openEnd
                && !allowedLosses.contains { $0.overlaps(attempt.sent...attempt.answered) }
        }
        for read in known {
            guard let found = read.found else { continue }
            let before = known.filter { $0.answered < read.sent }
            if let fault = fault(of: read, found: found, before: before) {
                return "at \(timeText(read.answered)) \(fault)"
            }
        }
        return nil
    }

    private func fault(of read: Attempt, found: Int, before: [Attempt]) -> String? {
        guard found != Self.absent else {
            guard mustStay, let last = before.last(where: { $0.left != Self.absent }) else {
                return nil
            }
            return "is gone, though it must stay and was there at \(timeText(last.answered))"
        }
        guard attempts.contains(where: { $0.written == found && $0.sent <= read.answered }) else {
            return "has version \(found), which nobody has written"
        }
        guard let since = before.filter({ $0.left == found }).map(\.answered).min(),
            let other = before.first(where: { $0.sent > since && $0.left != found })
        else { return nil }
        return "has version \(found) again, though it was "
            + (other.left == Self.absent ? "absent" : "replaced")
            + " at \(timeText(other.answered))"
    }
}
