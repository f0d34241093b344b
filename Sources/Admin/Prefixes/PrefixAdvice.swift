/// Whether spreading a prefix's keys over several shards would help, and why.
struct PrefixAdvice {
    enum Verdict: String {
        case spread
        /// Its keys must stay on one shard.
        case keep
        /// Spreading would gain little.
        case leave
        case unknown
    }

    private static let worthwhileShare = 0.05
    private static let partnerLimit = 4

    let verdict: Verdict
    let reason: String

    /// `partners` are the other prefixes in its atomic requests.
    init(
        _ prefix: KeyPrefix?, _ tally: PrefixTally, partners: [String], memoryShare: Double,
        requestShare: Double
    ) {
        var gains: [String] = []
        if memoryShare >= Self.worthwhileShare,
            tally.keyCount + tally.outlierCount >= Double(PrefixTally.manyKeys)
        {
            gains.append("\(Self.percent(memoryShare)) of memory")
        }
        if requestShare >= Self.worthwhileShare, tally.requestedNames.count >= PrefixTally.manyKeys
        {
            gains.append("\(Self.percent(requestShare)) of requests")
        }
        let gain = gains.joined(separator: " and ")
        if tally.isConstrained {
            (verdict, reason) = (.keep, Self.constraints(of: tally, partners: partners))
        } else if prefix?.isOfJobLibrary == true {
            (verdict, reason) = (.keep, "job libraries use this name, and need one shard")
        } else if max(memoryShare, requestShare) < Self.worthwhileShare {
            (verdict, reason) = (
                .leave, "under \(Self.percent(Self.worthwhileShare)) of memory and requests"
            )
        } else if gains.isEmpty {
            (verdict, reason) = (.leave, "its load is on too few keys")
        } else if prefix == nil || prefix?.kind == .binary {
            (verdict, reason) = (.unknown, "\(gain), but no common prefix")
        } else if tally.requestCount == 0 {
            (verdict, reason) = (.unknown, "\(gain), but no request was sampled")
        } else {
            (verdict, reason) = (.spread, "\(gain); keys are used independently")
        }
    }

    private static func constraints(of tally: PrefixTally, partners: [String]) -> String {
        var reasons: [String] = []
        if !tally.blockingCommands.isEmpty {
            reasons.append(
                "clients block in " + tally.blockingCommands.sorted().joined(separator: ", "))
        }
        if !tally.atomicUses.isEmpty {
            var others = partners.prefix(partnerLimit).joined(separator: ", ")
            if partners.count > partnerLimit {
                others += " and \(partners.count - partnerLimit) more"
            }
            reasons.append(
                (partners.isEmpty ? "keys are used together in " : "used with \(others) in ")
                    + tally.atomicUses.sorted().joined(separator: ", "))
        }
        return reasons.joined(separator: "; ")
    }

    private static func percent(_ share: Double) -> String {
        "\(Int((min(1, share) * 100).rounded())) %"
    }
}
