import Primitives

/// What the filters of one path have computed in one document. It only saves work, and that equally on all replicas.
struct FilterCache {
    private struct Verdicts {
        var evaluationCount = 0
        /// By the offset of the value. Empty until the filter has been evaluated more often than there can be values.
        var byOffset: [Bool?] = []
    }

    private static var matcherCount: Int { 16 }

    /// The values of the absolute operands, once they are known.
    var absoluteOperands: [[Range<Int>]?] = []
    /// By the number of the filter; empty if the path doesn't ``JSONPath/sharesWork``.
    private var verdicts: [Verdicts] = []
    private var matchers: [(literal: [UInt8], matcher: RegexMatcher)] = []

    mutating func reset(for path: JSONPath) {
        absoluteOperands = Array(repeating: nil, count: path.absoluteOperandCount)
        verdicts = Array(repeating: Verdicts(), count: path.sharesWork ? path.filterCount : 0)
    }

    func hasVerdicts(ofFilter number: Int) -> Bool {
        number < verdicts.count && !verdicts[number].byOffset.isEmpty
    }

    func verdict(ofFilter number: Int, on node: JSONNode) -> Bool? {
        hasVerdicts(ofFilter: number) ? verdicts[number].byOffset[node.start] : nil
    }

    /// Filters that are nested behind `..` would otherwise take exponential time. The evaluations so far have paid for the table.
    mutating func note(
        _ verdict: Bool, ofFilter number: Int, on node: JSONNode, textByteCount: Int
    ) {
        guard number < verdicts.count else { return }
        verdicts[number].evaluationCount += 1
        guard verdicts[number].evaluationCount > textByteCount / 2 else { return }
        if verdicts[number].byOffset.isEmpty {
            verdicts[number].byOffset = Array(repeating: nil, count: textByteCount)
        }
        verdicts[number].byOffset[node.start] = verdict
    }

    /// `literal` is a canonical string, with its quotes.
    mutating func matcher(for literal: Span<UInt8>, meter: inout WorkMeter) throws(JSONError)
        -> RegexMatcher
    {
        try meter.charge(matchers.count * (WorkMeter.nodeWork + literal.count / 8))
        for entry in matchers {
            let known = entry.literal
            if known.span.isSame(as: literal) { return entry.matcher }
        }
        let matcher = try RegexMatcher(literal, meter: &meter)
        if matchers.count == Self.matcherCount { matchers.removeLast() }
        matchers.append(([UInt8](copying: literal), matcher))
        return matcher
    }
}
