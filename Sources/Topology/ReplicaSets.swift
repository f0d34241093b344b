/// Divides nodes into disjoint sets that each hold whole shards. Nodes are named by their indexes.
///
/// A node then replicates with few peers, so its messages batch well, and few pairs of failures stop a shard. The sets are not
/// stored. They are those that hold the most shards already, so every move toward them confirms them.
///
/// Invariants: a set has one node per replica, of equal weights and in as many zones as possible. A node in no set *floats*: it may
/// share shards with any set. There are no sets unless there are two, with three quarters of all weight.
struct ReplicaSets {
    private(set) var sets: [[Int]] = []
    /// For each node, its index in ``sets``.
    private(set) var setOfNode: [Int?]
    private let zones: [Int]
    private let size: Int
    /// How many nodes a set has in each zone that has any.
    private var share = 0...0
    private var usedZones: [Int] = []

    /// - Parameters:
    ///   - zones: For each node, an index that is equal within a zone.
    ///   - weights: For each node; one with 0 joins no set.
    ///   - size: The replication factor.
    ///   - hosts: For each shard, the nodes that hold it.
    /// - Complexity: O(shards × log(shards) + sets × nodes).
    init(zones: [Int], weights: [Int], size: Int, hosts: [[Int]]) {
        (self.zones, self.size) = (zones, size)
        setOfNode = zones.map { _ in nil }
        let members = zones.indices.filter { weights[$0] > 0 }
        guard size > 1, members.count >= 2 * size else { return }
        let counts = zoneCounts(of: members)
        usedZones = counts.indices.filter { counts[$0] > 0 }
        share = size / usedZones.count...(size + usedZones.count - 1) / usedZones.count
        let candidates = Self.byPopularity(hosts.filter { $0.count == size })
        for weight in Self.byPopularity(members.map { [weights[$0]] }).joined() {
            formSets(of: members.filter { weights[$0] == weight }, preferring: candidates)
        }
        let weightInSets = sets.joined().reduce(0) { $0 + weights[$1] }
        if sets.count == 1 || 4 * weightInSets < 3 * weights.reduce(0, +) {
            (sets, setOfNode) = ([], zones.map { _ in nil })
        }
    }

    /// Whether a shard stays within one set if `node` joins these holders.
    func allows(_ node: Int, beside holders: some Sequence<Int>) -> Bool {
        guard let set = setOfNode[node] else { return true }
        return holders.allSatisfy { setOfNode[$0] ?? set == set }
    }

    /// Whether a replica may move only to even out the load: the shard must stay within one set, and in as many zones.
    ///
    /// With `acrossSets`, one replica may leave the set that holds all of the shard.
    func allowsMove(from giver: Int, to taker: Int, holders: [Int], acrossSets: Bool) -> Bool {
        let others = holders.lazy.filter { $0 != giver }
        guard
            allows(taker, beside: others)
                || acrossSets && holders.allSatisfy({ allows($0, beside: holders) })
        else { return false }
        return others.count { zones[$0] == zones[taker] }
            <= others.count { zones[$0] == zones[giver] }
    }

    /// The distinct groups, the most frequent first.
    private static func byPopularity(_ groups: [[Int]]) -> [[Int]] {
        var counted: [(group: [Int], count: Int)] = []
        for group in groups.map({ $0.sorted() }).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            if counted.last?.group == group {
                counted[counted.count - 1].count += 1
            } else {
                counted.append((group, 1))
            }
        }
        return counted.sorted { $0.count > $1.count }.map(\.group)
    }

    /// Forms as many sets as these nodes allow.
    private mutating func formSets(of nodes: [Int], preferring candidates: [[Int]]) {
        var free = zoneCounts(of: nodes)
        var isFree = zones.map { _ in false }
        for node in nodes { isFree[node] = true }
        var wanted = (0...nodes.count / size).last { canForm($0, from: free) } ?? 0
        func adopt(_ set: [Int]) {
            guard wanted > 0, set.count == size, set.allSatisfy({ isFree[$0] }) else { return }
            let own = zoneCounts(of: set)
            let rest = zip(free, own).map(-)
            guard usedZones.allSatisfy({ share.contains(own[$0]) }), canForm(wanted - 1, from: rest)
            else { return }
            for node in set { (isFree[node], setOfNode[node]) = (false, sets.count) }
            sets.append(set)
            (free, wanted) = (rest, wanted - 1)
        }
        for set in candidates { adopt(set) }
        for _ in 0..<wanted { adopt(compose(from: nodes.filter { isFree[$0] }, free)) }
    }

    /// A set that draws on the largest zones, which leaves the most for further sets.
    private func compose(from nodes: [Int], _ free: [Int]) -> [Int] {
        var quota = free.map { min($0, share.lowerBound) }
        let largest = usedZones.sorted { free[$0] > free[$1] }
        for zone in largest.prefix(size - share.lowerBound * usedZones.count) { quota[zone] += 1 }
        return nodes.filter { node in
            quota[zones[node]] -= 1
            return quota[zones[node]] >= 0
        }
    }

    private func canForm(_ count: Int, from free: [Int]) -> Bool {
        usedZones.allSatisfy { free[$0] >= count * share.lowerBound }
            && usedZones.reduce(0) { $0 + min(free[$1], count * share.upperBound) } >= count * size
    }

    private func zoneCounts(of nodes: [Int]) -> [Int] {
        var counts = zones.map { _ in 0 }
        for node in nodes { counts[zones[node]] += 1 }
        return counts
    }
}
