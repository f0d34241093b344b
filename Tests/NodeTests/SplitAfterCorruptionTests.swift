import Consensus
import Expectations
import Primitives
import Testing
import Topology

@testable import Journal
@testable import Node
@testable import Replication

/// A node's WAL is or was corrupt. Shard 1 splits later, and `{c}` goes to the child.
@Suite("Splits after a WAL corruption") struct SplitAfterCorruptionTests {
    private let parent = GroupID(1)

    private func split(_ rig: ClusterRig) {
        expect(rig.run([["SET", "{c}", "1"]], on: rig.connect(0)), equals: "+OK\r\n")
        rig.propose(.splitShard(parent, at: SlotID(4096)))
    }

    private func expectChildOnAllNodes(_ rig: ClusterRig) throws {
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 5000)
        expect(rig.quarantines(2), equals: [])
        let hash = try require(rig.stateHash(0, group: 10001))
        expect(rig.stateHash(2, group: 10001), equals: hash)
    }

    @Test("a repaired node hosts the child of a split that it has missed") func missed() throws {
        let rig = try ClusterRig(loops: 2) { $1.limits.entryCacheByteCount = 1 }
        rig.link()
        rig.readsLog = { _ in nil }
        let lost = try require(rig.inspect(2)?.replica)
        try rig.restartWithCorruptHead(2, loop: 1)
        rig.advance(milliseconds: 1500)
        try require(rig.quarantines(2) == [.unknown])

        // The control plane's part of the repair.
        rig.tell(2, loop: 1, .usersAreCurrent(ClusterMetadata()))
        rig.tell(
            2, loop: 1,
            .currentReplica(parent, lost, Configuration(voters: []), from: ClusterRig.nodeID(0)))
        rig.propose(.moveReplica(parent, leaving: lost, to: ClusterRig.nodeID(2)))
        rig.link()
        rig.advance(milliseconds: 3000)
        let voters = try require(rig.inspect(0)?.configuration.voters).map(\.replica)
        try require(!voters.contains(lost) && rig.quarantines(2).isEmpty)
        rig.propose(.confirmReplicas(parent, voters))

        rig.delivers = { _, to, _ in to != 2 }
        split(rig)
        rig.advance(milliseconds: 700)
        try expectChildOnAllNodes(rig)
        expect(rig.counters(2).splits, equals: 0, "a snapshot has replaced the split's entry")
    }

    @Test("a node that restarts before it applies a split keeps the child") func restart() throws {
        let rig = try ClusterRig(segmentByteCount: 64 << 10)
        rig.link()
        // Checkpoints carry this flag after the corrupt segment is gone.
        rig.withReplica(on: 2) { core, _ in core.replicas.wal.mayHaveLostGroups = true }
        let filler = ["SET", "{a}", String(repeating: "v", count: 20_000)]
        for _ in 0..<5 { _ = rig.run([filler], on: rig.connect(0)) }
        split(rig)
        rig.delivers = { _, to, message in to != 0 || message.group != parent }
        rig.advance(milliseconds: 150)
        rig.crash(2)
        try rig.start(2)
        let isAtRisk = rig.withReplica(on: 2) { core, shard in
            core.replicas.wal.mayHaveLostGroups
                && core.replicas.shards[shard].lifecycle.splitIndex != nil
        }
        try require(isAtRisk == true && rig.inspect(2, group: 10001) == nil)
        try expectChildOnAllNodes(rig)
    }

    @Test("a leader takes a snapshot for the follower that it needs to commit a split")
    func laggingQuorum() throws {
        let rig = try ClusterRig { $1.limits.entryCacheByteCount = 1 }
        rig.link()
        rig.readsLog = { _ in nil }
        rig.delivers = { _, to, message in to != 2 || message.group != parent }
        expect(rig.run([["SET", "{a}", "1"]], on: rig.connect(0)), equals: "+OK\r\n")
        rig.advance(milliseconds: 200)
        split(rig)
        rig.delivers = { _, _, message in message.group != parent }
        rig.advance(milliseconds: 150)
        let isSplitting = rig.withReplica(on: 0) { core, shard in core.replicas.isSplitting(shard) }
        try require(isSplitting == true && rig.counters(0).snapshotsTaken == 0)

        rig.crash(1)
        try expectChildOnAllNodes(rig)
        expect(rig.counters(2).snapshotsInstalled > 0)
    }
}
