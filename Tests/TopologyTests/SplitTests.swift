import Expectations
import Primitives
import Testing
import Topology

@Suite("Splits in the directory") struct SplitTests {
    private static let (first, child) = (GroupID(1), GroupID(10001))

    @Test("a planned child has no slots until it is confirmed, and then the upper ones")
    func confirming() throws {
        var cluster = GrowingCluster(3, shardCount: 2)
        expect(cluster.apply(.confirmSplit(child: Self.child)), differsFrom: .applied)
        expect(cluster.apply(.splitShard(Self.first, at: SlotID(100))), equals: .applied)
        expect(cluster.metadata.shard(of: SlotID(100)), equals: Self.first)
        expect(cluster.apply(.confirmSplit(child: Self.child)), equals: .applied)
        expect(cluster.apply(.confirmSplit(child: Self.child)), equals: .unchanged)
        let metadata = cluster.metadata
        expect(metadata.slots(of: Self.first), equals: [0...99])
        expect(metadata.slots(of: Self.child), equals: [100...8191])
        expect(metadata.bootstrapSlots(of: Self.first), equals: [0...8191])
        expect(metadata.slotEpoch(of: SlotID(100)), equals: metadata.epoch)
        let (old, new) = (
            try require(metadata.shards[Self.first]), try require(metadata.shards[Self.child])
        )
        expect(new.replicas.map(\.node), equals: old.replicas.map(\.node))
        expect(!new.replicas.contains { old.names($0.replica) })
        expect(new.initialConfiguration.members.isEmpty)
    }

    @Test("a family stays on one loop, however many a node has")
    func numbers() {
        var cluster = GrowingCluster(3, shardCount: 3)
        for (shard, slot): (UInt32, UInt16) in [(2, 8000), (10002, 9000), (2, 7000)] {
            expect(cluster.apply(.splitShard(GroupID(shard), at: SlotID(slot))), equals: .applied)
            for split in cluster.metadata.splits.values {
                cluster.apply(.confirmSplit(child: split.child))
            }
        }
        expect(
            cluster.metadata.shards.keys.map(\.rawValue), equals: [1, 2, 3, 10002, 20002, 30002])
        for count in 1...64 { expect(GroupID(30002).loop(of: count), equals: 2 % count) }
    }

    @Test("a shard either splits or moves, and keeps a slot")
    func refusals() throws {
        var cluster = GrowingCluster(3, shardCount: 2)
        let spare = cluster.add()
        for slot: UInt16 in [0, 8192] {
            expect(cluster.apply(.splitShard(Self.first, at: SlotID(slot))), differsFrom: .applied)
        }
        expect(cluster.apply(.splitShard(GroupID(7), at: SlotID(5))), differsFrom: .applied)
        expect(cluster.apply(.splitShard(Self.first, at: SlotID(100))), equals: .applied)
        expect(
            cluster.apply(.splitShard(Self.first, at: SlotID(50))),
            equals: .refused("shard 1 is being split"))
        for (shard, outcome) in [
            (1, MetadataOutcome.refused("shard 1 is being split")), (2, .applied),
        ] {
            let record = try require(cluster.metadata.shards[GroupID(UInt32(shard))])
            expect(
                cluster.apply(
                    .moveReplica(record.id, leaving: record.replicas[0].replica, to: spare)),
                equals: outcome)
        }
        expect(cluster.apply(.splitShard(GroupID(2), at: SlotID(9000))), differsFrom: .applied)
    }

