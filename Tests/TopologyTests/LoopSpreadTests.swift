import Expectations
import Primitives
import Testing
import Topology

@Suite("Every event loop gets a shard to lead") struct LoopSpreadTests {
    private static func zone(_ number: Int) -> NodeLabels { NodeLabels(zone: "z\(number % 3)") }

    private static func rest(_ cluster: inout GrowingCluster) {
        for _ in 0..<2 {
            cluster.split()
            cluster.settle()
        }
    }

    /// The shards that each node leads once leaderships rest.
    private static func led(_ metadata: ClusterMetadata, loopCount: Int) -> [[GroupID]] {
        var (leaders, loopCounts) = (SortedMap<GroupID, NodeID>(), SortedMap<NodeID, Int>())
        for shard in metadata.shards.values { leaders[shard.id] = shard.replicas[0].node }
        for node in metadata.nodes.keys { loopCounts[node] = loopCount }
        let hasEnded = (0..<300).contains { _ in
            let moves = Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: metadata.nodes.keys,
                loopCounts: loopCounts, limit: 8)
            for move in moves { leaders[move.shard] = move.to }
            return moves.isEmpty
        }
        expect(hasEnded)
        return metadata.nodes.keys.map { node in leaders.keys.filter { leaders[$0] == node } }
    }

    private static func check(_ cluster: GrowingCluster) {
        let (metadata, loopCount) = (cluster.metadata, cluster.facts.loopCount)
        let led = led(metadata, loopCount: loopCount)
        let leadingLoops = led.map { Set($0.map { $0.loop(of: loopCount) }).count }
        expect(leadingLoops.allSatisfy { $0 == loopCount }, "\(leadingLoops)")
        let slots = led.map { $0.flatMap(metadata.slots(of:)).reduce(0) { $0 + $1.count } }
        expect(Double((slots.max() ?? 0) * slots.count) / 16384, atMost: 1.2, "\(slots)")
        expect(cluster.zoneCounts.allSatisfy { $0 == 3 })
    }

    @Test("as a cluster grows", arguments: [([3], 8), ([6], 4), ([9, 24], 8), ([12], 6)])
    func growth(sizes: [Int], loopCount: Int) {
        var cluster = GrowingCluster(3, labels: (0..<3).map(Self.zone))
        (cluster.facts.shardsPerNode, cluster.facts.loopCount) = (3, loopCount)
        for size in sizes {
            for number in cluster.metadata.nodes.count..<size { cluster.add(Self.zone(number)) }
            Self.rest(&cluster)
            Self.check(cluster)
            let sets = Set(cluster.metadata.shards.values.map { $0.replicas.map(\.node).sorted() })
            expect(sets.count, equals: size / 3)
        }
    }

    @Test("in a cluster that was balanced without regard to them") func existing() {
        var cluster = GrowingCluster(3, labels: (0..<3).map(Self.zone))
        cluster.facts.shardsPerNode = 3
        for number in 3..<12 { cluster.add(Self.zone(number)) }
        Self.rest(&cluster)
        cluster.facts.loopCount = 8
        Self.rest(&cluster)
        Self.check(cluster)
    }

    @Test("but not beside a shard that fills its nodes") func largeShard() {
        var cluster = GrowingCluster(3, labels: (0..<3).map(Self.zone))
        (cluster.facts.shardsPerNode, cluster.facts.loopCount) = (3, 8)
        cluster.byteCounts[1] = 100 << 30
        for number in 3..<9 { cluster.add(Self.zone(number)) }
        Self.rest(&cluster)
        expect(cluster.replicaCounts.count { $0 <= 8 }, equals: 3, "\(cluster.replicaCounts)")
    }

    @Test(
        "without splits while the setting is 0, or the loops are few", arguments: [(0, 8), (3, 3)])
    func noSplits(shardsPerNode: Int, loopCount: Int) {
        var cluster = GrowingCluster(3, shardCount: 4 + loopCount)
        (cluster.facts.shardsPerNode, cluster.facts.loopCount) = (shardsPerNode, loopCount)
        expect(cluster.plan.splits.isEmpty)
    }
}
