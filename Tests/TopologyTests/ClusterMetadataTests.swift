import Expectations
import Primitives
import Testing
import Topology

@Suite("The directory's state machine") struct ClusterMetadataTests {
    @Test("grows from nothing to a formed cluster") func lifetime() {
        var metadata = ClusterMetadata()
        expect(!metadata.isCreated && metadata.epoch == 0)
        expect(metadata.apply(.createCluster(Samples.bootstrap(3))), equals: .applied)
        expect(metadata.clusterID == ClusterID(0xC1) && metadata.bootstrapVoterCount == 3)
        for number in 1...4 {
            let node = NodeID(UInt64(number))
            expect(
                metadata.apply(.registerNode(node, Samples.addresses(number))), equals: .applied)
            expect(metadata.nodes[node]?.joinedEpoch, equals: metadata.epoch)
        }
        expect(metadata.nodes.values.map(\.metadataReplica.rawValue), equals: [1, 2, 3, 4])
        expect(metadata.shard(of: SlotID(0)) == nil && !metadata.isFormed)

        let plans = Placement.initialShards(on: metadata.nodes.keys)
        expect(metadata.apply(.createShards(plans)), equals: .applied)
        expect(metadata.isFormed && metadata.slotTable.isComplete)
        expect(metadata.epoch, equals: 6)
        let isRight = (0..<UInt16(SlotID.count)).allSatisfy { slot in
            let shard = metadata.shard(of: SlotID(slot))
            let owned = shard.map { metadata.slots(of: $0) } ?? []
            return owned.contains { $0 ~= slot } && metadata.slotEpoch(of: SlotID(slot)) == 6
        }
        expect(isRight)
    }

    @Test("gives every replica of a cluster another id") func replicas() {
        let metadata = Samples.formed(5)
        let ids =
            metadata.nodes.values.map(\.metadataReplica)
            + metadata.shards.values.flatMap { $0.replicas.map(\.replica) }
        expect(ids.sorted(), equals: (1..<metadata.nextReplica).map { ReplicaID($0) })
    }

    @Test("is unchanged by what it holds already") func idempotence() {
        var metadata = Samples.formed(3)
        let before = metadata
        expect(metadata.apply(.createCluster(Samples.bootstrap(3))), equals: .unchanged)
        expect(metadata.apply(.registerNode(NodeID(2), Samples.addresses(2))), equals: .unchanged)
        expect(
            metadata.apply(.updateAddresses(NodeID(2), Samples.addresses(2))), equals: .unchanged)
        let leaders = metadata.shards.values.map {
            PreferredLeader(shard: $0.id, node: $0.preferredLeader)
        }
        expect(metadata.apply(.setPreferredLeaders(leaders)), equals: .unchanged)
        expect(metadata, equals: before)
    }

    @Test("takes new addresses and preferred leaders") func updates() throws {
        var metadata = Samples.formed(3)
        let epoch = metadata.epoch
        expect(metadata.apply(.updateAddresses(NodeID(2), Samples.addresses(9))), equals: .applied)
        expect(metadata.nodes[NodeID(2)]?.peer, equals: Samples.addresses(9).peer)
        let shard = try require(metadata.shards.values.first)
        let other = try require(shard.replicas.last { $0.node != shard.preferredLeader })
        let request = PreferredLeader(shard: shard.id, node: other.node)
        expect(metadata.apply(.setPreferredLeaders([request])), equals: .applied)
        expect(metadata.shards[shard.id]?.preferredLeader, equals: other.node)
        expect(metadata.epoch, equals: epoch + 2)
    }

    @Test("removes an idle node for good") func removal() {
        var metadata = Samples.formed(3)
        let spare = NodeID(77)
        expect(metadata.apply(.registerNode(spare, Samples.addresses(7))), equals: .applied)
        expect(metadata.apply(.removeNode(spare)), equals: .applied)
        expect(metadata.apply(.removeNode(spare)), equals: .unchanged)
        expect(metadata.nodes[spare] == nil && metadata.removedNodes == [spare])
        let again = metadata.apply(.registerNode(spare, Samples.addresses(7)))
        expect(
            again,
            equals: .refused("node \(spare) was removed; start it with an empty data directory"))
    }

    @Test("has the highest level that all nodes have known, and it never falls")
    func featureVersions() {
        var metadata = Samples.formed(3)
        let nodes = metadata.nodes.keys
        func set(_ featureVersions: [UInt16]) {
            let changes = zip(nodes, featureVersions).map {
                NodeFeatureVersion(node: $0, featureVersion: $1)
            }
            expect(metadata.apply(.setFeatureVersions(changes)), equals: .applied)
        }
        expect(metadata.featureVersion == 1 && metadata.formatFeatureVersion == 1)
        set([2, 3])
        expect(metadata.featureVersion == 1 && metadata.formatFeatureVersion == 2)
        set([3, 3, 2])
        expect(metadata.featureVersion, equals: 2)
        set([1])
        expect(metadata.featureVersion == 2 && metadata.nodes[nodes[0]]?.featureVersion == 1)
    }

