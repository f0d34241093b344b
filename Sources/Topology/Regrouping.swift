/// Assigns each shard to one of the ``ReplicaSets``, and evens out the sets by moving whole shards. Nodes and shards are named by
/// their indexes. Replicas on floating nodes stay.
///
/// A shard moves one replica at a time, and the plan is made again in between. So shards that lie in several sets are assigned first,
/// and without a margin: that completes a move instead of undoing it. One replica may stay outside if the balance needs that.
///
/// Where event loops matter (``LoopSpread``), a set that lacks shards for one of its loops counts as a cost too. Each transfer lowers
/// the sum of the squared loads and that cost, so transfers end.
///
/// Invariant: no step puts more of a shard's replicas into one zone.
struct Regrouping {
    struct Shard {
        let holders: [Int]
        let cost: Double
        var loop = 0
    }

    /// One replica's move.
    typealias Step = (from: Int, to: Int)

    /// For each shard, its moves in a safe order.
    private(set) var steps: [[Step]]
    private let sets: ReplicaSets
    private let shards: [Shard]
    private let zones: [Int]
    private let weights: [Double]
    /// After the steps.
    private var loads: [Double]
    private var assigned: [[Int]]
    /// By set and loop, how many shards are assigned; no loops if they don't matter.
    private var loopShares: [[Int]]
    /// The imbalance, times a shard's cost, that is accepted for one more loop with a leader.
    private let loopValue: Double

    /// That imbalance for an average shard, in gaps.
    private static let loopGapCount = 3.0

    /// The gap below which single replicas stay in their sets. It exceeds the imbalance that is accepted for the loops.
    static func outlierGap(for gap: Double, loopCount: Int) -> Double {
        loopCount > 0 ? (loopGapCount + 2) * gap : gap
    }

    /// Differences below this are rounding errors.
    private static let tolerance = 1e-9

    /// - Parameters:
    ///   - sets: Where shards belong.
    ///   - shards: Where they are.
    ///   - zones: As for `sets`.
    ///   - weights: As for `sets`.
    ///   - gap: How much fuller a set must remain than the one that takes its shard.
    ///   - loopCount: The event loops of each node that are to lead a shard; 0 if they don't matter.
    ///   - allows: Whether a step of a shard is possible now.
    init(
        _ sets: ReplicaSets, shards: [Shard], zones: [Int], weights: [Int], gap: Double,
        loopCount: Int = 0, allows: (Int, Step) -> Bool
    ) {
        (self.sets, self.shards, self.zones) = (sets, shards, zones)
        self.weights = weights.map { Double(max($0, 1)) }
        steps = shards.map { _ in [] }
        assigned = sets.sets.map { _ in [] }
        loopShares = sets.sets.map { _ in Array(repeating: 0, count: loopCount) }
        let meanCost = shards.reduce(0) { $0 + $1.cost } / Double(max(1, shards.count))
        loopValue = loopCount > 0 ? Self.loopGapCount * gap * meanCost : 0
        let outlierGap = Self.outlierGap(for: gap, loopCount: loopCount)
        loads = zones.map { _ in 0 }
        guard !sets.sets.isEmpty else { return }
        for shard in shards {
            for node in shard.holders { loads[node] += shard.cost }
        }
        gatherScattered()
        keepNeededOutliers(gap: outlierGap)
        for _ in shards.indices {
            guard transferBest(gap: gap, allows) else { break }
        }
        // A transfer may have led a scattered shard back to its first set.
        keepNeededOutliers(gap: outlierGap)
    }

    /// Leaves single replicas outside their sets where the balance would only move them out again.
    private mutating func keepNeededOutliers(gap: Double) {
        func isNeeded(_ shard: Int) -> Bool { difference(shard, by: []) > gap / 2 }
        let outliers = shards.indices.filter { steps[$0].count == 1 }.map { ($0, steps[$0]) }
        guard outliers.contains(where: { isNeeded($0.0) }) else { return }
        for (shard, _) in outliers { replaceSteps(of: shard, by: []) }
        for (shard, route) in outliers {
            replaceSteps(of: shard, by: route)
            if isNeeded(shard) { replaceSteps(of: shard, by: []) }
        }
    }

    private func setsOfHolders(_ shard: Int) -> [Int] {
        shards[shard].holders.compactMap { sets.setOfNode[$0] }
    }

    private func fullness(ofSet set: Int) -> Double {
        sets.sets[set].reduce(0) { $0 + loads[$1] / weights[$1] } / Double(sets.sets[set].count)
    }

    /// Gives each shard to the set that has most of it, or to another of its sets if that is better for the balance.
    private mutating func gatherScattered() {
        var scattered: [(shard: Int, set: Int)] = []
        for shard in shards.indices {
            let own = setsOfHolders(shard)
            func rank(_ set: Int) -> (Int, Double) {
                (-own.count { $0 == set }, fullness(ofSet: set))
            }
            guard let first = own.first else { continue }
            if own.allSatisfy({ $0 == first }) {
                assign(shard, from: nil, to: first, by: [])
            } else if let set = own.min(by: { rank($0) < rank($1) }),
                let route = route(of: shard, into: set)
            {
                assign(shard, from: nil, to: set, by: route)
                scattered.append((shard, set))
            }
        }
        var hasChanged = true
        while exchange(&hasChanged, with: false) {
            for position in scattered.indices {
                let shard = scattered[position].shard
                for set in setsOfHolders(shard) where set != scattered[position].set {
                    let bonus = loopBonus(shard, from: scattered[position].set, to: set)
                    guard let route = route(of: shard, into: set),
                        difference(shard, by: route) + bonus > 0
                    else { continue }
                    assign(shard, from: scattered[position].set, to: set, by: route)
                    (scattered[position].set, hasChanged) = (set, true)
                }
            }
        }
    }

