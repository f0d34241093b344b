import CommandLineSupport
import Glibc
import Primitives

/// What a node withholds from TCP under `port 0` with `unixsocket`, where Redis admits only users who may open the socket.
///
/// A listener that the operator has set stays as it is. The peer port admits nobody without a secret.
struct SocketOnlyAccess: Sendable {
    /// The broadcast address of loopback. Linux lets TCP bind to it, but never connect. A node can't run without a cluster listener.
    private static let unreachableHost = "127.255.255.255"

    /// Whether no client can connect to the cluster port.
    let closesClusterPort: Bool
    /// Whether the admin port, which has no authentication, serves only the paths of the metrics port.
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
        closesClusterPort = isSocketOnly && !needsPassword && !givenKeys.contains("listen.cluster")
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
        } else {
            warnings.append(
                "port 0: the admin port stays open, and shows key names to every local user")
        }
    }

    /// Returns where the cluster listener must bind. Throws on a system, such as a sandbox with its own network stack, that can't close it.
    func clusterListen(insteadOf address: Address) throws(CommandFailure) -> Address {
        guard closesClusterPort else { return address }
        guard Self.isUnreachable() else {
            throw CommandFailure(
                .settings,
                "port 0: this system can't close the cluster port to other local users. Set requirepass, or open it with --listen.cluster"
            )
        }
        return Address(host: Self.unreachableHost, port: address.port)
    }

    private static func isUnreachable() -> Bool {
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        let descriptor = socket(AF_INET, type, 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = unsafe inet_addr(unreachableHost)
        // The route is refused before a packet is sent, whatever the port.
        let code: Int32 = unsafe withUnsafePointer(to: &address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
                    ? 0 : errno
            }
        }
        return code == ENETUNREACH
    }
}
