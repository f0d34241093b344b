package import Primitives

/// What it costs to lead each shard, by its requests in the last period, per unit of its width (``ClusterMetadata/shardWidths``).
///
/// Costs are small whole numbers, and one changes only when it is clearly wrong. So a load that is even, or small, or only
/// jitters moves no leadership.
package struct ShardLoads: Sendable {
    private var costs = SortedMap<GroupID, Int>()
    /// Since the period began.
    private var requestCounts = SortedMap<GroupID, Int>()
    /// Requests a second in the last period, and their sum.
    private var lastRates = SortedMap<GroupID, Double>()
    private var totalRate = 0.0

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

    /// Whether the shard had `rate` requests a second, and so many that leaderships can't be spread evenly: more than half of
    /// a node's share.
    package func isHot(_ shard: GroupID, from rate: Int, nodeCount: Int) -> Bool {
        guard let own = lastRates[shard], nodeCount > 1 else { return false }
        return own >= Double(rate) && 2 * own * Double(nodeCount) > totalRate
    }

    /// The shard splits: what it has had says nothing of what it will get.
    package mutating func forget(_ shard: GroupID) {
        (lastRates[shard], requestCounts[shard], costs[shard]) = (nil, nil, nil)
    }

    /// Works the costs out again, from what was added in this time.
    package mutating func endPeriod(milliseconds: Int, widths: SortedMap<GroupID, Int>) {
        let shards = widths.keys
        let meanWidth = Double(widths.values.reduce(0, +)) / Double(max(1, shards.count))
        let rates = shards.map { Double(requestCounts[$0] ?? 0) * 1000 / Double(milliseconds) }
        totalRate = rates.reduce(0, +)
        let mean = totalRate / Double(max(1, shards.count))
        let base = max(mean, Self.leastRate)
        for (shard, rate) in zip(shards, rates) {
            lastRates[shard] = rate
            let density = rate * meanWidth / Double(widths[shard] ?? 1)
            let exact = Double(Self.usualCost) * (density + base) / (mean + base)
            guard abs(exact - Double(cost(of: shard))) >= Self.tolerance else { continue }
            costs[shard] = Int(exact.rounded())
        }
        requestCounts.removeAll()
    }
}
