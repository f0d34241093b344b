import Expectations
import Primitives
import Testing
import Topology

@Suite("Replicas gather on few sets of nodes") struct ReplicaSetTests {
    private static func zone(_ number: Int) -> NodeLabels { NodeLabels(zone: "z\(number % 3)") }

    private static func grown(to sizes: [Int], featureVersion: UInt16 = FeatureVersion.newest)
        -> GrowingCluster
    {
        var cluster = GrowingCluster(3, labels: (0..<3).map(zone), featureVersion: featureVersion)
        cluster.facts.shardsPerNode = 3
        for size in sizes {
            for number in cluster.metadata.nodes.count..<size { cluster.add(zone(number)) }
            for _ in 0..<2 {
                cluster.split()
                cluster.settle()
            }
        }
        return cluster
    }

    /// The percentage of pairs of nodes in different zones whose failure stops a shard.
    private static func fatalPercent(_ metadata: ClusterMetadata) -> Int {
        let nodes = metadata.nodes.values
        let pairs = nodes.flatMap { one in nodes.map { (one, $0) } }.filter {
            $0.labels.zone < $1.labels.zone
        }
        let fatal = pairs.count { one, other in
            metadata.shards.values.contains {
                $0.replica(on: one.id) != nil && $0.replica(on: other.id) != nil
            }
        }
        return 100 * fatal / pairs.count
    }

    /// The slots that the busiest node leads once leaderships rest, relative to the mean.
    private static func busiestShare(_ metadata: ClusterMetadata) -> Double {
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.values { leaders[shard.id] = shard.replicas[0].node }
        for _ in 0..<100 {
            let moves = Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: metadata.nodes.keys, limit: 6)
            if moves.isEmpty { break }
            for move in moves { leaders[move.shard] = move.to }
        }
        let led = metadata.nodes.keys.map { node in
            metadata.slotTable.ranges.filter { leaders[$0.shard] == node }.reduce(0) {
                $0 + $1.slots.count
            }
        }
        return Double((led.max() ?? 0) * led.count) / 16384
    }

    @Test(
        "growth ends in disjoint sets, whose leaders share the slots",
        arguments: [[9], [9, 24], [24], Array(4...24)])
    func growth(sizes: [Int]) {
        let metadata = Self.grown(to: sizes).metadata
        let sets = Set(metadata.shards.values.map { $0.replicas.map(\.node).sorted() })
        expect(sets.count, equals: metadata.nodes.count / 3)
        expect(Self.busiestShare(metadata), atMost: 1.2)
    }

    @Test("spare nodes of a zone keep double failures rarely fatal", arguments: [23, 25, 26])
    func unevenZones(size: Int) {
        expect(Self.fatalPercent(Self.grown(to: [9, size]).metadata), atMost: 30)
    }

    @Test("a scattered cluster regroups after its upgrade, and never loses a zone") func upgrade() {
        var cluster = Self.grown(to: [9, 24], featureVersion: FeatureVersion.proximity - 1)
        expect(Self.fatalPercent(cluster.metadata), above: 50)
        cluster.apply(
            .setFeatureVersions(
                cluster.metadata.nodes.keys.map {
                    NodeFeatureVersion(node: $0, featureVersion: FeatureVersion.newest)
                }))
        let before = cluster.moves.count
        while cluster.moves.count < before + 216, !cluster.begin().isEmpty {
            cluster.confirm()
            expect(cluster.zoneCounts.allSatisfy { $0 == 3 })
        }
        expect(cluster.plan.moves.isEmpty && Self.fatalPercent(cluster.metadata) == 12)
    }

    @Test("a lost node's set comes back with the next node of its zone") func loss() {
        var cluster = Self.grown(to: [24])
        cluster.facts.shardsPerNode = 0
        let held = cluster.replicaCounts[4]
        cluster.facts.nodes[GrowingCluster.node(5)]?.presence = .lost
        expect(cluster.settle() <= 2 * held && cluster.replicaCounts[4] == 0)
        cluster.add(Self.zone(4))
        expect(cluster.settle(), atMost: 3 * held)
        expect(
            Set(cluster.metadata.shards.values.map { $0.replicas.map(\.node).sorted() }).count,
            equals: 8
        )
    }

    @Test(
        "moves end for any zones, weights and sizes, and no move costs a zone", arguments: 0..<150)
    func ending(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let zoneCount = generator.below(5)
        func labels() -> NodeLabels {
            NodeLabels(
                zone: zoneCount == 0 ? "" : "z\(generator.below(zoneCount))",
                weight: seed % 3 == 0 ? generator.below(3) : 1)
        }
        let shardCount = 4 + generator.below(40)
        var cluster = GrowingCluster(3, shardCount: shardCount)
        for node in cluster.metadata.nodes.keys {
            cluster.apply(.describeNode(node, NodeLabels(zone: labels().zone)))
        }
        for shard in 1...shardCount where seed % 2 == 0 {
            cluster.byteCounts[UInt32(shard)] = generator.below(500) << 20
        }
        for _ in 0..<4 {
            for _ in 0...generator.below(5) { cluster.add(labels()) }
            let before = cluster.moves.count
            while cluster.moves.count < before + 9 * shardCount, !cluster.begin().isEmpty {
                let zones = cluster.zoneCounts
                cluster.confirm()
                expect(zip(zones, cluster.zoneCounts).allSatisfy(<=))
            }
            expect(cluster.plan.moves.isEmpty && cluster.moves.count - before <= 4 * shardCount)
        }
    }
}
