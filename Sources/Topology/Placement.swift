package import Primitives

/// Plans where replicas live and who leads. The same input gives the same plan on every machine.
package enum Placement {
    /// The first shards of a cluster: equal shares of the slots, replicas as ``InitialLayout`` assigns them, and leaders
    /// spread by weight. Without zones and weights, two nodes differ by at most one replica and one leader.
    ///
    /// - Parameters:
    ///   - nodes: Where replicas may live; at least one.
    ///   - labels: Their zones and weights; a node that is missing has the defaults.
    ///   - shardCount: 1…16384.
    ///   - replicationFactor: At least 1; with fewer nodes, every node gets a replica.
    /// - Returns: Shards 1…`shardCount`.
    package static func initialShards(
        on nodes: [NodeID], labels: SortedMap<NodeID, NodeLabels> = SortedMap(),
        shardCount: Int = NodeSettings.standard.cluster.shardCount,
        replicationFactor: Int = NodeSettings.standard.cluster.replicationFactor
    ) -> [ShardPlan] {
        precondition(!nodes.isEmpty && replicationFactor > 0, "nothing to place replicas on")
        precondition((1...SlotID.count).contains(shardCount), "\(shardCount) shards")
        let nodes = nodes.sorted()
        let labels = nodes.map { labels[$0] ?? NodeLabels() }
        let hosts = InitialLayout(
            labels: labels, shardCount: shardCount,
            replicaCount: min(replicationFactor, nodes.count)
        ).hosts
        var balance = LeaderBalance(
            weights: labels.map(\.weight),
            shards: hosts.map { LeaderBalance.Shard(leader: $0[0], hosts: $0, preferred: $0[0]) })
        while balance.improve() {}
        let leaders = balance.shards.map(\.leader)
        return (0..<shardCount).map { shard in
            let first = UInt16(SlotID.count * shard / shardCount)
            let last = UInt16(SlotID.count * (shard + 1) / shardCount - 1)
            return ShardPlan(
                id: GroupID(UInt32(shard + 1)), nodes: hosts[shard].sorted().map { nodes[$0] },
                preferredLeader: nodes[leaders[shard]], slots: [first...last])
        }
    }

    /// Leadership transfers that spread the leaders over the live nodes by their weights. None unless they bring two
    /// nodes closer, so that a balanced cluster stays as it is. A shard that is being copied keeps its leader.
    /// First, shards go to the candidates of the `policy`, and database 0 to the Sentinel master if that is one.
    ///
    /// - Parameters:
    ///   - metadata: Says which nodes have a replica of each shard.
    ///   - leaders: Who leads each shard now. A shard that is missing here, or led by a node that is
    ///     not alive, is left alone.
    ///   - aliveNodes: Nodes that can take a leadership.
    ///   - loads: What it costs to lead each shard.
    ///   - policy: Which nodes should lead.
    ///   - loopCounts: The nodes' event loops, 1 where missing. Once the load is even, leaders are exchanged so that more loops lead.
    ///   - limit: The most transfers or exchanges to return; four times as many of shards whose leader is no candidate.
    /// - Returns: The transfers, those from the busiest nodes first.
    package static func leaderMoves(
        metadata: ClusterMetadata, leaders: SortedMap<GroupID, NodeID>, aliveNodes: [NodeID],
        loads: ShardLoads = ShardLoads(), policy: LeaderPolicy = LeaderPolicy(),
        loopCounts: SortedMap<NodeID, Int> = SortedMap(), limit: Int
    ) -> [LeaderMove] {
        let (nodes, widths) = (metadata.nodes.keys, metadata.shardWidths)
        let isAlive = nodes.map { aliveNodes.contains($0) }
        let master = metadata.sentinels.master.flatMap {
            metadata.nodes[$0]?.labels.weight == 0 ? nil : $0
        }
        var ids: [GroupID] = []
        var reasons: [LeaderPolicy.Reason] = []
        var shards: [LeaderBalance.Shard] = []
        for shard in metadata.shards.values {
            guard let leader = leaders[shard.id],
                let node = metadata.nodes.index(of: leader), isAlive[node]
            else { continue }
            let able = shard.replicas.map(\.node).filter {
                !shard.isMoving && metadata.nodes.index(of: $0).map { isAlive[$0] } == true
            }
            var (hosts, reason) = policy.candidates(
                for: shard, among: able, leader: leader, in: metadata)
            if shard.id == metadata.databaseZeroShard, let master, hosts.contains(master) {
                hosts = [master]
            }
            ids.append(shard.id)
            reasons.append(reason)
            shards.append(
                LeaderBalance.Shard(
                    leader: node, hosts: hosts.compactMap { metadata.nodes.index(of: $0) },
                    preferred: metadata.nodes.index(of: shard.preferredLeader) ?? node,
                    cost: loads.cost(of: shard.id) * (widths[shard.id] ?? 1)))
        }
        let current = LeaderBalance(
            weights: metadata.nodes.values.map(\.labels.weight), shards: shards)
        var planned = current
        let isMisplaced = shards.indices.map { planned.relocateIfMisplaced($0) }
        for _ in 0..<max(limit, improvementLimit) {
            guard planned.improve() else { break }
        }
        let moving = shards.indices.filter { planned.shards[$0].leader != shards[$0].leader }
            .sorted { left, right in
                if isMisplaced[left] != isMisplaced[right] { return isMisplaced[left] }
                return (current.fullness(shards[right].leader), left)
                    < (current.fullness(shards[left].leader), right)
            }
        if moving.isEmpty {
            let counts = nodes.map { loopCounts[$0] ?? 1 }
            var coverage = LoopCoverage(shards: shards, loopCounts: counts) { [ids] shard, node in
                ids[shard].loop(of: counts[node])
            }
            let exchanges = (0..<limit).compactMap { _ in coverage.nextExchange() }
            return exchanges.flatMap { [$0, ($0.1, $0.0)] }.map { shard, other in
                LeaderMove(
                    shard: ids[shard], from: nodes[shards[shard].leader],
                    to: nodes[shards[other].leader], reason: .loops)
            }
        }
        let urgentCount = min(isMisplaced.count { $0 }, 4 * limit)
        return moving.prefix(max(limit, urgentCount)).map { shard in
            LeaderMove(
                shard: ids[shard], from: nodes[shards[shard].leader],
                to: nodes[planned.shards[shard].leader], reason: reasons[shard])
        }
    }

    /// How far the transfers are thought through: it takes time on a loop that serves clients.
    private static let improvementLimit = 32
}

/// A leadership that should be handed over.
package struct LeaderMove: Equatable, Sendable {
    package var shard: GroupID
    package var from: NodeID
    package var to: NodeID
    package var reason: LeaderPolicy.Reason
}
