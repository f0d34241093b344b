import CommandLineSupport
import NodeProtocol
import Primitives
import Runtime
import Settings

extension NodeConfiguration {
    /// The runtime's configuration, from the settings; without the credentials.
    init(_ settings: NodeSettings, log: @escaping @Sendable (LogLevel, String) -> Void) {
        self.init(
            settings: settings,
            advertised: AdvertisedAddresses(
                peer: settings.peerAddress, cluster: settings.clusterAddress,
                plain: settings.plainAddress, admin: settings.adminAddress,
                name: settings.nodeName),
            sentinelAddress: settings.sentinelAddress, replicaAddress: settings.replicaAddress,
            log: log)
        exportRDB = { SyncExport.run($0, over: $1, log: log) }
        if settings.limits.maxMemoryByteCount == nil { availableMemory = .current() }
        serverVersion = Program.version
        serverCommit = Program.commit
    }
}
