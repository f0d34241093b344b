import Expectations
import Primitives
import Testing
import Topology

@Suite("Replacement in the directory") struct ReplacementTests {
    private static func node(_ number: Int) -> NodeID { NodeID(UInt64(number)) }

    /// Three nodes with shards, and a fourth without.
    private static func withSpare() -> ClusterMetadata {
        var metadata = Samples.formed(3)
        _ = metadata.apply(.registerNode(node(4), Samples.addresses(4)))
        return metadata
    }

    @Test("a node's replicas move one after the other, and it is removed at the end")
    func wholeNode() throws {
        var metadata = Self.withSpare()
        let (old, new) = (Self.node(2), Self.node(4))
        expect(metadata.apply(.replaceNode(old, by: new)), equals: .applied)
        expect(metadata.apply(.replaceNode(old, by: new)), equals: .unchanged)
        expect(metadata.departures[old]?.successor, equals: new)
        for shard in metadata.shards.values {
            let leaving = try require(shard.replica(on: old))
            expect(metadata.apply(.removeNode(old)), differsFrom: .applied)
            expect(
                metadata.apply(.moveReplica(shard.id, leaving: leaving, to: new)), equals: .applied
            )
            let moving = try require(metadata.shards[shard.id])
            expect(moving.isMoving && moving.names(leaving) && moving.replicas == shard.replicas)
            expect(moving.target.map(\.node).sorted(), equals: [1, 3, 4].map(Self.node))
            expect(moving.initialMembers, equals: shard.initialMembers)
            try expect(require(moving.replica(on: new)), above: leaving)
            // A later plan is not confirmed by an older one's end.
            expect(
                metadata.apply(.confirmReplicas(shard.id, shard.replicas.map(\.replica))),
                differsFrom: .applied)
            let target = moving.target.map(\.replica)
            expect(metadata.apply(.confirmReplicas(shard.id, target)), equals: .applied)
            expect(metadata.apply(.confirmReplicas(shard.id, target)), equals: .unchanged)
            let done = try require(metadata.shards[shard.id])
            expect(!done.isMoving && !done.names(leaving))
            expect(done.replica(on: done.preferredLeader) != nil)
        }
        expect(metadata.apply(.removeNode(old)), equals: .applied)
        expect(metadata.departures.isEmpty && metadata.removedNodes == [old])
        try expect(ClusterMetadata(decoding: metadata.encode()), equals: metadata)
    }

    @Test("a replica is made anew in its place under another id") func inPlace() throws {
        var metadata = Samples.formed(3)
        let shard = try require(metadata.shards.values.first)
        let lost = try require(shard.replica(on: Self.node(1)))
        let before = metadata.nextReplica
        let move = MetadataCommand.moveReplica(shard.id, leaving: lost, to: Self.node(1))
        expect(metadata.apply(move), equals: .applied)
        expect(metadata.shards[shard.id]?.replica(on: Self.node(1)), equals: ReplicaID(before))
        // What has given up its place gives up no other.
        expect(metadata.apply(move), differsFrom: .applied)
        let node = try require(metadata.nodes[Self.node(3)])
        let renewal = MetadataCommand.replaceMetadataReplica(
            node.id, leaving: node.metadataReplica)
        expect(metadata.apply(renewal), equals: .applied)
        expect(metadata.nodes[node.id]?.metadataReplica, equals: ReplicaID(before + 1))
        expect(metadata.apply(renewal), differsFrom: .applied)
    }

    @Test("a plan can be changed while it is carried out") func retarget() throws {
        var metadata = Self.withSpare()
        _ = metadata.apply(.registerNode(Self.node(5), Samples.addresses(5)))
        expect(metadata.apply(.replaceNode(Self.node(2), by: Self.node(4))), equals: .applied)
        let shard = try require(metadata.shards.values.first)
        let old = try require(shard.replica(on: Self.node(2)))
        _ = metadata.apply(.moveReplica(shard.id, leaving: old, to: Self.node(4)))
        let half = try require(metadata.shards[shard.id]?.replica(on: Self.node(4)))
        expect(metadata.apply(.replaceNode(Self.node(2), by: Self.node(5))), equals: .applied)
        expect(
            metadata.apply(.moveReplica(shard.id, leaving: half, to: Self.node(5))),
            equals: .applied)
        let target = try require(metadata.shards[shard.id]?.target)
        expect(target.map(\.node).sorted(), equals: [1, 3, 5].map(Self.node))
        expectNil(metadata.shards[shard.id]?.replica(on: Self.node(4)))
    }

    @Test(
        "what can't be is refused with the reason",
        arguments: [
            (
                MetadataCommand.replaceNode(node(2), by: node(9)),
                "node 0000000000000009 is not registered"
            ),
            (.replaceNode(node(9), by: node(4)), "node 0000000000000009 is not registered"),
            (.replaceNode(node(2), by: node(2)), "node 0000000000000002 can't replace itself"),
            (
                .replaceNode(node(2), by: node(3)),
                "node 0000000000000003 has a replica of shard 1 already, as node 0000000000000002 has"
            ),
            (
                .forgetNode(node(2)),
                "node 0000000000000002 has replicas of 16 shards; replace it by another node"
            ),
            (.forgetNode(node(9)), "node 0000000000000009 is not registered"),
            (
                .moveReplica(GroupID(1), leaving: ReplicaID(999), to: node(4)),
                "replica 999 of shard 1 is not a member"
            ),
        ])
    func refusals(command: MetadataCommand, reason: String) {
        var metadata = Self.withSpare()
        let before = metadata
        expect(metadata.apply(command), equals: .refused(reason))
        expect(metadata, equals: before)
    }

    @Test("a node that leaves takes no other's place") func chains() {
        var metadata = Self.withSpare()
        _ = metadata.apply(.registerNode(Self.node(5), Samples.addresses(5)))
        expect(metadata.apply(.forgetNode(Self.node(4))), equals: .applied)
        expect(metadata.apply(.replaceNode(Self.node(2), by: Self.node(4))), differsFrom: .applied)
        expect(metadata.apply(.replaceNode(Self.node(2), by: Self.node(5))), equals: .applied)
        expect(metadata.apply(.forgetNode(Self.node(5))), differsFrom: .applied)
        expect(metadata.apply(.forgetNode(Self.node(2))), differsFrom: .applied)
        expect(metadata.apply(.removeNode(Self.node(4))), equals: .applied)
    }
}
