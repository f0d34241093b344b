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
        let homes = InitialLayout(
            labels: labels, shardCount: shardCount,
            replicaCount: min(replicationFactor, nodes.count)
        ).homes
        var balance = LeaderBalance(
            weights: labels.map(\.weight),
            shards: homes.map { LeaderBalance.Shard(leader: $0[0], homes: $0, preferred: $0[0]) })
        while balance.improve() {}
        let leaders = balance.shards.map(\.leader)
        return (0..<shardCount).map { shard in
            let first = UInt16(SlotID.count * shard / shardCount)
            let last = UInt16(SlotID.count * (shard + 1) / shardCount - 1)
            return ShardPlan(
                id: GroupID(UInt32(shard + 1)), nodes: homes[shard].sorted().map { nodes[$0] },
                preferredLeader: nodes[leaders[shard]], slots: [first...last])
        }
    }

    /// Leadership transfers that spread the leaders over the live nodes by their weights. None unless they bring two
    /// nodes closer, so that a balanced cluster stays as it is. A shard that is being copied keeps its leader.
    /// First, shards go to their `preferred` leaders, and otherwise database 0 to the Sentinel master. They stay there.
    ///
    /// - Parameters:
    ///   - directory: Says which nodes have a replica of each shard.
    ///   - leaders: Who leads each shard now. A shard that is missing here, or led by a node that is
    ///     not alive, is left alone.
    ///   - aliveNodes: Nodes that can take a leadership.
    ///   - loads: What it costs to lead each shard.
    ///   - preferred: See ``LeaderAffinity``.
    ///   - limit: The most transfers to return.
    /// - Returns: The transfers, those from the busiest nodes first.
    package static func leaderMoves(
        directory: DirectoryState, leaders: SortedMap<GroupID, NodeID>, aliveNodes: [NodeID],
        loads: ShardLoads = ShardLoads(), preferred: SortedMap<GroupID, NodeID> = SortedMap(),
        limit: Int
    ) -> [LeaderMove] {
        let nodes = directory.nodes.keys
        let isAlive = nodes.map { aliveNodes.contains($0) }
        var ids: [GroupID] = []
        var shards: [LeaderBalance.Shard] = []
        for shard in directory.shards.values {
            guard let leader = leaders[shard.id],
                let node = directory.nodes.index(of: leader), isAlive[node]
            else { continue }
            let homes = shard.replicas.compactMap { directory.nodes.index(of: $0.node) }
            ids.append(shard.id)
            shards.append(
                LeaderBalance.Shard(
                    leader: node, homes: shard.isMoving ? [] : homes.filter { isAlive[$0] },
                    preferred: directory.nodes.index(of: shard.preferredLeader) ?? node,
                    cost: loads.cost(of: shard.id)))
        }
        let current = LeaderBalance(
            weights: directory.nodes.values.map(\.labels.weight), shards: shards)
        var planned = current
        var wanted = Array(zip(preferred.keys, preferred.values))
        if let shard = directory.databaseZeroShard, let master = directory.sentinels.master {
            wanted.append((shard, master))
        }
        var pinned: [Int] = []
        for (id, leader) in wanted where directory.nodes[leader]?.labels.weight != 0 {
            guard let shard = ids.firstIndex(of: id), let node = directory.nodes.index(of: leader),
                planned.shards[shard].homes.contains(node)
            else { continue }
            planned.pin(shard, to: node)
            pinned.append(shard)
        }
        for _ in 0..<max(limit, improvementLimit) {
            guard planned.improve() else { break }
        }
        let moving = shards.indices.filter { planned.shards[$0].leader != shards[$0].leader }
            .sorted { left, right in
                if pinned.contains(left) != pinned.contains(right) { return pinned.contains(left) }
                return (current.fullness(shards[right].leader), left)
                    < (current.fullness(shards[left].leader), right)
            }
        return moving.prefix(limit).map { shard in
            LeaderMove(
                shard: ids[shard], from: nodes[shards[shard].leader],
                to: nodes[planned.shards[shard].leader])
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
}
