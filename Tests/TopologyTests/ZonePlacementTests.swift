import Expectations
import Primitives
import Testing
import Topology

@Suite("Placement of a new cluster by zones and weights") struct ZonePlacementTests {
    /// Nodes 1…n with one letter each for their zone; "-" is none.
    private static func labels(_ zones: String, weights: [Int] = []) -> SortedMap<
        NodeID, NodeLabels
    > {
        var labels = SortedMap<NodeID, NodeLabels>()
        for (index, zone) in zones.enumerated() {
            labels[NodeID(UInt64(index + 1))] = NodeLabels(
                zone: zone == "-" ? "" : String(zone), weight: weights.isEmpty ? 1 : weights[index])
        }
        return labels
    }

    private static func plans(_ labels: SortedMap<NodeID, NodeLabels>, shardCount: Int = 16)
        -> [ShardPlan]
    {
        Placement.initialShards(on: labels.keys, labels: labels, shardCount: shardCount)
    }

    private static func mostInOneZone(_ nodes: [NodeID], _ labels: SortedMap<NodeID, NodeLabels>)
        -> Int
    {
        let zones = nodes.map { labels[$0]?.zone ?? "" }
        return zones.map { zone in zone.isEmpty ? 1 : zones.count { $0 == zone } }.max() ?? 0
    }

    private static func spread(_ counts: [Int]) -> Int { (counts.max() ?? 0) - (counts.min() ?? 0) }

    @Test(
        "separates replicas, and spreads replicas and leaders evenly",
        arguments: [
            "aaabbbccc", "abcabcabc", "aabbcc", "aabbccdd", "aabbcd", "aa----", "aaaabbbbcccc",
        ],
        [9, 16, 100])
    func evenZones(zones: String, shardCount: Int) {
        let labels = Self.labels(zones)
        let plans = Self.plans(labels, shardCount: shardCount)
        expect(
            plans.allSatisfy { $0.nodes.count == 3 && Self.mostInOneZone($0.nodes, labels) == 1 })
        expect(
            Self.spread(labels.keys.map { node in plans.count { $0.nodes.contains(node) } }),
            atMost: 1)
        expect(
            Self.spread(labels.keys.map { node in plans.count { $0.preferredLeader == node } }),
            atMost: 1
        )
    }

    @Test(
        "puts zones before balance, and still spreads the leaders",
        arguments: [
            ("aaaaabbcc", 1), ("aaaaaaabc", 1), ("aabbc", 1), ("aaaaaaaab", 2), ("aaaabbbb", 2),
        ])
    func unevenZones(zones: String, most: Int) {
        let labels = Self.labels(zones)
        let plans = Self.plans(labels)
        expect(
            plans.allSatisfy { $0.nodes.count == 3 && Self.mostInOneZone($0.nodes, labels) == most }
        )
        expect(
            Self.spread(labels.keys.map { node in plans.count { $0.preferredLeader == node } }),
            atMost: 1
        )
    }

    @Test("follows weights, and leaves spares empty") func weights() {
        let labels = Self.labels("aaabbcc", weights: [3, 1, 0, 2, 2, 1, 3])
        let plans = Self.plans(labels, shardCount: 24)
        expect(
            labels.keys.map { node in plans.count { $0.nodes.contains(node) } },
            equals: [
                18, 6, 0, 12, 12, 6, 18,
            ])
        expect(
            labels.keys.map { node in plans.count { $0.preferredLeader == node } },
            equals: [
                6, 2, 0, 4, 4, 2, 6,
            ])
    }

    @Test("uses a spare that is needed, but not as a leader") func neededSpare() {
        let plans = Self.plans(Self.labels("---", weights: [1, 0, 1]))
        expect(plans.allSatisfy { $0.nodes.count == 3 && $0.preferredLeader != NodeID(2) })
    }

    @Test("treats one zone like none") func oneZone() {
        let plans = Self.plans(Self.labels("-------"), shardCount: 8)
        expect(plans, equals: Self.plans(Self.labels("aaaaaaa"), shardCount: 8))
    }

    @Test("leaves nothing for rebalancing to move", arguments: 0..<200) func atRest(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let count = 3 + generator.below(10)
        let names = Array("ab-cde".prefix(1 + generator.below(6)))
        let labels = Self.labels(
            String((0..<count).map { _ in names[generator.below(names.count)] }),
            weights: (0..<count).map { _ in seed % 2 == 0 ? 1 : generator.below(4) })
        var metadata = Samples.registered(count)
        _ = metadata.apply(
            .setFeatureVersions(
                labels.keys.map {
                    NodeFeatureVersion(node: $0, featureVersion: FeatureVersion.newest)
                }))
        var facts = BalanceFacts()
        for (node, label) in labels {
            _ = metadata.apply(.describeNode(node, label))
            facts.nodes[node] = BalanceFacts.Node(.fit)
        }
        let plans = Self.plans(labels, shardCount: 1 + generator.below(40))
        expect(metadata.apply(.createShards(plans)), equals: .applied)
        for shard in metadata.shards.values {
            facts.shards[shard.id] = BalanceFacts.Shard(
                leader: shard.preferredLeader, byteCount: 0,
                configuration: shard.initialConfiguration)
        }
        expect(Balance.plan(metadata, facts).moves.isEmpty, "\(labels.values)")
    }

    @Test(
        "replaces metadata voters only if one zone has half of the votes, and that can be avoided",
        arguments: [
            ("aaabbbccc", 9, ""), ("aaabbbccc", 3, "abc"), ("aaaaabbcc", 9, "aaabbcc"),
            ("aaaaaaabc", 9, "abc"), ("aabc", 4, "abc"), ("aaaaabbcc", 5, "aabbc"),
            ("aabc", 2, "abc"),
            ("aaabbb", 3, ""), ("----", 4, ""), ("abc", 2, ""), ("abc", 1, ""),
        ])
    func voters(zones: String, voterCount: Int, expected: String) {
        let labels = Self.labels(zones)
        let current = Array(labels.keys.prefix(voterCount))
        let leader = current[min(2, voterCount - 1)]
        let chosen = ZoneSpread(labels).replacement(of: current, keeping: leader)
        expect((chosen ?? []).compactMap { labels[$0]?.zone }.joined(), equals: expected)
        expect(chosen?.contains(leader), differsFrom: false)
    }
}
