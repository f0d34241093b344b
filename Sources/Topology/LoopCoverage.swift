/// Exchanges leaderships so that more event loops lead a shard. Nodes and shards are named by their indexes.
///
/// Shards of equal cost are exchanged in pairs, which keeps every node's load. Each exchange raises the number of loops that lead, or
/// keeps it and evens out their shards, so exchanges end.
struct LoopCoverage {
    private let shards: [LeaderBalance.Shard]
    private let loop: (_ shard: Int, _ node: Int) -> Int
    /// By node and loop, how many shards it leads.
    private var counts: [[Int]]
    /// By node, the shards that it leads and that are in no exchange yet.
    private var led: [[Int]]

    /// `loop` gives the event loop that has a shard on a node.
    init(
        shards: [LeaderBalance.Shard], loopCounts: [Int],
        loop: @escaping (_ shard: Int, _ node: Int) -> Int
    ) {
        (self.shards, self.loop) = (shards, loop)
        counts = loopCounts.map { Array(repeating: 0, count: $0) }
        led = loopCounts.map { _ in [] }
        for (index, shard) in shards.enumerated() {
            counts[shard.leader][loop(index, shard.leader)] += 1
            led[shard.leader].append(index)
        }
    }

    /// Two shards that are to swap their leaders, one of which then runs on a loop that leads nothing now.
    mutating func nextExchange() -> (Int, Int)? {
        for source in led.indices {
            for given in led[source] {
                for target in shards[given].hosts
                where target != source && counts[target][loop(given, target)] == 0 {
                    guard let taken = led[target].first(where: { improves(given, for: $0) }) else {
                        continue
                    }
                    hand(given, from: source, to: target)
                    hand(taken, from: target, to: source)
                    return (given, taken)
                }
            }
        }
        return nil
    }

    private func improves(_ given: Int, for taken: Int) -> Bool {
        let (source, target) = (shards[given].leader, shards[taken].leader)
        guard shards[taken].cost == shards[given].cost, shards[taken].hosts.contains(source) else {
            return false
        }
        let first = change(on: source, losing: given, gaining: taken)
        let second = change(on: target, losing: taken, gaining: given)
        return (first.unused + second.unused, first.squares + second.squares) < (0, 0)
    }

    /// How a node's number of loops without a leader changes, and the sum of its loops' squared counts.
    private func change(on node: Int, losing lost: Int, gaining gained: Int) -> (
        unused: Int, squares: Int
    ) {
        let (from, to) = (loop(lost, node), loop(gained, node))
        guard from != to else { return (0, 0) }
        let (fromCount, toCount) = (counts[node][from], counts[node][to])
        return ((fromCount == 1 ? 1 : 0) - (toCount == 0 ? 1 : 0), 2 * (toCount - fromCount + 1))
    }

    private mutating func hand(_ shard: Int, from source: Int, to target: Int) {
        counts[source][loop(shard, source)] -= 1
        counts[target][loop(shard, target)] += 1
        led[source].removeAll { $0 == shard }
    }
}
