import Expectations
import Primitives
import Testing
import Topology

@Suite("Placement") struct PlacementTests {
    @Test("spreads replicas and leaders evenly", arguments: 1...40) func evenness(count: Int) {
        for shardCount in [1, 3, 16, 48, 100] {
            let nodes = (1...count).map { NodeID(UInt64($0) &* 0x9E37_79B9_7F4A_7C15) }
            let plans = Placement.initialShards(on: nodes, shardCount: shardCount)
            expect(plans.map(\.id.rawValue), equals: (1...shardCount).map { UInt32($0) })
            expect(plans.allSatisfy { $0.nodes.count == min(3, count) })
            expect(spread(nodes.map { node in plans.count { $0.nodes.contains(node) } }), atMost: 1)
            expect(
                spread(nodes.map { node in plans.count { $0.preferredLeader == node } }), atMost: 1)
            expect(spread(plans.map { $0.slots.reduce(0) { $0 + $1.count } }), atMost: 1)
        }
    }

    @Test("puts replicas on disjoint sets of nodes", arguments: [6, 9, 24]) func sets(count: Int) {
        let plans = Placement.initialShards(
            on: (1...count).map { NodeID(UInt64($0)) }, shardCount: 72)
        expect(Set(plans.map(\.nodes)).count, equals: count / 3)
    }

    @Test("is the same for any order of the nodes") func order() {
        let nodes = (1...5).map { NodeID(UInt64($0)) }
        expect(
            Placement.initialShards(on: nodes),
            equals: Placement.initialShards(on: nodes.reversed()))
    }

    @Test("evens out leaders in few moves, then rests", arguments: 0..<60)
    func balance(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let count = 3 + generator.below(7)
        let metadata = Samples.formed(count, shardCount: 16 + generator.below(32))
        let dead = NodeID(UInt64(1 + generator.below(count)))
        let alive = metadata.nodes.keys.filter { $0 != dead || generator.chance(percent: 50) }
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.values {
            let candidates = shard.replicas.map(\.node).filter { alive.contains($0) }
            leaders[shard.id] = candidates[generator.below(candidates.count)]
        }
        var moveCount = 0
        while true {
            let moves = Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: alive, limit: 2)
            guard !moves.isEmpty else { break }
            expect(moves.count, atMost: 2)
            for move in moves {
                expect(leaders[move.shard] == move.from && alive.contains(move.to))
                expect(metadata.shards[move.shard]?.replica(on: move.to) != nil)
                leaders[move.shard] = move.to
            }
            moveCount += moves.count
            if moveCount > 200 { break }
        }
        let loads = alive.map { node in leaders.values.count { $0 == node } }
        // A dead node's leaderships stay within its replica set.
        let peers = metadata.shards.values.filter { $0.replica(on: dead) != nil }.flatMap(
            \.replicas
        ).map(\.node)
        let (inside, outside) = (
            zip(alive, loads).filter { peers.contains($0.0) },
            zip(alive, loads).filter { !peers.contains($0.0) }
        )
        if alive.count == count || count < 6 {
            expect(spread(loads), atMost: 1, "\(loads)")
        } else if count % 3 == 0 {
            expect(spread(inside.map(\.1)) <= 1 && spread(outside.map(\.1)) <= 1, "\(loads)")
        }
        expect(moveCount, atMost: metadata.shards.count)
    }

    @Test("moves leaders to a node that is back, and only as many as it needs") func comeback() {
        let metadata = Samples.formed(3)
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.values {
            leaders[shard.id] = NodeID(1 + UInt64(shard.id.rawValue % 2))
        }
        let moves = Placement.leaderMoves(
            metadata: metadata, leaders: leaders, aliveNodes: metadata.nodes.keys, limit: 100)
        expect(moves.count == 5 && moves.allSatisfy { $0.to == NodeID(3) })
        let wanted = moves.count { metadata.shards[$0.shard]?.preferredLeader == NodeID(3) }
        expect(wanted, atLeast: 4)
    }

    @Test("leaves a balanced cluster and unknown leaders alone") func stability() {
        let metadata = Samples.formed(3)
        var leaders = SortedMap<GroupID, NodeID>()
        for shard in metadata.shards.values { leaders[shard.id] = shard.preferredLeader }
        func moves(_ alive: [NodeID]) -> [LeaderMove] {
            Placement.leaderMoves(
                metadata: metadata, leaders: leaders, aliveNodes: alive, limit: 100)
        }
        expect(moves(metadata.nodes.keys).isEmpty)
        expect(moves(Array(metadata.nodes.keys.dropLast())).isEmpty)
        expect(moves([]).isEmpty)
        leaders.removeAll()
        expect(moves(metadata.nodes.keys).isEmpty)
    }

    private func spread(_ counts: [Int]) -> Int { (counts.max() ?? 0) - (counts.min() ?? 0) }
}
