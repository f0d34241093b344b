package import Primitives

extension Setting {
    /// Whether `martlet proxy` accepts this setting.
    package var appliesToProxy: Bool {
        let dataLimits = [
            "limits.max-memory", "limits.entry-cache", "limits.eviction-policy", "limits.databases",
        ]
        if dataLimits.contains(key) { return false }
        return ["proxy", "tls", "limits", "log"].contains(section)
            || [
                "node.name", "cluster.seeds", "listen.plain", "listen.metrics", "security.password",
                "security.insecure", "listen.unix", "listen.unix-mode", "node.zone",
                "raft.follower-reads",
            ].contains(key)
    }
}

extension NodeSettings {
    func checkProxySecret(_ refuse: Refusal) {
        if proxySecrets.contains(where: { $0 == password }) {
            refuse(
                "proxy.secret", "", "the value of security.password",
                "a different secret, so that a client cannot bypass ACLs as a proxy")
        }
        let clusterSecrets = secret.map { [$0] + (secretFile?.others ?? []) } ?? []
        guard proxySecrets.contains(where: { clusterSecrets.contains($0) }) else { return }
        refuse(
            "proxy.secret", "", "the value of cluster.secret",
            "a different secret, so that a proxy cannot join as a node")
    }

    func checkAsProxy(origin: (String) -> SettingOrigin, _ refuse: Refusal) {
        for setting in Setting.all where !setting.appliesToProxy && origin(setting.key) != .standard
        {
            refuse(setting.key, "", "a setting for nodes", "one listed by martlet proxy --help")
        }
        if cluster.seeds.isEmpty {
            refuse("cluster.seeds", "", "no value", "the peer address of at least one node")
        }
        if proxySecret == nil { refuse("proxy.secret", "", "no value", "the nodes' proxy.secret") }
        guard let plainListen else {
            if unixSocketPath != nil { return }
            return refuse("listen.plain", "", "\"off\"", "the address for the proxy's clients")
        }
        if let metricsListen, collide(metricsListen, plainListen) {
            refuse("listen.metrics", "", "\(metricsListen)", "another port than listen.plain's")
        }
        if HostKind(plainListen.host) != .loopback, password == nil, !isInsecure {
            refuse(
                "listen.plain", "", "\(plainListen), not on loopback, without a password",
                "security.password, a loopback address, or --insecure to insist")
        }
    }
}
