import Primitives
import Topology

/// What must hold of where the copies of shards lie. It is worked out here in another way than ``Balance`` does.
enum PlacementCheck {
    /// A node gets one copy at a time. Plans that cross each other may make that a few.
    private static let comingLimit = 3

    /// What must hold in each epoch.
    ///
    /// - Returns: What is wrong.
    static func fault(in metadata: ClusterMetadata) -> String? {
        var slotCount = 0
        var coming = SortedMap<NodeID, Int>()
        for shard in metadata.shards.values {
            slotCount += metadata.slots(of: shard.id).reduce(0) { $0 + $1.count }
            let nodes = shard.target.map(\.node)
            if nodes.contains(where: { node in nodes.count { $0 == node } > 1 }) {
                return "shard \(shard.id) is to have two copies on one node"
            }
            if shard.target.count < shard.replicas.count {
                return "shard \(shard.id) is to have fewer copies than it has"
            }
            for member in shard.coming where !shard.isRebuilt(member) {
                coming[member.node, default: 0] += 1
            }
        }
        if metadata.isFormed, slotCount != SlotID.count {
            return "in epoch \(metadata.epoch), shards have \(slotCount) slots"
        }
        return coming.first { $0.1 > comingLimit }.map {
            "\($0.1) copies are on their way to node \($0.0) at once"
        }
    }

    /// What must hold once nothing moves any more, where shards hold little data. A shard counts by its width.
    ///
    /// - Returns: A move that is still to be made.
    static func imbalance(of metadata: ClusterMetadata) -> String? {
        let widths = metadata.shardWidths
        let counts = replicaCounts(of: metadata) { widths[$0] ?? 1 }
        let takers = metadata.nodes.values.filter { $0.labels.weight > 0 }
        for shard in metadata.shards.values {
            if shard.replicas.count < min(metadata.replicationFactor, metadata.nodes.count),
                metadata.nodes.count >= metadata.replicationFactor
            {
                return "shard \(shard.id) has \(shard.replicas.count) copies"
            }
            let holders = shard.replicas.compactMap { metadata.nodes[$0.node] }
            for giver in holders {
                func neighbours(_ node: NodeRecord) -> Int {
                    holders.count { $0.id != giver.id && $0.labels.sharesZone(with: node.labels) }
                }
                for taker in takers where shard.replica(on: taker.id) == nil {
                    let pair =
                        "of shard \(shard.id) should move from node \(giver.id) to \(taker.id)"
                    if giver.labels.weight == 0 { return "a spare's copy \(pair)" }
                    if neighbours(taker) < neighbours(giver) {
                        return "for their zones, the copy \(pair)"
                    }
                    let width = Double(widths[shard.id] ?? 1)
                    let given = Double(counts[giver.id] ?? 0) - width
                    let taken = Double(counts[taker.id] ?? 0) + width
                    if neighbours(taker) == neighbours(giver),
                        given / Double(giver.labels.weight) > taken / Double(taker.labels.weight)
                    {
                        return "for their shares, the copy \(pair)"
                    }
                }
            }
        }
        return nil
    }

    /// The metadata voters that a balanced cluster has: five, unless that many cannot survive the loss of a zone and fewer can.
    static func leastVoterCount(of metadata: ClusterMetadata) -> Int {
        let zones = metadata.nodes.values.map(\.labels.zone)
        guard zones.count >= 5 else { return zones.count >= 3 ? 3 : 1 }
        func candidateCount(perZone limit: Int) -> Int {
            zones.indices.count { node in
                zones[node].isEmpty || zones[..<node].count { $0 == zones[node] } < limit
            }
        }
        return candidateCount(perZone: 2) < 5 && candidateCount(perZone: 1) >= 3 ? 3 : 5
    }

    static func replicaCounts(of metadata: ClusterMetadata, weight: (GroupID) -> Int = { _ in 1 })
        -> SortedMap<NodeID, Int>
    {
        var counts = SortedMap<NodeID, Int>()
        for node in metadata.nodes.keys { counts[node] = 0 }
        for shard in metadata.shards.values {
            for member in shard.replicas { counts[member.node, default: 0] += weight(shard.id) }
        }
        return counts
    }
}
