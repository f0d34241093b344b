import NodeProtocol
import Primitives
import Runtime
import Settings

extension NodeConfiguration {
    /// The runtime's configuration, from the settings; without the credentials.
    init(_ settings: NodeSettings, log: @escaping @Sendable (LogLevel, String) -> Void) {
        self.init(
            dataDirectory: settings.dataDirectory, peerListen: settings.peerListen,
            clusterListen: settings.clusterListen,
            advertised: AdvertisedAddresses(
                peer: settings.peerAddress, cluster: settings.clusterAddress,
                plain: settings.plainAddress, admin: settings.adminAddress,
                name: settings.nodeName),
            clusterName: settings.clusterName, log: log)
        exportRDB = { SyncExport.run($0, over: $1, log: log) }
        plainListen = settings.plainListen
        sentinelListen = settings.sentinelListen
        sentinelAdvertise = settings.sentinelAddress
        replicaListen = settings.replicaListen
        replicaAdvertise = settings.replicaAddress
        sentinel.masterNames = settings.sentinelMasterNames
        sentinel.password = settings.sentinelPassword.map { Array($0.utf8) }
        loopPortStep = settings.loopPortStep
        if settings.isPlainDatabaseZeroSharded { plainDatabaseZero = .sharded }
        seeds = settings.seeds
        proxySecrets = settings.proxySecrets.map { Array($0.utf8) }
        proxyTimeoutMilliseconds = settings.proxyTimeoutMilliseconds
        proxyLossyPatterns = settings.proxyLossyPatterns
        isBootstrapManual = settings.isBootstrapManual
        shardCount = settings.shardCount
        replicaCount = settings.replicaCount
        labels = settings.labels
        growth = settings.growth
        leavesOnStop = settings.leavesOnStop
        loopCount = settings.loopCount
        hasLoopAffinity = settings.connectionPlacementName == "database"
        durability = settings.durability
        segmentByteCount = settings.segmentByteCount
        retentionMilliseconds = settings.retentionMilliseconds
        retentionFreeByteCount = settings.retentionFreeByteCount
        raft.heartbeatMilliseconds = settings.heartbeatMilliseconds
        raft.electionMilliseconds = settings.electionMilliseconds
        // Nine tenths, because clocks may differ in rate (docs/guarantees.md).
        raft.leaseMilliseconds =
            settings.readsName == "quorum" ? 0 : settings.electionMilliseconds * 9 / 10
        raft.servesFollowerReads = settings.servesFollowerReads
        limits = settings.limits
        if let byteCount = settings.maxMemoryByteCount {
            limits.memoryByteCount = byteCount
        } else {
            availableMemory = .current()
        }
        stateCheckMilliseconds = settings.stateCheckMilliseconds
        allowsDebug = settings.allowsDebug
        password = settings.password.map { Array($0.utf8) }
        unlocksDefaultUser = settings.unlocksDefaultUser
        serverVersion = Martlet.version
        serverCommit = Martlet.commit
    }
}
