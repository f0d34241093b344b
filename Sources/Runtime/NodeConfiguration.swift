package import Consensus
package import ControlPlane
package import NodeProtocol
package import Primitives
package import Sessions
package import Topology

/// All that a node is started with; nothing is read from anywhere else.
package struct NodeConfiguration: Sendable {
    /// Created if it doesn't exist.
    package var dataDirectory: String
    /// Where the listeners are opened. Port 0 leaves the choice to the system.
    package var peerListen: Address
    package var clusterListen: Address
    /// `nil`: this node opens none.
    package var plainListen: Address?
    package var sentinelListen: Address?
    /// What clients are told instead of ``sentinelListen``.
    package var sentinelAdvertise: Address?
    package var sentinel = SentinelSettings()
    package var replicaListen: Address?
    /// What clients are told instead of ``replicaListen``.
    package var replicaAdvertise: Address?
    /// How far the ports of the loops are from that of the cluster listener and from each other; 0: they have none.
    package var loopPortStep = 0
    /// What other nodes and clients are told. Port 0 stands for the port that was opened.
    package var advertised: AdvertisedAddresses

    package var clusterName: String
    /// Until ``NodeRuntime/use(_:)``.
    package var credentials = NodeCredentials()
    /// Has `tls-…` parameters take the place of settings, by ``NodeRuntime/use(_:)``, then says why not, or `nil`. Must not block.
    package var changeTLS:
        @Sendable ([ParameterValue], @escaping @Sendable (String?) -> Void) -> Void = {
            $1("this node has no files")
        }
    /// Writes the file for a `SYNC`, on a thread of its own. Returns why it failed, or `nil`.
    package var exportRDB: @Sendable (RDBRequest, RDBChannel) -> String? = { _, _ in
        "this node has no exporter"
    }
    package var seeds: [Address] = []
    /// A proxy uses the first. A node accepts all, and no proxy if there are none.
    package var proxySecrets: [[UInt8]] = []
    package var proxyTimeoutMilliseconds = 10_000
    package var proxyLossyPatterns: [String] = []
    /// Whether a new node without seeds becomes a cluster of its own.
    package var foundsAlone = true
    /// Whether bootstrap waits for `martlet cluster init`.
    package var isBootstrapManual = false
    package var shardCount = 16
    package var replicaCount = 3
    package var labels = NodeLabels()
    package var growth = GrowthSettings()
    /// Whether the node leaves the cluster for good on SIGTERM.
    package var leavesOnStop = false

    /// How many loops, and so journals, a new folder gets; an old one keeps what it has.
    package var loopCount = 1
    /// Whether connections are served by the loop that holds their data, as opposed to round-robin.
    package var hasLoopAffinity = true
    package var durability = Durability.sync
    /// What database 0 of plain connections is in a cluster that this node founds.
    package var plainDatabaseZero = DatabaseID.whole(0)
    package var segmentByteCount = 64 << 20
    /// How long history is kept for point-in-time recovery; 0 for not at all.
    package var retentionMilliseconds = 0
    /// The disk space that retention leaves free; 0 chooses it by the size of the disk.
    package var retentionFreeByteCount = 0
    package var raft = RaftSettings()

    package var limits = NodeLimits()
    /// If it is set, the limit of memory follows from it, whatever ``limits`` says.
    package var availableMemory: AvailableMemory?
    /// How often the states of a shard's replicas are compared; 0 for never.
    package var stateCheckMilliseconds = 600_000
    package var allowsDebug = false
    package var password: [UInt8]?
    package var unlocksDefaultUser = false
    package var serverVersion = "0.4.0"
    package var serverCommit = "unknown"

    /// Whether SIGTERM and SIGINT stop the node cleanly.
    package var handlesSignals = true
    /// Called on any of the node's threads; must not block.
    package var log: @Sendable (LogLevel, String) -> Void

    package init(
        dataDirectory: String, peerListen: Address, clusterListen: Address,
        advertised: AdvertisedAddresses, clusterName: String,
        log: @escaping @Sendable (LogLevel, String) -> Void
    ) {
        self.dataDirectory = dataDirectory
        self.peerListen = peerListen
        self.clusterListen = clusterListen
        self.advertised = advertised
        self.clusterName = clusterName
        self.log = log
    }
}
