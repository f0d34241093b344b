package import Gossip
package import NodeProtocol
package import Primitives
import Topology

/// What the configuration tells a node's control plane, and its intervals.
package struct ControlPlaneSettings: Sendable {
    package var cluster: ClusterSettings
    /// Whether a new node without seeds bootstraps a cluster of its own.
    package var bootstrapsAlone = true
    /// Whether an empty node may be a former member of a cluster, and so looks for that before it bootstraps one.
    package var mayHaveLostData = false
    /// Why `martlet cluster init` is refused, if it is.
    package var bootstrapObjection: String?
    /// The nodes that this node's forced recoveries have abandoned.
    package var abandonedPeers: [NodeID] = []
    /// Whether `proxy.secret` is set.
    package var acceptsProxies = false
    /// The path of the node's data directory, for people; `nil` where there is none.
    package var dataDirectory: String?
    /// As the data directory has it; `nil` if the shell keeps none, and the node neither reports its liveness nor vouches.
    package var liveness: LivenessRecord?
    /// The same as the event loops'.
    package var startDoubt: StartDoubt?
    /// Where other machines reach this node.
    package var addresses: AdvertisedAddresses
    /// If it isn't 0, the shards are made once so many nodes have joined, and lie on all of them. So the simulator makes a
    /// large cluster at once.
    package var firstNodeCount = 0
    /// How many loops this node has.
    package var loopCount = 1
    /// Where clients reach each of them; empty where they have no ports of their own.
    package var loopPorts: [UInt16] = []
    /// Where clients reach the Sentinel port, if there is one.
    package var sentinelAddress: Address?
    /// How long the Sentinel master may be silent before it is replaced.
    package var masterDownMilliseconds = 600
    /// Where clients reach the replica port, if there is one.
    package var replicaAddress: Address?
    /// How long a node hears no leader before it sends its clients away. Less than their requests wait for one.
    package var cutOffMilliseconds = 3_000
    package var gossip = GossipSettings()
    package var labels: NodeLabels
    package var durability = Durability.sync

    /// How often the leader of group 0 repeats a proposal that shows no effect, and a node its request
    /// to be registered.
    package var retryMilliseconds = 500
    /// How long a request to be registered is kept by the leader of group 0.
    package var registrationMilliseconds = 10_000
    /// How many such requests are kept.
    package var maxRegistrationCount = 1_024
    /// How often the nodes tell each other what they lead.
    package var reportMilliseconds = 1_000
    /// How long such a report counts.
    package var staleReportMilliseconds = 3_500
    /// For how long a replica may lack what its leader has, before the node counts as not ready.
    package var behindMilliseconds = 5_000
    /// How long leaders and live nodes must have stayed the same before leaders are moved.
    package var calmMilliseconds = 2_000
    /// How many leaders are moved at a time; in a large cluster, one for each four nodes or 32 shards.
    package var maxMoveCount = 2
    /// A follower that is this many entries behind its leader doesn't take over.
    package var maxMoveLag = 1_024
    /// Nor does one that its leader hasn't heard for this long.
    package var maxMoveSilenceMilliseconds = 1_000

    /// See ``BalanceFacts/leastByteCount``.
    package var leastShardByteCount = BalanceFacts().leastByteCount
    /// A node that the leader of group 0 hasn't heard for this long is away.
    package var unreachableMilliseconds = 5_000
    /// How often a node says which replicas it must not use, and how long that counts, in such periods.
    package var quarantineMilliseconds = 1_000

    /// How often a node notes that it still runs: an old copy of its data directory is recognised as such if it is older than
    /// two of these.
    package var minuteMilliseconds = 60_000

    /// How long a client waits for its change of parameters, and how many may wait.
    package var parameterMilliseconds = 5_000
    package var maxParameterChangeCount = 64

    /// The highest feature version that the node knows. The simulator has older releases.
    package var featureVersion = FeatureVersion.newest
    /// Whether the node acts as if `hold-level` were set.
    package var holdsFeatureVersion = false
    /// A planted bug, for tests of the tests.
    package var fault: NodeFault?

    package init(cluster: ClusterSettings, labels: NodeLabels, addresses: AdvertisedAddresses) {
        self.cluster = cluster
        self.labels = labels
        self.addresses = addresses
    }

    /// Lengthens the timeouts that must outlast an election with this timeout.
    package mutating func allowForElections(of milliseconds: Int) {
        // The last report's age, and two elections with the longest timeout.
        cutOffMilliseconds = max(cutOffMilliseconds, reportMilliseconds + 4 * milliseconds)
        masterDownMilliseconds = max(masterDownMilliseconds, 2 * milliseconds)
    }
}
