package import Primitives

/// A copy of a shard that is to be made on another node.
package struct ReplicaMove: Equatable, Sendable {
    package enum Reason: Sendable {
        /// The node takes the place of one that leaves.
        case replacement
        /// The copy's node leaves.
        case departure
        /// The copy's node has been away for too long.
        case absence
        /// The shard has too few copies.
        case lack
        /// The copy shares its zone with another one.
        case zone
        /// The copy's node has more than its share.
        case share
    }

    package var shard: GroupID
    /// `nil` where the shard gets one copy more.
    package var leaving: Member?
    package var to: NodeID
    package var byteCount: Int
    package var reason: Reason

    package var command: MetadataCommand {
        leaving.map { .moveReplica(shard, leaving: $0.replica, to: to) }
            ?? .addReplica(shard, to: to)
    }
}

/// Why a copy stays on a node that it should leave, or why nodes don't get their share.
package enum BalanceObstacle: Equatable, Sendable {
    /// The shard has no leader, or is halted.
    case shardIsDown(GroupID)
    /// The other nodes have a copy of the shard already, or can't take any.
    case noNode(GroupID)
    /// Those that could take the copy have no room for it.
    case noRoom(GroupID, byteCount: Int)
    /// A node with copies doesn't answer.
    case unreachable(NodeID)
}

/// All that has to move until a cluster is balanced, as far as that can be seen now.
package struct BalancePlan: Sendable {
    /// Those that are not begun yet, the most urgent first.
    package var moves: [ReplicaMove] = []
    /// Those of them that can begin now.
    package var starting: [ReplicaMove] = []
    /// Shards that split now. Until no more do, copies that needn't move wait.
    package var splits: [SplitPlan] = []
    /// Copies on their way that are given up.
    package var cancelled: [(shard: GroupID, coming: Member)] = []
    /// For each node that should lose copies, or get some, the first thing that keeps it from that.
    package var obstacles = SortedMap<NodeID, BalanceObstacle>()
}
