import Expectations
import Node
import Primitives
import Testing
import Topology

@testable import ControlPlane
@testable import NodeProtocol

@Suite("Bootstrap with zones") struct ZoneBootstrapTests {
    /// One machine for each letter, which is its zone. The first `seedCount` are the seeds; `older` ones run release 0.3.0.
    private static func started(
        _ zones: String, seedCount: Int, older: [Int] = [], seed: UInt64
    ) throws -> ControlPlaneWorld {
        let world = ControlPlaneWorld(
            seedCount: seedCount, extraCount: zones.count - seedCount, seed: seed)
        // Its loops can't split.
        (world.shardCount, world.growth.shardsPerNode) = (6, 0)
        world.growth.joinMilliseconds = 2_000
        for (index, zone) in zones.enumerated() {
            world.adjust(index) { $0.labels.zone = String(zone) }
        }
        try world.startAll()
        for index in world.machines.indices {
            for other in world.machines.indices where other != index {
                let node = try require(world.node(other))
                let featureVersion =
                    older.contains(index) || older.contains(other) ? 14 : FeatureVersion.newest
                world.act(on: index) {
                    $0.linkUp(node, featureVersion: featureVersion, now: $1, into: &$2)
                }
            }
        }
        return world
    }

    /// Runs until the shards are proposed, and returns their first placement.
    private static func firstPlans(_ world: ControlPlaneWorld, within milliseconds: Int) throws
        -> [ShardPlan]
    {
        var plans: [ShardPlan]?
        for _ in 0..<milliseconds / 10 where plans == nil {
            world.run(milliseconds: 10)
            for entry in world.log where plans == nil {
                if case .createShards(let proposed) = entry.command { plans = proposed }
            }
        }
        return try require(plans)
    }

    private static func zones(of nodes: [NodeID], _ world: ControlPlaneWorld) -> String {
        world.machines.indices.filter { world.node($0).map(nodes.contains) == true }
            .map { world.machines[$0].labels.zone }.sorted().joined()
    }

    private static func voterZones(_ world: ControlPlaneWorld) -> String {
        zones(of: world.groups[.metadata]?.configuration.voters.map(\.node) ?? [], world)
    }

    @Test(
        "every group survives a zone from the start, and later",
        arguments: [
            ("aaabbbccc", 9, "aaabbbccc", "aaabbbccc"), ("aaaaabbcc", 9, "aaabbcc", "aaabbcc"),
            ("aaabc", 3, "abc", "abc"), ("aabbcc", 3, "abc", ""), ("abcaa", 3, "abc", "abc"),
        ] as [(String, Int, String, String)])
    func separation(zones: String, seedCount: Int, first: String, later: String) throws {
        let world = try Self.started(zones, seedCount: seedCount, seed: UInt64(zones.count))
        let plans = try Self.firstPlans(world, within: 9_000)
        expect(plans.allSatisfy { Self.zones(of: $0.nodes, world) == "abc" })
        expect(Self.voterZones(world), equals: first)
        world.run(milliseconds: 8_000)
        if later.isEmpty {
            expect(["aabbc", "aabcc", "abbcc"].contains(Self.voterZones(world)))
        } else {
            expect(Self.voterZones(world), equals: later)
        }
    }

    @Test(
        "the seeds alone get the shards unless other nodes add a zone",
        arguments: ["abcabc", "aaaaa"])
    func seedsOnly(zones: String) throws {
        let world = try Self.started(zones, seedCount: 3, seed: 1)
        let seeds = (0..<3).compactMap(world.node).sorted()
        expect(try Self.firstPlans(world, within: 9_000).allSatisfy { $0.nodes == seeds })
    }

    @Test("an older node is not awaited", arguments: 0..<4) func olderNode(index: Int) throws {
        let world = try Self.started("aabc", seedCount: 4, older: [index], seed: 2)
        _ = try Self.firstPlans(world, within: 6_000)
        world.run(milliseconds: 1_000)
        let shards = world.machines[0].metadata.shards
        expect(shards.count == 6 && world.machines.allSatisfy { $0.metadata.shards == shards })
    }

    @Test("a node that never reports its zone delays the shards only for a while") func silentNode()
    {
        var metadata = ClusterMetadata()
        let nodes = [NodeID(1), NodeID(2)]
        let initialMembers = nodes.map { Member(replica: ReplicaID($0.rawValue), node: $0) }
        _ = metadata.apply(
            .createCluster(
                ClusterBootstrap(
                    clusterID: ClusterID(1), name: "demo", hashSecret: 1, replicationFactor: 3,
                    initialMembers: initialMembers)))
        var featureVersions = SortedMap<NodeID, UInt16>()
        for node in nodes {
            let address = Address(host: "machine\(node.rawValue)", port: 1)
            let addresses = AdvertisedAddresses(
                peer: address, cluster: address, plain: address, admin: address)
            _ = metadata.apply(.registerNode(node, addresses))
            featureVersions[node] = FeatureVersion.newest
        }
        var roster = BootstrapRoster()
        roster.note(NodeLabels(), of: nodes[0])
        let patience = BootstrapRoster.patienceMilliseconds
        let holders = [0, patience - 1, patience].map { milliseconds in
            roster.holders(
                seeds: nodes, joining: [], featureVersions: featureVersions, metadata: metadata,
                now: Instant.zero.advanced(milliseconds: milliseconds))?.keys
        }
        expect(holders, equals: [nil, nil, nodes])
    }
}
