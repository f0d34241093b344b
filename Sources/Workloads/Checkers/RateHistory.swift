/// Says whether rate limits kept their word: no period has more than its maximum, whatever fails, and what is free
/// is allowed.
///
/// No order of the attempts has to be found: it is enough to know between which times each one was done.
package struct RateHistory: Sendable {
    /// By how much the shard clock may be late after changes of leaders, in milliseconds: it stands still while no
    /// node knows better.
    private static let latenessMilliseconds = 5_000

    private struct Attempt {
        var place: Int
        var cost: Int
        var invoked: UInt64
        var returned: UInt64
        /// `nil` while the outcome is unknown.
        var isAllowed: Bool?
    }

    private let attempts: [Attempt]
    private let bound: ExpiryBound
    /// What is wrong with the replies by themselves.
    private var fault: String?

    package init(_ history: [HistoryEntry], expiryBound: ExpiryBound) {
        bound = expiryBound
        var attempts: [Attempt] = []
        for (place, entry) in history.enumerated() where !entry.isRefused {
            guard case .rate(let operation) = entry.operation else { continue }
            let isAllowed = entry.reply.map { Self.isAllowed($0, cost: operation.cost) }
            if isAllowed == .some(nil) { fault = "an impossible reply: \(entry)" }
            attempts.append(
                Attempt(
                    place: place, cost: operation.cost, invoked: entry.invoked,
                    returned: entry.returned, isAllowed: isAllowed ?? nil))
        }
        self.attempts = attempts
    }

    /// `nil` for a reply that can't be.
    private static func isAllowed(_ reply: Reply, cost: Int) -> Bool? {
        guard case .array(let elements) = reply, elements.count == 4,
            case .integer(let allowed) = elements[0], case .integer(let remaining) = elements[1],
            case .integer(let wait) = elements[2], case .integer(let end) = elements[3],
            let least = RateOperation.limits.map(\.max).min(), 0...Int64(least) ~= remaining
        else { return nil }
        switch allowed {
        case 0: return cost > remaining && wait > 0 && wait <= end ? false : nil
        case 1: return wait == 0 && (cost == 0 || end > 0) ? true : nil
        default: return nil
        }
    }

    /// What is wrong; `nil` when nothing is.
    package func violation() -> String? {
        if let fault { return fault }
        for attempt in attempts where attempt.cost > 0 {
            switch attempt.isAllowed {
            case true?:
                for limit in RateOperation.limits {
                    let sum = certainSum(in: limit, from: attempt.invoked)
                    guard sum > limit.max else { continue }
                    return "\(sum) were allowed within \(limit.milliseconds) ms, and not at most "
                        + "\(limit.max), from attempt \(attempt.place) on"
                }
            case false?:
                let isFree = RateOperation.limits.allSatisfy {
                    possibleSum(in: $0, before: attempt) + attempt.cost <= $0.max
                }
                if isFree { return "attempt \(attempt.place) was not allowed, though all was free" }
            case nil: break
            }
        }
        return nil
    }

    /// How much was certainly allowed after `start` and before a period can have passed.
    private func certainSum(in limit: RateOperation.Limit, from start: UInt64) -> Int {
        let end = bound.earliestEnd(setAt: start, milliseconds: limit.milliseconds)
        return attempts.reduce(0) { sum, attempt in
            let isWithin = attempt.invoked >= start && attempt.returned < end
            return attempt.isAllowed == true && isWithin ? sum + attempt.cost : sum
        }
    }

    /// The most that can have been taken, and not be free yet, when `denied` was done.
    private func possibleSum(in limit: RateOperation.Limit, before denied: Attempt) -> Int {
        // Without clocks that can be relied on, nothing is sure to be free again.
        let hasClock = bound.unboundAfter.isEmpty
        let milliseconds =
            limit.milliseconds + limit.milliseconds / 64 + Self.latenessMilliseconds
        return attempts.reduce(0) { sum, attempt in
            guard attempt.isAllowed != false, attempt.invoked <= denied.returned else {
                return sum
            }
            let end = bound.latestEnd(seenBy: attempt.returned, remaining: milliseconds)
            return hasClock && end < denied.invoked ? sum : sum + attempt.cost
        }
    }
}
