import Primitives

/// The callers of `hold`, for whom the home shard's leader starts no loan. Holders and loans take turns, so that neither starves.
struct LoanHolds {
    /// A caller that still waits for its turn renews this in every retry.
    private static let waitingMilliseconds = 100

    private var deadlines = SortedMap<UInt64, Instant>()
    private var isTurnOfLoan = false

    /// - Returns: Whether the hold is granted, or has ended.
    mutating func request(
        _ holder: UInt64, milliseconds: Int, isDrained: Bool, isLoanWanted: Bool, now: Instant
    ) -> Bool {
        guard milliseconds > 0 else {
            deadlines[holder] = nil
            return true
        }
        guard deadlines[holder] != nil || !isTurnOfLoan || !isLoanWanted else { return false }
        deadlines[holder] = now.advanced(
            milliseconds: isDrained ? milliseconds : Self.waitingMilliseconds)
        if isDrained { isTurnOfLoan = true }
        return isDrained
    }

    /// Whether a loan may start now.
    mutating func takeTurn(now: Instant) -> Bool {
        deadlines.removeAll { $1 <= now }
        if deadlines.isEmpty { isTurnOfLoan = false }
        return deadlines.isEmpty
    }
}
