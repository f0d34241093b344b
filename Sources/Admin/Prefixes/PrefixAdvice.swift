/// Whether spreading a prefix's keys over several shards would help, and why.
struct PrefixAdvice {
    enum Verdict: String {
        case spread
        /// Rules match all its keys already.
        case done
        /// A rule would refuse requests, or slow down `SORT` or a job queue.
        case keep
        /// Spreading would gain little.
        case leave
        case unknown
    }

    private static let worthwhileShare = 0.05
    /// A rule may multiply the work of a prefix's requests by this much.
    private static let tolerableFactor = 2.0
    /// Atomic requests that cost less than so many plain commands per second decide nothing.
    private static let negligibleCost = 100.0

    let verdict: Verdict
    let reason: String

    /// `refused` are the requests that its rule would make impossible, and `queue` is a job queue's prefix that the rule would match.
    /// `unpredictable` are the calls of cached scripts that any rule may refuse.
    init(
        _ prefix: KeyPrefix?, _ tally: PrefixTally, refused: [String], queue: String?,
        unpredictable: [String], seconds: Double, memoryShare: Double,
        requestShare: Double
    ) {
        // Atomic requests still run on the home shard, and their loans add to its load.
        let isMostlyAtomic = tally.atomicRequestCount * 2 > tally.requestCount
        let uses = tally.atomicUses.sorted().joined(separator: ", ") + tally.atomicCost.details
        let cost = tally.atomicCost.total
        let factor =
            (max(0, tally.requestCount - tally.atomicRequestCount) + cost)
            / max(1, tally.requestCount)
        var gains: [String] = []
        if memoryShare >= Self.worthwhileShare,
            tally.keyCount + tally.outlierCount >= Double(PrefixTally.manyKeys)
        {
            gains.append("\(Self.percent(memoryShare)) of memory")
        }
        if requestShare >= Self.worthwhileShare, !isMostlyAtomic,
            tally.requestedNames.count >= PrefixTally.manyKeys
        {
            gains.append("\(Self.percent(requestShare)) of requests")
        }
        let gain = gains.joined(separator: " and ")
        if !tally.hasHomeKeys {
            (verdict, reason) = (.done, "already spread")
        } else if !refused.isEmpty,
            refused.allSatisfy({ $0.hasPrefix("SORT") && $0.hasSuffix("pattern") })
        {
            let uses = refused.joined(separator: ", ")
            (verdict, reason) = (
                .keep, "a rule would slow down \(uses), and refuse it in scripts or with STORE"
            )
        } else if !refused.isEmpty {
            (verdict, reason) = (.keep, "a rule would refuse " + refused.joined(separator: ", "))
        } else if prefix?.isOfJobLibrary == true {
            (verdict, reason) = (.keep, "job libraries use this name, and are fastest on one shard")
        } else if Self.isQueue(prefix, tally) {
            let commands = tally.blockingCommands.sorted().joined(separator: ", ")
            (verdict, reason) = (.keep, "used like a job queue: \(commands) and \(uses)")
        } else if let queue {
            (verdict, reason) = (.keep, "a rule would also match the job queue \(queue)")
        } else if max(memoryShare, requestShare) < Self.worthwhileShare {
            (verdict, reason) = (
                .leave, "under \(Self.percent(Self.worthwhileShare)) of memory and requests"
            )
        } else if gains.isEmpty, isMostlyAtomic {
            (verdict, reason) = (
                .leave, "most of its requests would still run on the home shard: \(uses)"
            )
        } else if gains.isEmpty {
            (verdict, reason) = (.leave, "its load is on too few keys")
        } else if tally.slots.count == 1 {
            (verdict, reason) = (.leave, "\(gain), but one hash tag keeps its keys on one shard")
        } else if factor > Self.tolerableFactor, cost > Self.negligibleCost * max(1, seconds) {
            (verdict, reason) = (
                .leave,
                "\(gain), but its requests would cost about \(Int(min(factor, 1e9).rounded())) times as much: \(uses)"
            )
        } else if prefix?.rule == nil {
            (verdict, reason) = (.unknown, "\(gain), but no common prefix")
        } else if tally.requestCount == 0 {
            (verdict, reason) = (.unknown, "\(gain), but no request was sampled")
        } else if !unpredictable.isEmpty {
            let calls = unpredictable.joined(separator: ", ")
            (verdict, reason) = (.unknown, "\(gain), but a rule may refuse \(calls)")
        } else if !uses.isEmpty {
            (verdict, reason) = (.spread, "\(gain); several commits for \(uses)")
        } else {
            (verdict, reason) = (.spread, "\(gain); keys are used independently")
        }
    }

    static func isQueue(_ prefix: KeyPrefix?, _ tally: PrefixTally) -> Bool {
        prefix?.isOfJobLibrary == true
            || !tally.blockingCommands.isEmpty && !tally.atomicUses.isEmpty
    }

    private static func percent(_ share: Double) -> String {
        "\(Int((min(1, share) * 100).rounded())) %"
    }
}
