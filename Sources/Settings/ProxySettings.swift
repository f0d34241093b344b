import Primitives

extension Setting {
    static let proxy: [Setting] = [
        Setting(
            "proxy.secret", .secret(\.proxySecret, lengths: SecretFile.lengths),
            absence: "none: the node accepts no proxies",
            example: "\"file:/etc/martlet/proxy-secret\"",
            """
            Shared secret of proxies and nodes; must differ from cluster.secret and security.password. Grants \
            access to all data and users. With "file:PATH", nodes also accept secrets on later lines. Read at startup.
            """),
        Setting(
            "proxy.timeout", .milliseconds(\.proxyTimeoutMilliseconds, 2000...3_600_000),
            """
            On a proxy: how long it serves clients after a node last confirmed its metadata. On a node: how \
            long it keeps the state of a disconnected proxy.
            """),
        Setting(
            "proxy.lossy-channels", .optionalText(\.proxyLossyChannels),
            """
            On a proxy: glob patterns, separated by spaces, or "off". Subscribers of these channels stay connected \
            through a long outage, although they may miss messages. The default names Celery's and RQ's control channels.
            """),
    ]

    /// Whether `martlet proxy` accepts this setting.
    package var appliesToProxy: Bool {
        let dataLimits = [
            "limits.max-memory", "limits.entry-cache", "limits.eviction-policy", "limits.databases",
        ]
        if dataLimits.contains(key) { return false }
        return ["proxy", "tls", "limits", "log"].contains(section)
            || [
                "node.name", "cluster.seeds", "listen.plain", "listen.metrics", "security.password",
                "security.insecure",
            ].contains(key)
    }
}

extension NodeSettings {
    package var proxyLossyPatterns: [String] {
        guard let text = proxyLossyChannels, text != "off" else { return [] }
        return text.split(whereSeparator: \.isWhitespace).map(String.init)
    }

    /// A proxy uses the first; a node accepts all.
    package var proxySecrets: [String] {
        proxySecret.map { [$0] + (proxySecretFile?.others ?? []) } ?? []
    }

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
        if seeds.isEmpty {
            refuse("cluster.seeds", "", "no value", "the peer address of at least one node")
        }
        if proxySecret == nil { refuse("proxy.secret", "", "no value", "the nodes' proxy.secret") }
        guard let plainListen else {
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