    @Test("a plan is kept in format 6, and only a plan needs that")
    func format() throws {
        var cluster = GrowingCluster(3, shardCount: 2)
        cluster.apply(.splitShard(Self.first, at: SlotID(100)))
        let bytes = cluster.metadata.encode()
        expect(try bytes[0] == 6 && ClusterMetadata(decoding: bytes) == cluster.metadata)
        for count in bytes.indices {
            #expect(throws: DecodingFailure.self) {
                try ClusterMetadata(decoding: Array(bytes[..<count]))
            }
        }
        cluster.apply(.confirmSplit(child: Self.child))
        expect(cluster.metadata.encode()[0], equals: 4)
        try expect(ClusterMetadata(decoding: cluster.metadata.encode()), equals: cluster.metadata)
    }

    @Test(
        "there are three shards for each node, split before copies move",
        arguments: [(5, 16), (6, 18), (30, 90)])
    func count(nodeCount: Int, shardCount: Int) throws {
        var cluster = GrowingCluster(3)
        cluster.facts.shardsPerNode = 3
        for _ in 3..<nodeCount { cluster.add() }
        for _ in 0..<2 {
            cluster.split()
            cluster.settle()
        }
        expect(cluster.metadata.shards.count, equals: shardCount)
        let widths = cluster.metadata.slotTable.ranges.map(\.slots.count)
        try expect(require(widths.max()), atMost: 2 * require(widths.min()))
        expect(cluster.hostedSlots.allSatisfy { abs(Double($0 * nodeCount) / 49152 - 1) < 0.15 })
    }

    @Test(
        "nothing splits for nodes that all have every shard, with balancing off, below the level, or without a sound copy"
    )
    func calm() {
        func splits(
            _ count: Int, featureVersion: UInt16 = FeatureVersion.splits,
            _ change: (inout GrowingCluster) -> Void = { _ in }
        ) -> Int {
            var cluster = GrowingCluster(3, shardCount: 1, featureVersion: featureVersion)
            cluster.facts.shardsPerNode = 3
            for _ in 3..<count { cluster.add() }
            change(&cluster)
            return cluster.plan.splits.count
        }
        expect(splits(4), equals: 1)
        expect(splits(3), equals: 0)
        expect(splits(4, featureVersion: FeatureVersion.growth), equals: 0)
        expect(splits(4) { $0.facts.isBalancing = false }, equals: 0)
        expect(splits(5) { $0.facts.nodes[GrowingCluster.node(2)]?.presence = .unfit }, equals: 0)
        expect(splits(4) { $0.facts.nodes[GrowingCluster.node(4)]?.presence = .new }, equals: 0)
    }

    @Test("a split that is stuck keeps only its own shard from moving")
    func stuck() {
        var cluster = GrowingCluster(3, shardCount: 4)
        cluster.apply(.splitShard(Self.first, at: SlotID(100)))
        cluster.add()
        cluster.facts.isSplitting = true
        expect(cluster.plan.starting.isEmpty)
        cluster.facts.isSplitting = false
        expect(cluster.settle() > 0 && !cluster.moves.contains { $0.shard == Self.first })
    }

    @Test("a large or a hot shard splits once for a report")
    func requests() {
        var cluster = GrowingCluster(3, shardCount: 4)
        cluster.halves[1] = ShardHalves(middle: SlotID(2048), areLarge: true, areBusy: false)
        cluster.halves[2] = ShardHalves(middle: SlotID(6144), areLarge: false, areBusy: true)
        cluster.hotShards = [3]
        expect(cluster.plan.splits.map(\.reason), equals: [.size])
        cluster.split()
        cluster.hotShards = [2, 3]
        expect(cluster.plan.splits.map(\.reason), equals: [.heat])
        cluster.split()
        expect(cluster.metadata.shards.keys.map(\.rawValue), equals: [1, 2, 3, 4, 10001, 10002])
    }

    @Test("a shard is hot if it has many requests, and too many for an even spread")
    func heat() {
        func hotShards(_ rates: [Int]) -> [Int] {
            var loads = ShardLoads()
            let shards = rates.indices.map { GroupID(UInt32($0 + 1)) }
            for (shard, rate) in zip(shards, rates) { loads.add(requestCount: rate, of: shard) }
            var widths = SortedMap<GroupID, Int>()
            for shard in shards { widths[shard] = 1 }
            loads.endPeriod(milliseconds: 1000, widths: widths)
            return rates.indices.filter { loads.isHot(shards[$0], from: 50_000, nodeCount: 3) }
        }
        expect(hotShards(Array(repeating: 60_000, count: 16)), equals: [])
        expect(hotShards([40_000, 10, 10]), equals: [])
        expect(hotShards([10, 60_000, 10]), equals: [1])
    }
}
