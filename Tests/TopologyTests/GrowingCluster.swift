import Expectations
import Primitives
import Testing
import Topology

/// Metadata whose moves are done as soon as ``Balance`` has begun them. Nodes are named by numbers from 1.
struct GrowingCluster {
    private(set) var metadata: ClusterMetadata
    var facts = BalanceFacts()
    /// By shard number; the others are empty.
    var byteCounts: [UInt32: Int] = [:]
    var halves: [UInt32: ShardHalves] = [:]
    var hotShards: [UInt32] = []
    private(set) var moves: [ReplicaMove] = []

    init(
        _ count: Int, shardCount: Int = 16, labels: [NodeLabels] = [],
        featureVersion: UInt16 = FeatureVersion.newest
    ) {
        metadata = Samples.formed(count, shardCount: shardCount)
        apply(
            .setFeatureVersions(
                metadata.nodes.keys.map {
                    NodeFeatureVersion(node: $0, featureVersion: featureVersion)
                }))
        for node in metadata.nodes.keys { facts.nodes[node] = BalanceFacts.Node(.fit) }
        for (node, labels) in zip(metadata.nodes.keys, labels) {
            apply(.describeNode(node, labels))
        }
    }

    static func node(_ number: Int) -> NodeID { NodeID(UInt64(number)) }

    @discardableResult
    mutating func apply(_ command: MetadataCommand) -> MetadataOutcome {
        metadata.apply(command.encode())
    }

    @discardableResult
    mutating func add(_ labels: NodeLabels = NodeLabels(), roomByteCount: Int = .max) -> NodeID {
        let number = metadata.nodes.count + metadata.removedNodes.count + 1
        apply(.registerNode(Self.node(number), Samples.addresses(number)))
        apply(.describeNode(Self.node(number), labels))
        facts.nodes[Self.node(number)] = BalanceFacts.Node(.fit, roomByteCount: roomByteCount)
        return Self.node(number)
    }

    var plan: BalancePlan {
        var facts = facts
        for shard in metadata.shards.values {
            let sound = shard.replicas.map(\.node).filter {
                ![.unreachable, .lost].contains(facts.nodes[$0]?.presence)
            }
            guard sound.count * 2 > shard.replicas.count else { continue }
            facts.shards[shard.id] = BalanceFacts.Shard(
                leader: sound[Int(shard.id.rawValue) % sound.count],
                byteCount: byteCounts[shard.id.rawValue] ?? 0,
                configuration: Configuration(voters: shard.replicas, learners: shard.coming),
                lagging: shard.replicas.map(\.node).filter { !sound.contains($0) })
            facts.shards[shard.id]?.halves = halves[shard.id.rawValue]
            facts.shards[shard.id]?.isHot = hotShards.contains(shard.id.rawValue)
        }
        return Balance.plan(metadata, facts)
    }

    /// Begins what can begin.
    mutating func begin() -> [ReplicaMove] {
        let starting = plan.starting
        for move in starting { expect(apply(move.command), equals: .applied) }
        moves += starting
        return starting
    }

    mutating func confirm() {
        for shard in metadata.shards.values where shard.isMoving {
            apply(.confirmReplicas(shard.id, shard.target.map(\.replica)))
        }
    }

    /// Splits until no shard is to split.
    mutating func split() {
        while case let splits = plan.splits, !splits.isEmpty {
            expect(plan.starting.isEmpty)
            for split in splits { expect(apply(split.command), equals: .applied) }
            for split in metadata.splits.values { apply(.confirmSplit(child: split.child)) }
        }
    }

    /// Moves until nothing is to move.
    ///
    /// - Returns: How many moves that took.
    @discardableResult
    mutating func settle() -> Int {
        let before = moves.count
        while moves.count < before + 5000, !begin().isEmpty { confirm() }
        expect(plan.starting.isEmpty, "the moves don't end")
        return moves.count - before
    }

    /// Of each node, in their order.
    var replicaCounts: [Int] {
        metadata.nodes.keys.map { node in
            metadata.shards.values.count { $0.replica(on: node) != nil }
        }
    }

    /// Of each node, in their order.
    var hostedSlots: [Int] {
        metadata.nodes.keys.map { node in
            metadata.slotTable.ranges.filter {
                metadata.shards[$0.shard]?.replica(on: node) != nil
            }
            .reduce(0) { $0 + $1.slots.count }
        }
    }

    /// Of each shard, in how many zones it lies.
    var zoneCounts: [Int] {
        metadata.shards.values.map {
            Set($0.replicas.map { metadata.nodes[$0.node]?.labels.zone }).count
        }
    }
}
