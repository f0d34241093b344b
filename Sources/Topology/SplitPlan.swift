package import Primitives

/// What a shard's leader says where a split would divide something that is too much.
package struct ShardHalves: Equatable, Sendable {
    /// The first slot of the upper half.
    package var middle: SlotID
    /// Whether the shard is too large, and each half has a good part of its bytes.
    package var areLarge: Bool
    /// Whether each half gets a good part of the requests that are too many for a shard.
    package var areBusy: Bool

    package init(middle: SlotID, areLarge: Bool, areBusy: Bool) {
        self.middle = middle
        self.areLarge = areLarge
        self.areBusy = areBusy
    }
}

/// A split that is to begin.
package struct SplitPlan: Equatable, Sendable {
    package enum Reason: Sendable {
        /// There are too few shards for the nodes.
        case count
        /// There are too few for their event loops.
        case loops
        case size
        case heat
    }

    package var shard: GroupID
    package var slot: SlotID
    package var reason: Reason

    package var command: MetadataCommand { .splitShard(shard, at: slot) }

    /// Those that can begin now: of shards whose copies are all well, and on each node one at a time.
    static func starting(in metadata: ClusterMetadata, _ facts: BalanceFacts) -> [SplitPlan] {
        guard metadata.featureVersion >= FeatureVersion.splits else { return [] }
        var busyNodes = metadata.splits.values.flatMap(\.replicas).map(\.node)
        var count = metadata.shards.count + metadata.splits.count
        let nodeCount = metadata.nodes.values.count {
            $0.labels.weight > 0 && metadata.departures[$0.id] == nil && answers($0.id, facts)
        }
        let forNodes = wantedCount(forNodes: nodeCount, in: metadata, facts)
        let wanted = max(
            forNodes, LoopSpread(metadata, facts)?.shardCount(forNodes: nodeCount) ?? 0)
        var plans: [SplitPlan] = []
        for var plan in candidates(in: metadata, facts, areTooFew: count < wanted) {
            guard count < (plan.reason == .count ? wanted : ShardSplit.shardLimit),
                let record = metadata.shards[plan.shard], isWell(record, facts),
                !record.replicas.contains(where: { busyNodes.contains($0.node) })
            else { continue }
            busyNodes += record.replicas.map(\.node)
            if plan.reason == .count, count >= forNodes { plan.reason = .loops }
            count += 1
            plans.append(plan)
        }
        return plans
    }

    /// While each node has a copy of every shard, more shards spread no data.
    private static func wantedCount(
        forNodes nodeCount: Int, in metadata: ClusterMetadata, _ facts: BalanceFacts
    ) -> Int {
        nodeCount > metadata.replicationFactor
            ? min(ShardSplit.shardLimit, nodeCount * Int(UInt16(clamping: facts.shardsPerNode))) : 0
    }

    /// The large and the hot ones first. For the count only the widest split: slots are what keys and requests spread over.
    private static func candidates(
        in metadata: ClusterMetadata, _ facts: BalanceFacts, areTooFew: Bool
    ) -> [SplitPlan] {
        let ranges = metadata.slotTable.ranges
        let widest = ranges.map(\.slots.count).max() ?? 0
        var ranked: [(plan: SplitPlan, rank: (Int, Int, Int))] = []
        for range in ranges {
            guard let known = facts.shards[range.shard],
                // The parts of a command on a spread database need a slot besides the home slot.
                let middle = ShardSplit.middle(of: range.slots), middle.rawValue > 1
            else { continue }
            // A report may be from before the last split.
            let halves = known.halves?.middle == middle ? known.halves : nil
            let reason: Reason
            if halves?.areLarge == true {
                reason = .size
            } else if halves?.areBusy == true, known.isHot {
                reason = .heat
            } else if areTooFew, 2 * range.slots.count > widest + 1 {
                reason = .count
            } else {
                continue
            }
            ranked.append(
                (
                    SplitPlan(shard: range.shard, slot: middle, reason: reason),
                    (reason == .count ? 1 : 0, -known.byteCount, Int(range.first))
                ))
        }
        return ranked.sorted { $0.rank < $1.rank }.map(\.plan)
    }

    private static func isWell(_ record: ShardRecord, _ facts: BalanceFacts) -> Bool {
        guard let known = facts.shards[record.id] else { return false }
        return !record.isMoving && known.lagging.isEmpty
            && known.configuration == Configuration(voters: record.replicas)
            && record.replicas.allSatisfy { answers($0.node, facts) }
    }

    private static func answers(_ node: NodeID, _ facts: BalanceFacts) -> Bool {
        [.fit, .slow].contains(facts.nodes[node]?.presence)
    }
}
