package import EventLoop
package import NodeProtocol
package import Primitives
package import Sessions
package import Topology

/// All that a node is started with; nothing is read from anywhere else.
package struct NodeConfiguration: Sendable {
    /// A listener with port 0 leaves the choice to the system.
    package var settings: NodeSettings
    /// What other nodes and clients are told. Port 0 stands for the port that was opened.
    package var advertised: AdvertisedAddresses
    /// `nil`: clients are told the address that was opened.
    package let sentinelAddress: Address?
    package let replicaAddress: Address?

    /// Where the standalone port is open too. An optional address is skipped if the machine lacks it.
    package var otherPlainHosts: [(host: String, isOptional: Bool)] = []
    /// Whether the node listens on the cluster port and the event loops' ports.
    package var opensClusterPort = true
    /// Whether those ports refuse all clients while any user needs no password.
    package var clusterPortNeedsPasswords = false
    /// Until ``NodeRuntime/use(_:)``.
    package var credentials = NodeCredentials()
    /// Has `tls-…` parameters take the place of settings, by ``NodeRuntime/use(_:)``, then says why not, or `nil`. Must not block.
    package var changeTLS:
        @Sendable ([ParameterValue], @escaping @Sendable (String?) -> Void) -> Void = {
            $1("this node has no files")
        }
    /// Writes the file for a `SYNC`, on a thread of its own. Returns why it failed, or `nil`.
    package var exportRDB: @Sendable (RDBRequest, RDBBridge) -> String? = { _, _ in
        "this node has no exporter"
    }
    package var rdbLocation: RDBLocation?
    /// Writes the file at ``rdbLocation``, on a thread of its own. The version is the parameter `redis-version`, if it has been set.
    package var saveRDB: @Sendable (NodeID, _ redisVersion: String?, RDBBridge) -> RDBSaveOutcome =
        { _, _, _ in
            .failed("this node has no exporter")
        }
    /// Stored in the cluster metadata before the first client is served. `nil` leaves that of the previous start in place.
    package var declared: DeclaredMetadata? = DeclaredMetadata()
    /// See ``LoopSettings/ignoredParameters``.
    package var ignoredParameters: [String] = []
    package var ignoresDisabledCommands = false
    /// Whether the node acts as if `hold-level` were set.
    package var holdsFeatureVersion = false
    /// Whether a new node without seeds becomes a cluster of its own.
    package var bootstrapsAlone = true
    /// Whether an empty node may be a former member of a cluster, and so looks for that before it bootstraps one.
    package var mayHaveLostData = false
    /// Why `martlet cluster init` is refused, if it is.
    package var bootstrapObjection: String?
    /// See ``RaftSettings/promiseLimitMilliseconds``.
    var promiseLimitMilliseconds = Int.max
    /// If it is set, the limit of memory follows from it, whatever ``settings`` says.
    package var availableMemory: AvailableMemory?
    package var serverVersion = "0.6.0"
    package var serverCommit = "unknown"

    /// Whether SIGTERM and SIGINT stop the node cleanly.
    package var handlesSignals = true
    /// Called on any of the node's threads; must not block.
    package var log: @Sendable (LogLevel, String) -> Void

    package init(
        settings: NodeSettings, advertised: AdvertisedAddresses, sentinelAddress: Address?,
        replicaAddress: Address?, log: @escaping @Sendable (LogLevel, String) -> Void
    ) {
        self.settings = settings
        self.advertised = advertised
        self.sentinelAddress = sentinelAddress
        self.replicaAddress = replicaAddress
        self.log = log
    }

    var proxySecrets: [[UInt8]] { settings.proxySecrets.map { Array($0.utf8) } }
}
