import Expectations
import Node
import Primitives
import Testing
import Topology

@testable import ControlPlane
@testable import NodeProtocol

@Suite("Homes of a cluster that grows and shrinks") struct ControlPlaneGrowthTests {
    /// Three initial members and further nodes, all at the newest feature version.
    private static func grown(
        by extraCount: Int, zones: [String] = [], seed: UInt64 = 1,
        _ change: (inout GrowthSettings) -> Void = { _ in }
    ) throws -> ControlPlaneWorld {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: extraCount, seed: seed)
        // Its loops can't split.
        (world.shardCount, world.growth.shardsPerNode) = (5, 0)
        (world.growth.joinMilliseconds, world.growth.periodMilliseconds) = (2_000, 2_000)
        change(&world.growth)
        for (index, zone) in zones.enumerated() { world.adjust(index) { $0.labels.zone = zone } }
        try world.startAll()
        world.run(milliseconds: 5_000)
        for index in world.machines.indices {
            for node in world.machines.indices.compactMap(world.node) {
                world.act(on: index) {
                    $0.linkUp(node, featureVersion: FeatureVersion.newest, now: $1, into: &$2)
                }
            }
        }
        world.run(milliseconds: 20_000)
        return world
    }

    private static func voters(_ world: ControlPlaneWorld) -> [Int] {
        world.machines.indices.filter { index in
            world.groups[.metadata]?.configuration.voters.contains { $0.node == world.node(index) }
                == true
        }
    }

    private static func copyCount(_ node: NodeID?, _ world: ControlPlaneWorld) -> Int {
        let metadata = world.machines.map(\.metadata).max { $0.epoch < $1.epoch }
        return metadata?.shards.values.count { shard in shard.replicas.contains { $0.node == node }
        } ?? 0
    }

    @Test(
        "three nodes vote on the directory, and five from five on",
        arguments: [(1, 3), (2, 5), (4, 5)])
    func voterCount(extraCount: Int, count: Int) throws {
        expect(Self.voters(try Self.grown(by: extraCount)).count, equals: count)
    }

    @Test("the voters lie in different zones")
    func voterZones() throws {
        let voters = Self.voters(try Self.grown(by: 1, zones: ["a", "a", "b", "c"]))
        expect(voters.count == 3 && voters.suffix(2) == [2, 3])
    }

    @Test("a node loses its copies and its vote after 15 minutes away, and not before")
    func absence() throws {
        let world = try Self.grown(by: 1)
        let lost = world.node(0)
        world.kill(0)
        world.run(milliseconds: 890_000)
        expect(Self.copyCount(lost, world), above: 0)
        expect(world.status(1)?.nodes.first { $0.id == lost }?.secondsUntilLost ?? 0, above: 5)
        world.run(milliseconds: 30_000)
        expect(Self.copyCount(lost, world) == 0 && Self.voters(world) == [1, 2, 3])
        expect(world.machines[1].metadata.nodes.count, equals: 4)
    }

    @Test(
        "a vote that nobody can take is given up while three are left, and comes back with its node"
    )
    func lostVotes() throws {
        let world = try Self.grown(by: 2) { $0.absenceMilliseconds = 60_000 }
        for (lost, count) in [4, 3, 3].enumerated() {
            world.kill(lost)
            world.run(milliseconds: 90_000)
            expect(world.groups[.metadata]?.configuration.voters.count, equals: count)
        }
        for index in 0..<3 { try world.start(index) }
        world.run(milliseconds: 30_000)
        expect(Self.voters(world).count, equals: 5)
    }

    @Test("a lost voter stays while the others would have no quorum") func quorumOfRest() throws {
        let world = try Self.grown(by: 2) { $0.absenceMilliseconds = 60_000 }
        let followers = (0..<5).filter { world.node($0) != world.groups[.metadata]?.leader?.node }
        for index in followers[1...2] { world.adjust(index) { $0.acknowledges = false } }
        world.kill(followers[0])
        world.run(milliseconds: 90_000)
        expect(world.groups[.metadata]?.configuration.voters.count, equals: 5)
    }

    @Test("time without a leader of the directory doesn't count as absence")
    func outage() throws {
        let world = try Self.grown(by: 1) { $0.absenceMilliseconds = 60_000 }
        let late = world.node(0)
        for index in 0..<2 { world.kill(index) }
        world.run(milliseconds: 200_000)
        try world.start(1)
        world.run(milliseconds: 30_000)
        expect(Self.copyCount(late, world), above: 0)
    }

    @Test(
        "a node that is removed ends 70 s after its last leadership, also if the directory's leader dies",
        arguments: 0..<4)
    func removal(seed: UInt64) throws {
        let world = try Self.grown(by: 2, seed: seed)
        let leaving = try require(world.node(4))
        expectNil(world.request(.remove(leaving), of: 0))
        world.run(milliseconds: 2_000)
        let leader = try require(
            world.machines.indices.first {
                world.node($0) == world.groups[.metadata]?.leader?.node
            })
        world.kill(leader)
        world.run(milliseconds: 62_000)
        expect(
            Self.copyCount(leaving, world) == 0
                || world.status(4)?.departures.first?.obstacle != nil)
        expectNil(world.machines[4].end)
        try world.start(leader)
        world.run(milliseconds: 20_000)
        expect(
            world.machines[4].end?.contains("was removed") == true && world.machines[4].stop == nil)
    }

    @Test("a node that works isn't removed while another one is gone")
    func wrongNode() throws {
        let world = try Self.grown(by: 1)
        let (gone, sound) = (try require(world.node(3)), try require(world.node(0)))
        world.kill(3)
        world.run(milliseconds: 15_000)
        expect(world.request(.remove(sound), of: 1) != nil)
        expectNil(world.request(.remove(gone), of: 1))
    }

    @Test("nothing moves while balancing is off, but what an operator asks for")
    func off() throws {
        let world = try Self.grown(by: 1) { ($0.isBalancing, $0.leaveMilliseconds) = (false, 0) }
        expect(Self.copyCount(world.node(3), world) == 0 && world.transferCount == 0)
        expectNil(world.request(.remove(try require(world.node(0))), of: 1))
        world.run(milliseconds: 15_000)
        expect(Self.copyCount(world.node(3), world) == 5 && world.machines[0].end != nil)
    }

    @Test(
        "a replica that the directory doesn't name is dropped only once its shard's leader doesn't either"
    )
    func dropping() throws {
        let world = try Self.grown(by: 1) { $0.isBalancing = false }
        let shard = try require(world.machines[3].metadata.shards.values.first)
        // As after a move that the shard has done, and the metadata has taken back.
        let own = Member(replica: ReplicaID(1), node: try require(world.node(3)))
        let leader = shard.replicas[0]
        func report(voters: [Member]) {
            func status(of member: Member) -> GroupStatus {
                GroupStatus(
                    group: shard.id, replica: member.replica, term: Term(1000), leader: leader,
                    isLeader: member == leader,
                    commitIndex: .zero, appliedIndex: .zero, lastIndex: .zero, keyCount: 0,
                    configuration: Configuration(voters: voters), isSettled: true, followers: [])
            }
            world.act(on: 3) { controlPlane, now, effects in
                controlPlane.frameReceived(
                    from: leader.node,
                    body: ControlPlaneMessage.reports([status(of: leader)]).encode(),
                    now: now, into: &effects)
                controlPlane.received(
                    .groupStatus([status(of: own)]), from: .loop(0), now: now, into: &effects)
            }
        }
        report(voters: shard.replicas.prefix(2) + [own])
        expect(world.machines[3].dropped.isEmpty)
        report(voters: shard.replicas)
        expect(world.machines[3].dropped, equals: [own.replica])
    }
}
