extension [HistoryEntry] {
    /// The same history with one attempt for each transaction under `ONCE` that had an unknown outcome.
    ///
    /// Such a transaction is done at one moment at most, between its first attempt and its first reply. What it answered
    /// matters only if a client has seen that: else each order of such transactions would be another state, and a search would
    /// try them all.
    func withRepetitionsJoined() -> [HistoryEntry] {
        var history = self
        for first in indices.sorted(by: { self[$0].invoked < self[$1].invoked }) {
            guard case .once(_, let operations) = history[first].operation,
                !history[first].isKnown, !history[first].isRefused
            else { continue }
            let attempts = indices.filter { self[$0].operation == self[first].operation }
            for place in attempts where !self[place].isKnown { history[place].isRefused = true }
            let answered = attempts.filter { self[$0].isKnown }
            guard let known = answered.min(by: { self[$0].returned < self[$1].returned }) else {
                history[first].isRefused = false
                history[first].operation = .transaction(operations)
                continue
            }
            guard self[first].invoked < self[known].invoked else { continue }
            history[known].invoked = self[first].invoked
            history[known].predecessor = self[first].predecessor
        }
        return history
    }
}
