import Primitives

/// What it takes for every event loop of a node to lead a shard, where nodes have more loops than `cluster.shards-per-node`.
///
/// A shard's loop follows from its family, so each loop's families must split into as many shards as there are nodes, and each
/// replica set needs one of them per member.
struct LoopSpread {
    let loopCount: Int
    private let familyCount: Int

    init?(_ metadata: ClusterMetadata, _ facts: BalanceFacts) {
        familyCount = metadata.shards.keys.count { !$0.isChild }
        loopCount = facts.loopCount
        guard metadata.featureVersion >= FeatureVersion.proximity, facts.shardsPerNode > 0,
            loopCount > facts.shardsPerNode, loopCount <= familyCount
        else { return nil }
    }

    /// Families split into a power of two, because shards of one width can be exchanged without changing the balance.
    func shardCount(forNodes nodeCount: Int) -> Int {
        var perFamily = 1
        while perFamily * (familyCount / loopCount) < nodeCount,
            2 * perFamily * familyCount <= ShardSplit.shardLimit
        {
            perFamily *= 2
        }
        return perFamily * familyCount
    }
}
