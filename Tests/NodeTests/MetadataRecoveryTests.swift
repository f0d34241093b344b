import Expectations
import Gossip
import NodeProtocol
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("A node's return to the cluster metadata") struct MetadataRecoveryTests {
    private func makeWorld() throws -> (world: ControlPlaneWorld, follower: Int) {
        let world = ControlPlaneWorld(seedCount: 3, seed: 1)
        world.shardCount = 1
        try world.startAll()
        world.run(milliseconds: 8000)
        let leader = try require(world.groups[.metadata]?.leader?.node)
        return (world, try require((0..<3).first { world.node($0) != leader }))
    }

    /// Quarantines a node's metadata replica, and runs until the leader proposes its replacement.
    private func quarantine(_ index: Int, in world: ControlPlaneWorld) throws -> ReplicaID {
        let replica = try require(world.machines[index].replica)
        let command = MetadataCommand.replaceMetadataReplica(
            try require(world.node(index)), leaving: replica)
        func isProposed() -> Bool { world.log.contains { $0.command == command } }
        world.quarantine(
            index, QuarantinedReplica(group: .metadata, replica: replica, reason: "corrupt"))
        for _ in 0..<500 where !isProposed() { world.run(milliseconds: 10) }
        try require(isProposed())
        return replica
    }

    /// The state of a learner that has applied changes which all voters then lost in a power failure.
    private func withLostChanges(_ state: ClusterMetadata) -> ClusterMetadata {
        var state = state
        for number: UInt64 in 1...10 {
            let change = ParameterChange(
                node: state.nodes.keys[0], mark: ParameterChangeMark(process: 1, number: number),
                values: [ParameterValue("timeout", "\(1000 + number)")])
            expect(state.apply(MetadataCommand.setParameters(change).encode()), equals: .applied)
        }
        return state
    }

    @Test("a node that crashes before it learns of its new replica is told again")
    func replacedWhileDown() throws {
        let (world, follower) = try makeWorld()
        let old = try quarantine(follower, in: world)
        world.kill(follower)
        world.run(milliseconds: 5000)
        // The quarantine had not reached its disk, so it reports none.
        try world.start(follower)
        try require(world.machines[follower].replica == old)
        world.run(milliseconds: 10_000)
        try expect(require(world.machines[follower].replica), above: old)
    }

    @Test("an event loop drops lost changes once its replica is replaced, despite their epoch")
    func lostChangesInEventLoop() throws {
        let rig = try ClusterRig()
        let lost = withLostChanges(rig.metadata(2))
        rig.tell(2, .metadata(lost))
        rig.link()
        try require(rig.metadata(2) == lost)
        let old = try require(rig.inspect(2, group: 0)?.replica)
        rig.propose(.replaceMetadataReplica(ClusterRig.nodeID(2), leaving: old))
        rig.advance(milliseconds: 300)
        try require(rig.metadata(0).epoch < lost.epoch)
        expect(rig.metadata(2) == rig.metadata(0))
    }

    @Test("the control plane drops them too") func lostChangesInControlPlane() throws {
        let (world, follower) = try makeWorld()
        let controlPlane = try require(world.machines[follower].controlPlane)
        let lost = withLostChanges(controlPlane.core.metadata)
        world.act(on: follower) {
            $0.received(.metadata(lost), from: .loop(0), now: $1, into: &$2)
        }
        try require(controlPlane.core.metadata == lost)
        _ = try quarantine(follower, in: world)
        world.run(milliseconds: 1000)
        try require(world.machines[follower].metadata.epoch < lost.epoch)
        expect(controlPlane.core.metadata == world.machines[follower].metadata)
    }

    @Test("nodes whose seeds are gone find each other at the addresses in their WALs")
    func withoutSeeds() throws {
        let world = ControlPlaneWorld(seedCount: 1, extraCount: 2, seed: 1)
        (world.shardCount, world.replicationFactor) = (1, 1)
        try world.startAll()
        world.run(milliseconds: 8000)
        for index in 0...2 { world.kill(index) }
        world.run(milliseconds: 1000)
        for index in 1...2 {
            // Without a leader, no entry of the recovered log is applied.
            world.adjust(index) { ($0.links, $0.appliedCount) = ([], .max) }
            try world.start(index)
        }
        func isLinked() -> Bool { world.machines[1].links.contains { $0.node == world.node(2) } }
        world.run(milliseconds: 5000)
        try require(!isLinked())
        let peers = CoreMessage.formerPeers(world.machines.map(\.address))
        world.act(on: 1) { $0.received(peers, from: .loop(0), now: $1, into: &$2) }
        world.run(milliseconds: 5000)
        expect(isLinked())
    }
}
