import Primitives

/// The node settings that Redis directives stand for.
package struct RedisSettings: Sendable {
    /// A setting as a flag would give it, and the directive to name in an error.
    package typealias Value = (key: String, text: String, location: String)

    /// Whether a `user default` directive admits clients without a password.
    package enum DefaultUser: Equatable, Sendable {
        case protected
        case open(location: String)
    }

    package var values: [Value] = []
    package var bind: (host: String, location: String)?
    /// The other addresses of `bind`, which only the standalone port has.
    package var otherHosts: [(host: String, isOptional: Bool)] = []
    /// Whether `bind` only repeats Redis's default, which protected mode confines to loopback while there is no password.
    package var hasDefaultBind = false
    /// 0 disables the standalone port.
    package var port: (number: UInt16, location: String)?
    package var defaultUser: DefaultUser?
    /// Whether the system chooses the ports that Redis lacks, so that several nodes can differ in `port` alone.
    package var sharesHost = false

    package init() {}

    /// All values, with `bind` and `port` applied to the listeners of `base`.
    func values(over base: NodeSettings) -> [Value] {
        guard let location = bind?.location ?? port?.location else { return values }
        let plain = Address(
            host: bind?.host ?? base.plainListen?.host ?? "127.0.0.1",
            port: port?.number ?? base.plainListen?.port ?? 6379)
        var all = values + [("listen.plain", plain.port == 0 ? "off" : "\(plain)", location)]
        // No other client port may stay open on interfaces that the directives exclude.
        guard let host = plain.port == 0 ? "127.0.0.1" : bind?.host else { return all }
        for (key, address) in [
            ("listen.cluster", base.clusterListen), ("listen.replica", base.replicaListen),
            ("listen.sentinel", base.sentinelListen),
        ] {
            guard let address, HostKind(address.host) == .wildcard else { continue }
            all.append((key, "\(Address(host: host, port: address.port))", location))
        }
        return all
    }

    /// Does what protected mode does in Redis.
    func confineDefaultBind(in settings: inout NodeSettings, origin: (String) -> SettingOrigin) {
        guard hasDefaultBind, case .directive = origin("listen.plain"), settings.password == nil,
            !settings.isInsecure, defaultUser != .protected || settings.unlocksDefaultUser
        else { return }
        settings.plainListen?.host = "127.0.0.1"
    }

    /// Takes the metrics and peer ports, which the image's variables open on all interfaces, off those that the directives exclude.
    func confineImageListeners(in settings: inout NodeSettings, origin: (String) -> SettingOrigin) {
        guard let host = port?.number == 0 ? "127.0.0.1" : bind?.host, HostKind(host) != .wildcard
        else { return }
        if settings.metricsListen?.host == "::", origin("listen.metrics") == .environment {
            // This listener takes only numeric addresses.
            settings.metricsListen?.host = HostKind(host) == .name ? "127.0.0.1" : host
        }
        // Without a secret, no node or proxy can use the peer port.
        if settings.peerListen.host == "::", origin("listen.peer") == .environment,
            settings.secret == nil, settings.proxySecret == nil
        {
            settings.peerListen.host = "127.0.0.1"
        }
    }
}
