/// Spreads leaderships over nodes by their weights. Nodes and shards are named by their places in lists.
struct LeaderBalance {
    struct Shard {
        var leader: Int
        /// The nodes that may lead it.
        var hosts: [Int]
        var preferred: Int
        var cost = 1
    }

    private let weights: [Double]
    private(set) var shards: [Shard]
    /// For each node, the cost of what it leads.
    private var loads: [Int]

    init(weights: [Int], shards: [Shard]) {
        self.weights = weights.map { max(Double($0), 0.001) }
        self.shards = shards
        loads = weights.map { _ in 0 }
        for shard in shards { loads[shard.leader] += shard.cost }
    }

    func fullness(_ node: Int) -> Double { Double(loads[node]) / weights[node] }

    /// Gives a shard to the least busy of its homes, if its leader is none of them.
    ///
    /// - Returns: Whether it has moved.
    mutating func relocateIfMisplaced(_ shard: Int) -> Bool {
        guard !shards[shard].hosts.contains(shards[shard].leader),
            let node = shards[shard].hosts.min(by: { fullness($0) < fullness($1) })
        else { return false }
        loads[shards[shard].leader] -= shards[shard].cost
        loads[node] += shards[shard].cost
        shards[shard].leader = node
        return true
    }

    /// Applies the shortest chain of transfers that takes a leadership from a busy node, by way of others if need be, to one
    /// that is less busy. All shards of a chain cost the same, so that only its ends change.
    ///
    /// - Returns: Whether there was one. Each lowers the sum of the squared loads, each divided by its node's weight.
    mutating func improve() -> Bool {
        var led = [[Int]](repeating: [], count: loads.count)
        var isHome = [Bool](repeating: false, count: loads.count)
        for (index, shard) in shards.enumerated() {
            led[shard.leader].append(index)
            for node in shard.hosts { isHome[node] = true }
        }
        for source in loads.indices.sorted(by: { (fullness($1), $0) < (fullness($0), $1) }) {
            var last = 0
            for cost in led[source].map({ shards[$0].cost }).sorted(by: >) where cost != last {
                last = cost
                let ends = loads.indices.filter { isHome[$0] && gains(cost, from: source, to: $0) }
                if !ends.isEmpty, handOn(cost, from: source, to: ends, led: led) { return true }
            }
        }
        return false
    }

    private func gains(_ cost: Int, from source: Int, to end: Int) -> Bool {
        Double(2 * loads[source] - cost) * weights[end]
            > Double(2 * loads[end] + cost) * weights[source]
    }

    /// - Returns: Whether a chain leads to one of the ends.
    private mutating func handOn(_ cost: Int, from source: Int, to ends: [Int], led: [[Int]])
        -> Bool
    {
        let steps = chains(from: source, cost: cost, led: led)
        let best = ends.filter { steps[$0] != nil }.min {
            (steps[$0]?.length ?? 0, fullness($0), $0) < (steps[$1]?.length ?? 0, fullness($1), $1)
        }
        guard var node = best else { return false }
        loads[source] -= cost
        loads[node] += cost
        while let step = steps[node] {
            shards[step.shard].leader = node
            node = step.from
        }
        return true
    }

    /// The last step of a shortest chain.
    private struct Step {
        var shard: Int
        var from: Int
        var length: Int
    }

    /// For each node that a leadership of this cost can reach from `source`, how.
    private func chains(from source: Int, cost: Int, led: [[Int]]) -> [Step?] {
        var steps = [Step?](repeating: nil, count: loads.count)
        var queue = [source]
        var next = 0
        while next < queue.count {
            let from = queue[next]
            next += 1
            let length = (steps[from]?.length ?? 0) + 1
            var reached: [Int] = []
            // Best is a shard that goes to its preferred leader, worst one that leaves it.
            func rank(_ shard: Int, _ node: Int) -> Int {
                shards[shard].preferred == node ? 0 : shards[shard].preferred != from ? 1 : 2
            }
            for shard in led[from] where shards[shard].cost == cost {
                for node in shards[shard].hosts where node != source {
                    if let step = steps[node] {
                        guard step.from == from, rank(shard, node) < rank(step.shard, node) else {
                            continue
                        }
                    } else {
                        reached.append(node)
                    }
                    steps[node] = Step(shard: shard, from: from, length: length)
                }
            }
            queue += reached.sorted()
        }
        return steps
    }
}
