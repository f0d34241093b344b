import Expectations
import Primitives
import Testing
import Topology

@Suite("Growth in the directory") struct GrowthTests {
    private static func node(_ number: Int) -> NodeID { GrowingCluster.node(number) }

    @Test("nodes may leave until too few would be left")
    func leaving() {
        var cluster = GrowingCluster(5)
        expect(cluster.apply(.leaveNode(Self.node(1), successor: nil)), equals: .applied)
        expect(cluster.apply(.leaveNode(Self.node(1), successor: nil)), equals: .unchanged)
        expect(cluster.apply(.leaveNode(Self.node(2), successor: nil)), equals: .applied)
        expect(
            cluster.apply(.leaveNode(Self.node(3), successor: nil)),
            equals: .refused(
                "only 2 nodes would be left, and each shard has 3 replicas on different nodes. Start another node first"
            ))
        expect(cluster.apply(.keepNode(Self.node(2))), equals: .applied)
        expect(cluster.apply(.leaveNode(Self.node(3), successor: nil)), equals: .applied)
    }

    @Test("a successor isn't kept waiting by shards of which no copy is left")
    func withoutReplica() throws {
        var cluster = GrowingCluster(4)
        let new = cluster.add()
        for number in 1...3 { cluster.facts.nodes[Self.node(number)]?.presence = .unreachable }
        cluster.apply(.leaveNode(Self.node(1), successor: new))
        let moves = cluster.plan.moves.filter { $0.reason == .replacement }
        expect(moves.count, equals: 8)
        expect(
            moves.allSatisfy {
                cluster.metadata.shards[$0.shard]?.replica(on: Self.node(4)) != nil
            })
    }

    @Test("a node that was given up can't be made to stay, by any way")
    func givenUp() {
        var cluster = GrowingCluster(5)
        cluster.apply(.giveUpNode(Self.node(1)))
        for successor in [nil, Self.node(2), nil] {
            cluster.apply(.leaveNode(Self.node(1), successor: successor))
            expect(cluster.apply(.keepNode(Self.node(1))), differsFrom: .applied)
        }
    }

    @Test(
        "a copy that is made again on its own node can't be cancelled, and another move of its shard can"
    )
    func cancelling() throws {
        var cluster = GrowingCluster(3, shardCount: 1)
        let new = cluster.add()
        let before = try require(cluster.metadata.shards.values.first)
        cluster.apply(
            .moveReplica(
                before.id, leaving: before.replicas[0].replica, to: before.replicas[0].node))
        cluster.apply(.moveReplica(before.id, leaving: before.replicas[1].replica, to: new))
        let coming = try require(cluster.metadata.shards[before.id]?.coming)
        expect(
            cluster.apply(.cancelMove(before.id, coming: coming[0].replica)), differsFrom: .applied)
        expect(cluster.apply(.cancelMove(before.id, coming: coming[1].replica)), equals: .applied)
        expect(
            cluster.metadata.shards[before.id]?.target,
            equals: before.replicas.dropFirst() + [coming[0]]
        )
        expect(
            cluster.apply(.cancelMove(before.id, coming: coming[1].replica)), differsFrom: .applied)
    }

    @Test("a shard gets no more copies than the replication factor")
    func adding() {
        var cluster = GrowingCluster(3)
        let new = cluster.add()
        expect(
            cluster.apply(.addReplica(GroupID(1), to: new)),
            equals: .refused("shard 1 has all its replicas"))
    }

    @Test("format 5 is used only for labels and removals, and keeps them")
    func format() throws {
        var cluster = GrowingCluster(4)
        expect(cluster.metadata.encode()[0], equals: 4)
        for command: MetadataCommand in [
            .leaveNode(Self.node(2), successor: nil),
            .describeNode(Self.node(3), NodeLabels(zone: "b", weight: 0)),
        ] {
            cluster.apply(command)
            expect(cluster.metadata.encode()[0], equals: 5)
            try expect(
                ClusterMetadata(decoding: cluster.metadata.encode()), equals: cluster.metadata)
        }
    }
}

@Suite("Leaderships by requests") struct ShardLoadsTests {
    /// Hands leaderships over until none is to be.
    private static func settle(
        _ leaders: inout SortedMap<GroupID, NodeID>, _ metadata: ClusterMetadata,
        _ loads: ShardLoads
    ) -> Int {
        var count = 0
        while count < 1000 {
            let moves = Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: metadata.nodes.keys,
                loads: loads, limit: 2)
            if moves.isEmpty { break }
            for move in moves { leaders[move.shard] = move.to }
            count += moves.count
        }
        return count
    }

    private static func preferred(_ metadata: ClusterMetadata) -> SortedMap<GroupID, NodeID> {
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.values { leaders[shard.id] = shard.preferredLeader }
        return leaders
    }

    private static func measure(
        _ loads: inout ShardLoads, _ metadata: ClusterMetadata, rate: (GroupID) -> Int
    ) {
        for shard in metadata.shards.keys { loads.add(requestCount: 600 * rate(shard), of: shard) }
        loads.endPeriod(milliseconds: 600_000, widths: metadata.shardWidths)
    }

    @Test("three hot shards of one node end up on three")
    func hot() {
        let metadata = Samples.formed(3)
        var (leaders, loads) = (Self.preferred(metadata), ShardLoads())
        let hot = Array(leaders.keys.filter { leaders[$0] == NodeID(1) }.prefix(3))
        Self.measure(&loads, metadata) { hot.contains($0) ? 50_000 : 100 }
        expect(Self.settle(&leaders, metadata, loads), below: 10)
        expect(Set(hot.map { leaders[$0] }).count, equals: 3)
    }

    @Test(
        "a load that is small, or even but for a third, moves nothing in a day", arguments: 0..<10)
    func calm(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let metadata = Samples.formed(9, shardCount: 27)
        var (leaders, loads) = (Self.preferred(metadata), ShardLoads())
        for period in 0..<144 {
            let featureVersion = [0, 2000, 90_000][period % 3]
            Self.measure(&loads, metadata) { _ in
                featureVersion * (70 + generator.below(61)) / 100 + generator.below(300)
            }
            expect(Self.settle(&leaders, metadata, loads), equals: 0)
        }
    }

    @Test("the moves end whatever the loads and the weights are", arguments: 0..<100)
    func ending(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let count = 3 + generator.below(7)
        let labels = (0..<count).map { _ in NodeLabels(weight: generator.below(4)) }
        let metadata = GrowingCluster(count, shardCount: 8 + generator.below(40), labels: labels)
            .metadata
        var (leaders, loads) = (Self.preferred(metadata), ShardLoads())
        Self.measure(&loads, metadata) { _ in 1 << generator.below(17) }
        expect(Self.settle(&leaders, metadata, loads), atMost: 2 * metadata.shards.count)
    }

    @Test("a node of double weight leads twice as many")
    func weights() {
        let metadata = GrowingCluster(3, labels: [NodeLabels(weight: 2)]).metadata
        var leaders = Self.preferred(metadata)
        _ = Self.settle(&leaders, metadata, ShardLoads())
        expect(
            metadata.nodes.keys.map { node in leaders.values.count { $0 == node } },
            equals: [8, 4, 4])
    }
}
