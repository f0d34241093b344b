import Expectations
import Primitives
import Testing
import Topology

/// Nodes 1, 2 and 3 are in zones a, b and c.
@Suite("Leaders by zone and distance") struct LeaderPolicyTests {
    private let metadata = GrowingCluster(3, labels: ["a", "b", "c"].map { NodeLabels(zone: $0) })
        .metadata

    /// With round trips between nodes 1 and 2, 1 and 3, and 2 and 3.
    private func policy(_ trips: [Int?]) -> LeaderPolicy {
        var policy = LeaderPolicy()
        for ((one, other), milliseconds) in zip([(1, 2), (1, 3), (2, 3)], trips) {
            var report = SortedMap<NodeID, Int>()
            report[GrowingCluster.node(other)] = milliseconds
            policy.distances.note(report, from: GrowingCluster.node(one))
        }
        return policy
    }

    /// How many shards each node leads in the end, and why they moved first.
    private func settle(_ policy: LeaderPolicy, without dead: NodeID? = nil) -> (
        [Int], LeaderPolicy.Reason?
    ) {
        let alive = metadata.nodes.keys.filter { $0 != dead }
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.keys {
            leaders[shard] = alive[Int(shard.rawValue - 1) % alive.count]
        }
        var all: [LeaderMove] = []
        for _ in 0..<20 {
            let moves = Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: alive, policy: policy, limit: 2)
            for move in moves { leaders[move.shard] = move.to }
            all += moves
        }
        expect(all.count, atMost: 16)
        return (
            metadata.nodes.keys.map { node in leaders.values.count { $0 == node } },
            all.first?.reason
        )
    }

    @Test("a distant node leads nothing, also while a near one is down") func distant() {
        expect(settle(policy([2, 70, 70])) == ([8, 8, 0], .distance))
        expect(settle(policy([2, 70, 70]), without: NodeID(1)) == ([0, 16, 0], .distance))
    }

    @Test(
        "equal, similar or unknown distances move nothing",
        arguments: [[70, 70, 70], [2, 11, 11], [60, 80, 85], [2, 70, nil]])
    func equal(trips: [Int?]) { expect(settle(policy(trips)) == ([6, 5, 5], nil)) }

    @Test("the setting outranks clients and distance, until its zone is down") func setting() {
        var policy = policy([2, 70, 70])
        policy.zones = ["c"]
        policy.clientNodes[GroupID(1)] = NodeID(1)
        expect(settle(policy) == ([0, 0, 16], .zoneSetting))
        expect(settle(policy, without: NodeID(3)).0, equals: [8, 8, 0])
    }

    @Test("a shard follows its clients' zone if their node has no replica, even to a distant one")
    func clients() {
        var policy = policy([2, 70, 70])
        policy.clientNodes[GroupID(1)] = NodeID(9)
        policy.clientZones[GroupID(1)] = "c"
        expect(settle(policy).0[2], equals: 1)
    }
}
