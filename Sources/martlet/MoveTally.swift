/// Counts the keys of a move across leader changes. Each leader of the home shard counts from zero.
struct MoveTally {
    private var earlierCount = 0
    private var leaderCount: Int?
    private var leaderTerm: Int64?
    /// Whether the count may lack keys that a leader moved after its last answer.
    private(set) var isLowerBound = false

    var count: Int { earlierCount + (leaderCount ?? 0) }

    /// Adds a leader's answer. When a move is undone, the leader continues its count, so the first answer is the baseline.
    mutating func add(_ movedCount: Int, term: Int64?, isUndoing: Bool) {
        if let leaderCount, term != leaderTerm || movedCount < leaderCount {
            earlierCount += leaderCount
            isLowerBound = true
        } else if leaderCount == nil, isUndoing {
            earlierCount = -movedCount
        }
        (leaderCount, leaderTerm) = (movedCount, term)
    }
}
