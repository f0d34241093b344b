package import Primitives

/// Every setting of a node, with its default. ``Setting/all`` says what each means.
package struct NodeSettings: Equatable, Sendable {
    package enum LogFormat: String, CaseIterable, Sendable {
        case text
        case json
    }

    package enum LogThreshold: String, CaseIterable, Sendable {
        case debug
        case info
        case warning
        case error
    }

    package var durabilityName = "sync"
    package var plainDatabaseZeroName = "whole"

    package var dataDirectory = "./martlet-data"
    package var loopCount = 1
    package var connectionPlacementName = "database"
    package var nodeName = ""
    package var labels = NodeLabels()
    package var stopName = "restart"

    package var clusterListen = Address(host: "127.0.0.1", port: 7000)
    /// 0: the loops have no ports of their own.
    package var loopPortStep = 0
    package var plainListen: Address? = Address(host: "127.0.0.1", port: 6379)
    package var peerListen = Address(host: "127.0.0.1", port: 17000)
    package var adminListen = Address(host: "127.0.0.1", port: 7080)
    package var metricsListen: Address?
    package var sentinelListen: Address?
    package var replicaListen: Address?

    /// For the listeners without an advertised address of their own.
    package var advertisedHost: String?
    /// As set; ``clusterAddress`` and its like fall back on ``advertisedHost``, and then on the listener's own.
    package var clusterAdvertise: Address?
    package var plainAdvertise: Address?
    package var peerAdvertise: Address?
    package var adminAdvertise: Address?
    package var sentinelAdvertise: Address?
    package var replicaAdvertise: Address?

    package var sentinelMasterNames = ["mymaster"]
    package var sentinelPassword: String?

    package var clusterName = "martlet"
    /// What the nodes of a cluster prove to each other; `nil` in a cluster that has no other node.
    package var secret: String?
    /// The file that it was read from, which may hold further accepted secrets.
    package var secretFile: SecretFile?
    package var seeds: [Address] = []
    /// Whether somebody has said that this node is a cluster of its own.
    package var isStandalone = false
    package var bootstrapName = "auto"
    package var shardCount = 16
    package var replicaCount = 3
    package var growth = GrowthSettings()

    package var password: String?
    package var isInsecure = false
    package var allowsDebug = false
    package var unlocksDefaultUser = false
    package var tls = TLSSettings()

    package var proxySecret: String?
    package var proxySecretFile: SecretFile?
    package var proxyTimeoutMilliseconds = 10_000
    package var proxyLossyChannels: String? = "*.pidbox *.celeryev* rq:pubsub:*"

    package var limits = NodeLimits()
    /// What ``NodeLimits/memoryByteCount`` is to be; `nil`: it follows from the machine's memory.
    package var maxMemoryByteCount: Int?

    package var heartbeatMilliseconds = 50
    package var electionMilliseconds = 300
    package var readsName = "lease"
    package var servesFollowerReads = true

    package var segmentByteCount = 64 << 20
    /// How long history is kept for point-in-time recovery; 0 for not at all.
    package var retentionMilliseconds = 0
    /// The disk space that retention leaves free; 0 chooses it by the size of the disk.
    package var retentionFreeByteCount = 0
    package var stateCheckMilliseconds = 600_000

    package var logLevelName = LogThreshold.info.rawValue
    package var logFormatName = LogFormat.text.rawValue
    /// `nil`: standard error.
    package var logFile: String?

    package var warnings: [SettingWarning] = []

    package init() {}

    package var durability: Durability { durabilityName == "periodic" ? .periodic : .sync }
    package var isPlainDatabaseZeroSharded: Bool { plainDatabaseZeroName == "sharded" }
    package var isBootstrapManual: Bool { bootstrapName == "manual" }
    package var leavesOnStop: Bool { stopName == "leave" }
    package var logFormat: LogFormat { LogFormat(rawValue: logFormatName) ?? .text }
    package var logLevel: LogThreshold { LogThreshold(rawValue: logLevelName) ?? .info }

    /// Where clients reach the cluster listener.
    package var clusterAddress: Address { clusterAdvertise ?? advertised(clusterListen) }
    /// Where clients reach the plain listener; port 0 when there is none.
    package var plainAddress: Address {
        plainAdvertise ?? plainListen.map(advertised) ?? Address(host: clusterAddress.host, port: 0)
    }
    /// Where other nodes reach this one, by TCP and UDP.
    package var peerAddress: Address { peerAdvertise ?? advertised(peerListen) }
    /// Where the admin listener is reached.
    package var adminAddress: Address { adminAdvertise ?? advertised(adminListen) }
    /// Where clients reach the replica port, if there is one.
    package var replicaAddress: Address? {
        replicaListen.map { replicaAdvertise ?? advertised($0) }
    }

    /// Where clients reach the Sentinel port, if there is one.
    package var sentinelAddress: Address? {
        sentinelListen.map { sentinelAdvertise ?? advertised($0) }
    }

    /// How others reach a listener, as long as nothing else is said of it. One on loopback they don't.
    func advertised(_ listener: Address) -> Address {
        guard let advertisedHost, HostKind(listener.host) != .loopback else { return listener }
        return Address(host: advertisedHost, port: listener.port)
    }
}
