import Primitives

/// What a node withholds from TCP under `port 0` with `unixsocket`, where Redis admits only users who may open the socket.
///
/// A listener that the operator has set stays as it is. The peer port admits nobody without a secret.
struct SocketOnlyAccess: Sendable {
    /// Whether no client can connect to the cluster port.
    let closesClusterPort: Bool
    /// Whether the cluster port may serve clients only while every user needs a password.
    let guardsClusterPort: Bool
    /// Whether the admin port serves only the paths of the metrics port.
    let restrictsAdminPort: Bool
    /// What is withheld, and what other local users can still reach.
    private(set) var notes: [String] = []
    private(set) var warnings: [String] = []

    /// `givenKeys` are the settings that the operator has set in Martlet's own syntax.
    init(_ settings: NodeSettings, _ redis: RedisTranslation, givenKeys: Set<String>) {
        let lacksPort = redis.settings.port?.number == 0 && settings.plainListen == nil
        let isSocketOnly = lacksPort && settings.unixSocketPath != nil
        let needsPassword =
            !redis.hasUserWithoutPassword
            && (settings.password != nil
                || redis.settings.defaultUser == .protected && !settings.unlocksDefaultUser)
        guardsClusterPort = isSocketOnly && !givenKeys.contains("listen.cluster")
        closesClusterPort = guardsClusterPort && !needsPassword
        // `martlet cluster` manages the members of a cluster through this port.
        restrictsAdminPort =
            isSocketOnly && settings.secret == nil && !givenKeys.contains("listen.admin")
        guard lacksPort else { return }
        if closesClusterPort {
            notes.append(
                "port 0: the cluster port is closed. 'martlet backup' and 'martlet import' need it: set requirepass or --listen.cluster"
            )
        } else if needsPassword {
            notes.append("port 0: the cluster port stays open, and needs a password")
        } else {
            warnings.append(
                "port 0: the cluster port stays open, and every local user can read and write through it without a password"
            )
        }
        if restrictsAdminPort {
            notes.append(
                "port 0: the admin port serves only /livez, /readyz and /metrics. For the console and 'martlet cluster', set --listen.admin"
            )
        } else if needsPassword {
            notes.append("port 0: the admin port stays open, and needs a password")
        } else {
            warnings.append(
                "port 0: the admin port stays open, and shows key names to every local user")
        }
        if settings.adminListen.port == 0, settings.metricsListen == nil {
            notes.append(
                "port 0: the admin port changes at each start. For 'martlet health', set --listen.metrics \(NodeSettings.standard.adminListen)"
            )
        }
    }
}
