package import Primitives

/// What it costs to lead each shard, by its requests in the last period.
///
/// Costs are small whole numbers, and one changes only when it is clearly wrong. So a load that is even, or small, or only
/// jitters moves no leadership.
package struct ShardLoads: Sendable {
    private var costs = SortedMap<GroupID, Int>()
    /// Since the period began.
    private var requestCounts = SortedMap<GroupID, Int>()

    /// The cost of a shard with the mean load. Half of it is for being there at all.
    private static let usualCost = 2
    /// Requests a second that are too few to tell shards apart by.
    private static let leastRate = 1000.0
    /// By so much a cost must be wrong.
    private static let tolerance = 0.75

    package init() {}

    package func cost(of shard: GroupID) -> Int { costs[shard] ?? Self.usualCost }

    package mutating func add(requestCount: Int, of shard: GroupID) {
        requestCounts[shard, default: 0] += requestCount
    }

    /// Works the costs out again, from what was added in this time.
    package mutating func endPeriod(milliseconds: Int, shards: [GroupID]) {
        let rates = shards.map { Double(requestCounts[$0] ?? 0) * 1000 / Double(milliseconds) }
        let mean = rates.reduce(0, +) / Double(max(1, shards.count))
        let base = max(mean, Self.leastRate)
        for (shard, rate) in zip(shards, rates) {
            let exact = Double(Self.usualCost) * (rate + base) / (mean + base)
            guard abs(exact - Double(cost(of: shard))) >= Self.tolerance else { continue }
            costs[shard] = Int(exact.rounded())
        }
        requestCounts.removeAll()
    }
}
