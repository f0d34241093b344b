import Commands
import Keyspace

extension GeoQuery {
    /// A member that lies in the area.
    struct Match {
        var position: Int
        var score: Double
        var meters: Double

        var positions: Range<Int> { position..<position + 1 }
    }

    /// How many members are tested before the work is counted again.
    private static let batchCount = 256

    /// The positions of the members that may lie in the area.
    func candidates(in elements: Elements) -> [Range<Int>] {
        (area?.cells ?? []).map { cell in
            let start = elements.count(below: cell.scores.lowerBound, orEqual: false)
            return start..<elements.count(below: cell.scores.upperBound, orEqual: false)
        }
    }

    /// The members to answer or store, in their order.
    ///
    /// - Throws: When the search would take too long.
    func matches(in elements: Elements, _ context: inout ExecutionContext) throws(CommandError)
        -> [Match]
    {
        guard let area else { return [] }
        let (limit, work) = (limit ?? .max, context.report.work)
        var matches: [Match] = []
        var testedCount = 0
        // Set when there are `limit` matches: only what comes before the last of them is still needed.
        var cutoff: Double?
        var hasEnough: Bool { takesAny && matches.count == limit }
        for var rest in candidates(in: elements) {
            while !rest.isEmpty, !hasEnough {
                elements.forEach(at: rest.prefix(Self.batchCount)) { _, score in
                    let position = rest.removeFirst()
                    testedCount += 1
                    guard let meters = area.distance(of: GeoCell(score: score).center) else {
                        return true
                    }
                    if let cutoff, !precedes(meters, cutoff) { return true }
                    matches.append(Match(position: position, score: score, meters: meters))
                    return !hasEnough
                }
                context.report.work = work
                try context.willPass(
                    testedCount + (takesAny ? 0 : rest.count),
                    of: context.hasElementLimits ? .sortedSet : .set)
                if matches.count / 2 >= limit {
                    keepFirst(limit, of: &matches)
                    cutoff = matches.last?.meters
                }
            }
        }
        if order != nil { keepFirst(limit, of: &matches) }
        return matches
    }

    private func precedes(_ meters: Double, _ other: Double) -> Bool {
        order == .last ? meters > other : meters < other
    }

    /// The sort is stable: members at the same distance stay in the order in which they were found.
    private func keepFirst(_ count: Int, of matches: inout [Match]) {
        matches.sort { precedes($0.meters, $1.meters) }
        matches.removeLast(max(0, matches.count - count))
    }
}
