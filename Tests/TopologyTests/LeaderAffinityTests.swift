import Expectations
import Primitives
import Testing

@testable import Topology

@Suite("Leaderships follow clients") struct LeaderAffinityTests {
    private typealias Affinity = LeaderAffinity<NodeID>
    private static let shard = GroupID(1)

    /// Plays windows with so many round trips per second from nodes 1, 2 and so on, and returns the preferred node after each.
    private static func preferences(
        _ windows: [[Int]], otherRate: Int = 0, _ affinity: inout Affinity
    ) -> [NodeID?] {
        let seconds = Affinity.windowMilliseconds / 1000
        return windows.map { rates in
            for (index, rate) in rates.enumerated() {
                affinity.add(
                    roundTripCount: rate * seconds, from: NodeID(UInt64(index + 1)), to: shard)
            }
            affinity.add(requestCount: (rates.reduce(0, +) + otherRate) * seconds, of: shard)
            affinity.endWindow(milliseconds: Affinity.windowMilliseconds)
            return affinity.preferredLeaders[shard]
        }
    }

    @Test("two thirds in two windows win the preference, and half keeps it") func hysteresis() {
        var affinity = Affinity()
        let found = Self.preferences([[30, 70], [30, 70], [45, 55], [60, 40]], &affinity)
        expect(found, equals: [nil, NodeID(2), NodeID(2), nil])
    }

    @Test(
        "spread, alternating or sparse clients prefer no node",
        arguments: [[[400, 350, 250], [600, 200, 200]], [[900, 0], [0, 900]], [[10], [15]]])
    func noPreference(windows: [[Int]]) {
        var affinity = Affinity()
        expect(Self.preferences(windows + windows + windows, &affinity).allSatisfy { $0 == nil })
    }

    @Test("a small client doesn't steer a shard that proxies keep busy") func otherLoad() {
        var affinity = Affinity()
        expect(Self.preferences([[100], [100]], otherRate: 50_000, &affinity), equals: [nil, nil])
    }

    @Test("a preference outlasts a short pause, but not a long one or other load") func pause() {
        var affinity = Affinity()
        _ = Self.preferences([[100], [100]], &affinity)
        var (busy, forgetful) = (affinity, affinity)
        forgetful.forget(Self.shard)
        expect(forgetful.preferredLeaders.isEmpty)
        let found = Self.preferences(Array(repeating: [0], count: 60), &affinity)
        expect(found[10] == NodeID(1) && found[59] == nil)
        expect(Self.preferences([[0]], otherRate: 50_000, &busy), equals: [nil])
    }

    @Test("the balancer moves a shard to its preferred leader, and evens out the others")
    func placement() throws {
        let metadata = Samples.formed(3)
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.values { leaders[shard.id] = shard.preferredLeader }
        let node = try require(metadata.nodes.keys.first { $0 != leaders[Self.shard] })
        var policy = LeaderPolicy()
        policy.clientNodes[Self.shard] = node
        func moves(among alive: [NodeID]) -> [LeaderMove] {
            Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: alive, policy: policy,
                limit: 2)
        }
        expect(moves(among: metadata.nodes.keys.filter { $0 != node }).isEmpty)
        for move in moves(among: metadata.nodes.keys) { leaders[move.shard] = move.to }
        expect(leaders[Self.shard] == node && moves(among: metadata.nodes.keys).isEmpty)
        let counts = metadata.nodes.keys.map { node in leaders.values.count { $0 == node } }
        expect(counts.sorted(), equals: [5, 5, 6])
    }
}