    @Test("doesn't pass over a command that it can't read") func unknownCommand() {
        var metadata = Samples.formed(3)
        let before = metadata
        guard case .unknown = metadata.apply([250, 1]) else {
            Issue.record("the command was taken")
            return
        }
        expect(metadata, equals: before)
    }

    @Test("refuses what isn't valid and stays as it was", arguments: invalid)
    func refusal(command: MetadataCommand, reason: String) {
        var metadata = Samples.formed(3)
        let before = metadata
        expect(metadata.apply(command.encode()), equals: .refused(reason))
        expect(metadata, equals: before)
    }

    private static let invalid: [(MetadataCommand, String)] = [
        (
            .createCluster(Samples.bootstrap(2)), "cluster 00000000000000c1 exists already"
        ),
        (
            .registerNode(NodeID(1), Samples.addresses(4)),
            "node 0000000000000001 is registered with other addresses"
        ),
        (.registerNode(NodeID(0), Samples.addresses(4)), "node id 0"),
        (
            .updateAddresses(NodeID(9), Samples.addresses(4)),
            "node 0000000000000009 is not registered"
        ),
        (.createShards([]), "the shards exist already"),
        (
            .setPreferredLeaders([PreferredLeader(shard: GroupID(99), node: NodeID(1))]),
            "shard 99 does not exist"
        ),
        (
            .setPreferredLeaders([PreferredLeader(shard: GroupID(1), node: NodeID(9))]),
            "node 0000000000000009 has no replica of shard 1"
        ),
        (.removeNode(NodeID(9)), "node 0000000000000009 is not registered"),
        (.removeNode(NodeID(1)), "node 0000000000000001 has a replica of shard 1"),
    ]

    @Test("creates shards only from a plan that covers each slot once", arguments: unsound)
    func unsoundPlans(plans: [ShardPlan], reason: String) {
        var metadata = Samples.registered(3)
        let before = metadata
        expect(metadata.apply(.createShards(plans)), equals: .refused(reason))
        expect(metadata, equals: before)
    }

    private static let unsound: [([ShardPlan], String)] = [
        ([], "slot 0 is not in one shard"),
        ([plan(1, slots: [0...16382])], "slot 16383 is not in one shard"),
        (
            [plan(1, slots: [0...100]), plan(2, slots: [100...16383])],
            "slot 101 is not in one shard"
        ),
        ([plan(0, slots: [0...16383])], "shard 0 is the directory"),
        (
            [plan(1, slots: [0...100]), plan(1, slots: [101...16383])],
            "two shards have the same number"
        ),
        ([plan(1, nodes: [1, 1], slots: [0...16383])], "shard 1 needs distinct nodes"),
        ([plan(1, nodes: [], slots: [0...16383])], "shard 1 needs distinct nodes"),
        (
            [plan(1, nodes: [1, 9], slots: [0...16383])],
            "shard 1 is placed on node 0000000000000009, which is not registered"
        ),
        (
            [plan(1, nodes: [2, 3], slots: [0...16383])],
            "shard 1 prefers a leader that has no replica of it"
        ),
    ]

    private static func plan(
        _ id: UInt32, nodes: [UInt64] = [1], slots: [ClosedRange<UInt16>]
    ) -> ShardPlan {
        ShardPlan(
            id: GroupID(id), nodes: nodes.map { NodeID($0) }, preferredLeader: NodeID(1),
            slots: slots)
    }

    @Test("creates a cluster only from sound founders") func badBootstrap() {
        var bootstrap = Samples.bootstrap(3)
        var metadata = ClusterMetadata()
        expect(
            metadata.apply(.registerNode(NodeID(1), Samples.addresses(1))),
            equals: .refused("the cluster is not created yet"))
        bootstrap.initialMembers[2].node = NodeID(1)
        let reason = "founders are not distinct nodes with replicas 1 to 3"
        expect(metadata.apply(.createCluster(bootstrap)), equals: .refused(reason))
        bootstrap.initialMembers = []
        expect(
            metadata.apply(.createCluster(bootstrap)),
            equals: .refused("founders are not distinct nodes with replicas 1 to 0"))
        expect(metadata, equals: ClusterMetadata())
    }

    @Test("keeps slots of changing owners apart", arguments: 0..<8)
    func slotTable(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        var table = SlotTable()
        var model = [UInt32](repeating: 0, count: SlotID.count)
        for epoch in 1...60 {
            let ends = [generator.below(SlotID.count), generator.below(SlotID.count)].sorted()
            let shard = UInt32(1 + generator.below(4))
            for slot in ends[0]...ends[1] { model[slot] = shard }
            table.assign(
                SlotRange(
                    first: UInt16(ends[0]), last: UInt16(ends[1]), shard: GroupID(shard),
                    epoch: UInt64(epoch)))
        }
        let found = (0..<SlotID.count).map {
            table.range(of: SlotID(UInt16($0)))?.shard.rawValue ?? 0
        }
        expect(found, equals: model)
        for shard in 1...4 {
            let owned = table.slots(of: GroupID(UInt32(shard))).flatMap { Array($0) }
            expect(owned, equals: model.indices.filter { model[$0] == shard }.map { UInt16($0) })
        }
        expect(table.isComplete, equals: !model.contains(0))
    }
}
