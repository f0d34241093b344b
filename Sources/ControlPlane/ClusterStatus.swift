package import Consensus
package import NodeProtocol
package import Primitives
package import Telemetry

/// What a node knows of its cluster, for people and monitoring.
package struct ClusterStatus: Equatable, Sendable {
    /// The node that was asked.
    package var node: NodeID
    /// `nil` until the node's membership of a cluster is durable.
    package var clusterID: ClusterID?
    package var name: String
    /// The metadata's, as applied by this node.
    package var epoch: UInt64
    /// The ``FeatureVersion`` that the cluster has reached.
    package var featureVersion: UInt16
    /// Whether the shards exist.
    package var isFormed: Bool
    package var initialMemberCount: Int
    package var replicationFactor: Int
    /// What the node waits for while it has no cluster, or what keeps it from serving clients; and what to do.
    package var obstacle: String?
    package var remedy: String?
    /// What database 0 of the plain listener is.
    package var plainDatabaseZero: DatabaseID
    /// Whether copies and leaderships move by themselves.
    package var isBalancing: Bool
    /// Whether `hold-level` is on.
    package var isFeatureVersionHeld: Bool
    package var sentinelMaster: NodeID?
    /// What the data of each node may take in memory by `CONFIG SET maxmemory`; `nil` where the nodes go by their settings.
    package var maxMemory: Int?
    /// When the last recorded backup began, in milliseconds since the epoch.
    package var lastBackupTime: Int64?
    /// By ``DurabilityRules``, or all if any node is periodic.
    package var periodicDatabases = DatabaseMask()
    /// How far this node's wall clock is from the median of its own and its peers'.
    package var clockSkewMilliseconds: Int64 = 0
    /// The spread rules of database 0, once all keys have moved.
    package var spreadPrefixes: [String] = []
    /// The share of the hash slots that follow those rules; `nil` unless keys are moving.
    package var spreadPercent: Int?
    /// Whether the keys are moving back after `martlet spread --cancel`.
    package var isSpreadCancelled = false
    package var warnings: [ClusterWarning]
    /// Registered nodes, and others that gossip knows; sorted by id.
    package var nodes: [NodeStatus]
    /// Group 0; `nil` until this node knows of it.
    package var metadata: ShardStatus?
    /// Sorted by number.
    package var shards: [ShardStatus]

    /// Replicas that their nodes must not use; sorted by node.
    package var quarantines: [QuarantineStatus]
    /// Replicas that don't apply their log any further; sorted by group.
    package var halts: [HaltStatus]
    /// Nodes that leave; sorted by id.
    package var departures: [DepartureStatus]
    /// `nil` while no copy moves or is to.
    package var movement: Movement?
    /// Replicas of this node that have not caught up with their leaders; sorted by group.
    package var behind: [BehindStatus]
    /// Of all nodes that were heard lately.
    package var busyKeys: BusyKeys
    package var loadSources: LoadSources
    /// Whether this node hands over what it leads, to stop then.
    package var isStopping: Bool
    /// Those that have reported to this node lately.
    package var proxies: [ProxyTraffic.Proxy] = []

    package struct QuarantineStatus: Equatable, Sendable {
        package var node: NodeID
        package var replica: QuarantinedReplica
    }

    package struct HaltStatus: Equatable, Sendable {
        package var group: GroupID
        package var member: Member
        /// The entry before which it has stopped, where this node knows it.
        package var index: LogIndex?
        /// Whether a later release than its node's has written it; else it has crashed the node.
        package var isOutdated: Bool
    }

    package struct BehindStatus: Equatable, Sendable {
        package var group: GroupID
        /// What it lacks of its leader's log; `nil` until the leader has told.
        package var entryCount: UInt64?
    }

    package struct DepartureStatus: Equatable, Sendable {
        package var node: NodeID
        package var successor: NodeID?
        /// Replicas of shards that it still has, or is known to have.
        package var replicaCount: Int
        /// Whether it is emptied by `martlet cluster remove`.
        package var isOrderly: Bool
        /// What keeps its copies from moving, if anything does.
        package var obstacle: String?
        /// Whether it still has a vote on the metadata.
        package var isVoter: Bool
        /// For how long it stays to send clients to the new leaders.
        package var lingeringSeconds: Int
    }

    package struct Movement: Equatable, Sendable {
        /// Those that are on their way; sorted by shard.
        package var moves: [MoveStatus]
        /// How many will begin later; no more than ``Balance/moveLimit``.
        package var waitingCount: Int
        /// What is still to be copied of both, and about how long that takes.
        package var byteCount: Int
        package var seconds: Int
        /// Whether ``seconds`` comes from measured progress; otherwise it assumes `cluster.move-rate`.
        package var isMeasured: Bool
        /// Why none is on its way.
        package var delay: String?
    }

    package struct MoveStatus: Equatable, Sendable {
        package var shard: GroupID
        /// `nil` where the shard gets one copy more.
        package var from: NodeID?
        package var to: NodeID
        package var byteCount: Int
        package var percent: Int
    }

    package enum Health: String, Sendable {
        case alive, suspect, dead, left
        /// Alive, and much slower than others.
        case slow
        /// Gossip hasn't heard of it.
        case unknown
    }

    package enum Role: String, Sendable {
        case voter, learner
        /// Not in the metadata group, or not yet.
        case joining
    }

    package struct NodeStatus: Equatable, Sendable {
        package var id: NodeID
        package var addresses: AdvertisedAddresses
        package var health: Health
        /// In group 0.
        package var role: Role
        /// What is wrong with its disk, as far as this node knows.
        package var disk: ReplicaImpairment
        /// What it does for clients; `nil` when nothing was heard of it lately.
        package var activity: NodeActivity?
        /// Likewise.
        package var memory: MemoryUse?
        /// The highest ``FeatureVersion`` that it and the node that was asked know; `nil` while that is unknown.
        package var featureVersion: UInt16?
        package var labels: NodeLabels
        /// In how many seconds others get its copies, while it is away; `nil` also where nothing moves by itself.
        package var secondsUntilLost: Int?
        /// Why it keeps its copies though it is lost, or gets none.
        package var obstacle: String?
        package var isSelf: Bool
        /// `nil` unless it reports that it is catching up.
        package var progress: CatchUpProgress?
    }

    package struct ReplicaStatus: Equatable, Sendable {
        package var member: Member
        package var isVoter: Bool
        /// How far its log is known to agree with the leader's; the leader's own is its last index.
        package var match: LogIndex?
        /// Entries of the leader's log that it lacks.
        package var lag: UInt64?
        /// Since the leader heard it; `nil` for the leader itself, and while that is unknown.
        package var silentMilliseconds: Int?
    }

    /// A group, as its leader reports it. Without such a report, as this node's replica or the metadata
    /// knows it.
    package struct ShardStatus: Equatable, Sendable {
        package var id: GroupID
        package var slots: [ClosedRange<UInt16>]
        package var term: Term
        package var leader: NodeID?
        package var commitIndex: LogIndex
        package var appliedIndex: LogIndex
        package var keyCount: Int
        /// What one copy takes in memory; 0 where the leader runs an earlier release.
        package var byteCount: Int
        package var featureVersion: UInt16
        package var replicas: [ReplicaStatus]
    }
}
