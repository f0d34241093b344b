package import Primitives

/// What ``Balance`` has to know of a cluster besides its metadata.
package struct BalanceFacts: Sendable {
    /// How a node is.
    package enum Presence: Sendable {
        /// It answers, and can take copies.
        case fit
        /// The same, but not for long yet. Moves to it are planned, and not begun.
        case new
        /// It is much slower than others, and gets only copies that must move.
        case slow
        /// It answers, but its disk doesn't work.
        case unfit
        /// It doesn't answer.
        case unreachable
        /// It hasn't answered, or its disk hasn't worked, for so long that it loses its copies.
        case lost
    }

    package struct Node: Sendable {
        package var presence: Presence
        /// How many bytes of copies it can take.
        package var roomByteCount: Int
        /// How many more it can take of replicas that are missing or must move, if they fit nowhere else.
        package var reserveByteCount: Int
        /// Whether a copy that is on its way there should be given up.
        package var isStuck: Bool
        /// The same, if the shard can do without it.
        package var isShortOfMemory: Bool

        package init(
            _ presence: Presence, roomByteCount: Int = .max, reserveByteCount: Int = 0,
            isStuck: Bool = false,
            isShortOfMemory: Bool = false
        ) {
            self.isShortOfMemory = isShortOfMemory
            self.presence = presence
            self.roomByteCount = roomByteCount
            self.reserveByteCount = reserveByteCount
            self.isStuck = isStuck
        }
    }

    /// What the leader of a shard says of it.
    package struct Shard: Sendable {
        package var leader: NodeID
        package var byteCount: Int
        package var configuration: Configuration
        /// The nodes whose replicas don't follow closely.
        package var lagging: [NodeID]
        package var halves: ShardHalves?
        /// Whether it has had too many requests in the last period; see ``ShardLoads/isHot(_:from:nodeCount:)``.
        package var isHot = false

        package init(
            leader: NodeID, byteCount: Int, configuration: Configuration, lagging: [NodeID] = []
        ) {
            self.leader = leader
            self.byteCount = byteCount
            self.configuration = configuration
            self.lagging = lagging
        }
    }

    /// A node that is missing here is away.
    package var nodes = SortedMap<NodeID, Node>()
    /// Without those that have no leader or are halted: they can't be copied.
    package var shards = SortedMap<GroupID, Shard>()
    /// Replicas that have moved lately.
    package var resting: [ReplicaID] = []
    /// Whether anything moves that no operator has asked for.
    package var isBalancing = true
    /// See ``GrowthSettings/shardsPerNode``.
    package var shardsPerNode = 0
    /// How many event loops most nodes have.
    package var loopCount = 1
    /// Whether a split is under way, and not for so long that it may be stuck.
    package var isSplitting = false
    /// Shards that are much smaller than this count as equally large.
    package var leastByteCount = 16 << 20
    /// A planted bug, for tests of the tests.
    package var fault: BalanceFault?

    package init() {}
}

/// Bugs of ``Balance`` that the simulator must be able to find.
package enum BalanceFault: Sendable {
    /// A copy that is on its way doesn't keep others from being sent to the same node.
    case forgetsMoves
    /// Copies are placed as if no node had a zone.
    case ignoresZones
}
