import Expectations
import Journal
import Node
import Primitives
import Testing
import Topology

@Suite("Replicas whose IDs a corrupt WAL has lost") struct LostReplicaTests {
    private let empty = Configuration(voters: [])

    @Test("a shard's lost replica is not hosted again when the leader names its predecessor")
    func outdatedShardReplica() throws {
        let rig = try ClusterRig(loops: 2)
        let (shard, node) = (GroupID(1), ClusterRig.nodeID(2))
        let original = try require(rig.inspect(2)?.replica)
        func nameOriginal() {
            rig.tell(
                2, loop: 1, .currentReplica(shard, original, empty, from: ClusterRig.nodeID(0)))
        }
        rig.propose(.moveReplica(shard, leaving: original, to: node))
        rig.advance(milliseconds: 2000)
        let lost = try require(rig.inspect(2)?.replica)
        expect(lost, above: original)

        try rig.restartWithCorruptHead(2, loop: 1)
        nameOriginal()
        rig.advance(milliseconds: 2000)
        expect(rig.inspect(2) == nil && rig.quarantines(2) == [.unknown])

        rig.tell(2, loop: 1, .usersAreCurrent(ClusterMetadata()))
        nameOriginal()
        // Any change of the metadata makes the node host what is planned for it.
        rig.link()
        rig.advance(milliseconds: 1500)
        expect(rig.inspect(2) == nil && rig.quarantines(2) == [lost])

        rig.propose(.moveReplica(shard, leaving: lost, to: node))
        rig.advance(milliseconds: 500)
        try expect(require(rig.inspect(2)?.replica), above: lost)
    }

    @Test("a shard that had moved away can return after the corruption") func movedAway() throws {
        let rig = try ClusterRig(count: 4, spareCount: 1, loops: 2)
        rig.link()
        let shard = GroupID(1)
        let original = try require(rig.inspect(2)?.replica)
        rig.propose(.moveReplica(shard, leaving: original, to: ClusterRig.nodeID(3)))
        rig.advance(milliseconds: 3000)
        rig.tell(2, loop: 1, .dropReplica(shard, original))
        rig.advance(milliseconds: 100)
        expect(rig.inspect(2) == nil && rig.quarantines(2).isEmpty)

        try rig.restartWithCorruptHead(2, loop: 1)
        rig.advance(milliseconds: 1500)
        // The control plane asks for the ID only of a replica that is reported.
        expect(rig.quarantines(2), equals: [.unknown])
    }

    @Test("a lost metadata replica is not hosted again when a deposed leader answers first")
    func deposedLeader() throws {
        let rig = try ClusterRig()
        let original = try require(rig.inspect(2, group: 0)?.replica)
        let (lost, new) = (ReplicaID(50), ReplicaID(51))
        func hosted(after leader: Int, names replica: ReplicaID) -> ReplicaID? {
            rig.tell(
                2, .currentReplica(.metadata, replica, empty, from: ClusterRig.nodeID(leader)))
            return rig.inspect(2, group: 0)?.replica
        }
        expect(hosted(after: 0, names: lost), equals: lost)

        try rig.restartWithCorruptHead(2, loop: 0)
        for _ in 0..<2 {
            expectNil(hosted(after: 1, names: original))
            expectNil(hosted(after: 0, names: lost))
        }
        rig.advance(milliseconds: 1500)
        expect(rig.quarantines(2).contains(lost))
        expect(hosted(after: 0, names: new), equals: new)
    }
}
