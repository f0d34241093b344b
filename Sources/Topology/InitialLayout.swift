import Primitives

/// Assigns the replicas of a new cluster to nodes, which are named by their indexes.
///
/// The priorities are those of ``Balance``, so that it finds nothing to move afterwards: spares get only replicas that fit
/// nowhere else, a shard's replicas lie in as many zones as possible and in one of the ``ReplicaSets``, and nodes get shares by their weights.
struct InitialLayout {
    /// For each shard, the nodes that hold its replicas.
    private(set) var hosts: [[Int]] = []
    private let weights: [Int]
    private let zones: [Int]
    private var loads: [Int]

    init(labels: [NodeLabels], shardCount: Int, replicaCount: Int) {
        precondition(
            replicaCount <= labels.count, "\(replicaCount) replicas, \(labels.count) nodes")
        weights = labels.map(\.weight)
        zones = ZoneSpread.zoneIndexes(of: labels)
        loads = labels.map { _ in 0 }
        placeGreedily(shardCount: shardCount, replicaCount: replicaCount)
        // The sets follow the placement, so a round may change them.
        for _ in 0..<Self.roundLimit {
            let before = hosts
            let sets = ReplicaSets(zones: zones, weights: weights, size: replicaCount, hosts: hosts)
            regroup(into: sets)
            while evenOut(sets, acrossSets: false) {}
            if hosts == before { _ = evenOut(sets, acrossSets: true) }
            if hosts == before { break }
        }
    }

    private static let roundLimit = 32

    private mutating func regroup(into sets: ReplicaSets) {
        let regrouping = Regrouping(
            sets, shards: hosts.map { Regrouping.Shard(holders: $0, cost: 1) }, zones: zones,
            weights: weights, gap: 0, allows: { _, _ in true })
        for (shard, steps) in regrouping.steps.enumerated() {
            for (giver, taker) in steps {
                hosts[shard] = hosts[shard].map { $0 == giver ? taker : $0 }
                loads[giver] -= 1
                loads[taker] += 1
            }
        }
    }

    /// Ties go to larger zones, which cannot catch up later because they get one replica of a shard. Further ties go to the
    /// nodes that share the fewest shards, which keeps clusters without replica sets even.
    private mutating func placeGreedily(shardCount: Int, replicaCount: Int) {
        let nodeCount = loads.count
        var shared = [[Int]](repeating: Array(repeating: 0, count: nodeCount), count: nodeCount)
        let zoneSizes: [Int] = zones.map { zone in zones.count { $0 == zone } }
        for shard in 0..<shardCount {
            var chosen: [Int] = []
            func rank(_ node: Int) -> (Int, Int, Double, Int, Int, Int) {
                let neighbourCount: Int = chosen.count { zones[$0] == zones[node] }
                let sharedCount: Int = chosen.reduce(0) { $0 + shared[node][$1] }
                let turn: Int = (node + nodeCount * shardCount - shard) % nodeCount
                return (
                    weights[node] == 0 ? 1 : 0, neighbourCount, fullness(node, with: 0.5),
                    -zoneSizes[node], sharedCount, turn
                )
            }
            while chosen.count < replicaCount,
                let best = loads.indices.filter({ !chosen.contains($0) })
                    .min(by: { rank($0) < rank($1) })
            {
                for other in chosen {
                    shared[best][other] += 1
                    shared[other][best] += 1
                }
                loads[best] += 1
                chosen.append(best)
            }
            hosts.append(chosen)
        }
    }

    /// Moves replicas to emptier nodes where zones or weights have led the greedy pass astray.
    ///
    /// - Returns: Whether any moved. Each move lowers the sum of the squared loads, each divided by its node's weight.
    private mutating func evenOut(_ sets: ReplicaSets, acrossSets: Bool) -> Bool {
        var hasMoved = false
        for shard in hosts.indices {
            for (place, giver) in hosts[shard].enumerated() where weights[giver] > 0 {
                let takers = loads.indices.filter { node in
                    weights[node] > 0 && fullness(node, with: 0.5) < fullness(giver, with: -0.5)
                        && !hosts[shard].contains(node)
                        && sets.allowsMove(
                            from: giver, to: node, holders: hosts[shard], acrossSets: acrossSets)
                }
                let best = takers.min { fullness($0, with: 0.5) < fullness($1, with: 0.5) }
                guard let best else { continue }
                hosts[shard][place] = best
                loads[giver] -= 1
                loads[best] += 1
                hasMoved = true
            }
        }
        return hasMoved
    }

    private func fullness(_ node: Int, with more: Double) -> Double {
        (Double(loads[node]) + more) / Double(max(weights[node], 1))
    }
}
