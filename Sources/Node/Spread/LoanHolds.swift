import Primitives

/// The callers of `hold`, for whom the home shard's leader starts no loan. Holders and loans take turns, so that neither starves.
struct LoanHolds {
    /// A caller that still waits for its turn renews this in every retry.
    private static let waitingMilliseconds = 100
    /// A loan that holders have delayed starts a turn of three times that delay, up to this limit.
    private static let longestTurnMilliseconds = 250

    private var deadlines = SortedMap<UInt64, Instant>()
    private var isTurnOfLoan = false
    private var delayedSince: Instant?
    private var turnEndsAt = Instant.zero

    /// - Returns: Whether the hold is granted, or has ended.
    mutating func request(
        _ holder: UInt64, milliseconds: Int, isDrained: Bool, isLoanWanted: Bool, now: Instant
    ) -> Bool {
        guard milliseconds > 0 else {
            deadlines[holder] = nil
            return true
        }
        let mustYield = isTurnOfLoan && isLoanWanted || now < turnEndsAt
        guard deadlines[holder] != nil || !mustYield else { return false }
        deadlines[holder] = now.advanced(
            milliseconds: isDrained ? milliseconds : Self.waitingMilliseconds)
        if isDrained { isTurnOfLoan = true }
        return isDrained
    }

    /// Whether a loan may start now.
    mutating func takeTurn(now: Instant) -> Bool {
        deadlines.removeAll { $1 <= now }
        guard deadlines.isEmpty else {
            delayedSince = delayedSince ?? now
            return false
        }
        if let since = delayedSince.take() {
            turnEndsAt = now.advanced(
                milliseconds: min(3 * now.milliseconds(since: since), Self.longestTurnMilliseconds))
        }
        isTurnOfLoan = false
        return true
    }
}