    /// Moves one shard from the fullest set that can give one. Each such move lowers the sum of the squared loads.
    private mutating func transferBest(gap: Double, _ allows: (Int, Step) -> Bool) -> Bool {
        let means = sets.sets.indices.map(fullness(ofSet:))
        let order = means.indices.sorted { means[$0] < means[$1] }
        for source in order.reversed() {
            var best: (shard: Int, set: Int, route: [Step], gain: Double)?
            for shard in assigned[source] {
                let half = shards[shard].cost / 2
                let after = means[source] - half / weights[sets.sets[source][0]]
                let reach = after + loopValue / shards[shard].cost
                for set in order.prefix(while: { reach - means[$0] >= gap }) where set != source {
                    let bonus = loopBonus(shard, from: source, to: set)
                    guard after - means[set] - half / weights[sets.sets[set][0]] + bonus >= gap,
                        let route = route(of: shard, into: set),
                        route.allSatisfy({ allows(shard, $0) }),
                        case let difference = difference(shard, by: route) + bonus, difference > 0,
                        difference >= gap
                    else { continue }
                    let gain = difference * half
                    if gain > best?.gain ?? 0 { best = (shard, set, route, gain) }
                    break
                }
            }
            guard let best else { continue }
            assign(best.shard, from: source, to: best.set, by: best.route)
            return true
        }
        return false
    }

    /// What a transfer adds to its ``difference(_:by:)`` by giving a loop a shard to lead, or takes from it by leaving one without.
    private func loopBonus(_ shard: Int, from source: Int, to set: Int) -> Double {
        guard loopValue > 0 else { return 0 }
        let loop = shards[shard].loop
        let gained = loopShares[set][loop] < sets.sets[set].count ? 1.0 : 0
        let lost = loopShares[source][loop] <= sets.sets[source].count ? 1.0 : 0
        return (gained - lost) * loopValue / shards[shard].cost
    }

    /// The steps that bring a shard from where it is now into a set; `nil` if one of them would crowd a zone.
    private func route(of shard: Int, into set: Int) -> [Step]? {
        var holders = shards[shard].holders
        var route: [Step] = []
        func crowding(_ step: Step) -> Int {
            holders.count { $0 != step.from && zones[$0] == zones[step.to] }
                - holders.count { $0 != step.from && zones[$0] == zones[step.from] }
        }
        let members = sets.sets[set]
        let takesAll = setsOfHolders(shard).count == members.count
        // Shards begin with different nodes, which can then receive at the same time.
        let first = members[shard % members.count]
        func rank(_ step: Step) -> (Int, Int, Double) {
            let order = takesAll ? (step.to == first ? 0 : 1) : loads[step.to]
            return (zones[step.from] == zones[step.to] ? 0 : 1, crowding(step), order)
        }
        while case let givers = holders.filter({ sets.setOfNode[$0] ?? set != set }),
            !givers.isEmpty
        {
            let takers = members.filter { !holders.contains($0) }
            let possible: [Step] = givers.flatMap { giver in takers.map { (giver, $0) } }
            guard let step = possible.min(by: { rank($0) < rank($1) }), crowding(step) <= 0 else {
                return nil
            }
            holders = holders.map { $0 == step.from ? step.to : $0 }
            route.append(step)
        }
        return route
    }

    private func holders(of shard: Int, after route: [Step]) -> [Int] {
        shards[shard].holders.map { node in route.first { $0.from == node }?.to ?? node }
    }

    /// By how much the givers stay fuller than the takers, on average and halfway, if `route` replaces the shard's steps.
    private func difference(_ shard: Int, by route: [Step]) -> Double {
        let (old, new) = (holders(of: shard, after: steps[shard]), holders(of: shard, after: route))
        let half = shards[shard].cost / 2
        let givers = old.filter { !new.contains($0) }
        let given = givers.reduce(0) { $0 + (loads[$1] - half) / weights[$1] }
        let taken = new.filter { !old.contains($0) }.reduce(0) {
            $0 + (loads[$1] + half) / weights[$1]
        }
        return (given - taken) / Double(max(1, givers.count)) - half * Self.tolerance
    }

    private mutating func assign(_ shard: Int, from source: Int?, to set: Int, by route: [Step]) {
        replaceSteps(of: shard, by: route)
        if let source { assigned[source].removeAll { $0 == shard } }
        assigned[set].append(shard)
        guard loopValue > 0 else { return }
        if let source { loopShares[source][shards[shard].loop] -= 1 }
        loopShares[set][shards[shard].loop] += 1
    }

    private mutating func replaceSteps(of shard: Int, by route: [Step]) {
        for node in holders(of: shard, after: steps[shard]) { loads[node] -= shards[shard].cost }
        for node in holders(of: shard, after: route) { loads[node] += shards[shard].cost }
        steps[shard] = route
    }
}
