import Expectations
import Node
import Primitives
import Testing

/// Initial members without shards can leave, and take a vote on the metadata with them.
@Suite("Votes on the directory") struct MetadataVoterTests {
    /// One shard, on one of the initial members.
    private static func bootstrapped(
        by seedCount: Int, extraCount: Int = 0, seed: UInt64
    ) throws -> ControlPlaneWorld {
        let world = ControlPlaneWorld(seedCount: seedCount, extraCount: extraCount, seed: seed)
        world.shardCount = 1
        world.replicationFactor = 1
        for index in 0..<seedCount { try world.start(index) }
        world.run(milliseconds: 8000)
        for index in seedCount..<seedCount + extraCount { try world.start(index) }
        world.run(milliseconds: 5000)
        return world
    }

    private static func voters(_ world: ControlPlaneWorld) -> [NodeID] {
        world.groups[.metadata]?.configuration.voters.map(\.node) ?? []
    }

    /// The initial members, the one with the shard last.
    private static func initialMembers(_ world: ControlPlaneWorld, _ count: Int) throws -> [Int] {
        let shard = try require(world.machines[0].metadata.shards.values.first)
        let holder = try require(
            (0..<count).first { world.node($0).flatMap { shard.replica(on: $0) } != nil })
        return (0..<count).filter { $0 != holder } + [holder]
    }

    @Test("one that is forgotten leaves its vote to another node", arguments: 0..<4)
    func forgetting(seed: UInt64) throws {
        let world = try Self.bootstrapped(by: 3, extraCount: 1, seed: seed)
        let leaving = try Self.initialMembers(world, 3)[0]
        let (old, new) = (try require(world.node(leaving)), try require(world.node(3)))
        if seed % 2 == 0 {
            world.kill(leaving)
            // It may have led the metadata.
            world.run(milliseconds: 3000)
        }
        expectNil(world.request(.forget(old), of: 3))
        world.run(milliseconds: 10_000)
        expect(world.machines[3].metadata.removedNodes, equals: [old])
        expect(Self.voters(world).count == 3 && Self.voters(world).contains(new))
    }

    @Test("a node gets no vote before it has acknowledged an entry of the leader's term")
    func earlierTerm() throws {
        let world = try Self.bootstrapped(by: 3, extraCount: 1, seed: 1)
        let leaving = try Self.initialMembers(world, 3)[0]
        let (old, new) = (try require(world.node(leaving)), try require(world.node(3)))
        world.adjust(3) { $0.hasCurrentTerm = false }
        world.run(milliseconds: 2000)
        expectNil(world.request(.forget(old), of: 3))
        world.run(milliseconds: 5000)
        expect(!Self.voters(world).contains(new))
        world.adjust(3) { $0.hasCurrentTerm = true }
        world.run(milliseconds: 10_000)
        expect(Self.voters(world).contains(new))
    }

    @Test("one of three stays when nobody could take its vote, and the operator is told")
    func refusal() throws {
        let world = try Self.bootstrapped(by: 3, seed: 1)
        let order = try Self.initialMembers(world, 3)
        let nodes = try order.map { try require(world.node($0)) }
        let reason = "no node can take over its vote: with 2 voters left"
        expect(world.request(.forget(nodes[0]), of: order[2])?.contains(reason), equals: true)
        // The other one votes already.
        expect(
            world.request(.replace(nodes[2], by: nodes[0]), of: order[2])?.contains(reason),
            equals: true)
        world.run(milliseconds: 5000)
        expect(Self.voters(world).count, equals: 3)
    }

    @Test("one that another founder replaces leaves its vote to a third node")
    func replacing() throws {
        let world = try Self.bootstrapped(by: 3, extraCount: 1, seed: 2)
        let order = try Self.initialMembers(world, 3)
        let (old, new) = (try require(world.node(order[2])), try require(world.node(order[0])))
        expectNil(world.request(.replace(old, by: new), of: 3))
        world.run(milliseconds: 15_000)
        expect(world.machines[3].metadata.removedNodes, equals: [old])
        expect(Self.voters(world).count == 3 && !Self.voters(world).contains(old))
    }

    @Test("a vote that nobody could take goes to the next node that joins")
    func joining() throws {
        let world = try Self.bootstrapped(by: 4, seed: 3)
        let leaving = try Self.initialMembers(world, 4)[0]
        let old = try require(world.node(leaving))
        expectNil(world.request(.forget(old), of: (leaving + 1) % 4))
        world.run(milliseconds: 8000)
        expect(Self.voters(world).count, equals: 3)
        world.adjust(leaving) { $0.file = nil }
        try world.start(leaving)
        world.run(milliseconds: 8000)
        expect(Self.voters(world).count, equals: 4)
    }
}
