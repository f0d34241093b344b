/// Every setting of a node. Each is declared in the initializer of the type that stores it; see ``SettingsTable``.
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

    /// The defaults.
    package static let standard = NodeSettings(given: [])

    package var durability: Durability
    package var dataDirectory: String
    package var nodeName: String
    package var loopCount: Int
    package var hasLoopAffinity: Bool
    package var labels = NodeLabels()
    package var leavesOnStop: Bool

    package var clusterListen: Address
    package var loopPortStep: Int
    package var plainListen: Explicit<Address?>
    package var unixSocketPath: Explicit<String?>
    /// The octal digits of the mode, read as a decimal number.
    package var unixSocketModeDigits: Int
    package var sentinelListen: Explicit<Address?>
    package var replicaListen: Explicit<Address?>
    package var peerListen: Address
    package var adminListen: Address
    package var metricsListen: Explicit<Address?>

    package var advertisedHost: Explicit<String?>
    package var clusterAdvertise: Explicit<Address?>
    package var plainAdvertise: Explicit<Address?>
    package var sentinelAdvertise: Explicit<Address?>
    package var replicaAdvertise: Explicit<Address?>
    package var peerAdvertise: Explicit<Address?>
    package var adminAdvertise: Explicit<Address?>

    package var cluster: ClusterSettings
    package var secret: Explicit<String?>
    package var password: Explicit<String?>
    package var unlocksDefaultUser: Bool
    package var isInsecure: Bool
    package var allowsDebug: Bool
    package var tls: TLSSettings
    package var sentinel: SentinelSettings

    package var heartbeatMilliseconds: Int
    package var electionMilliseconds: Int
    package var readsByQuorum: Bool
    package var servesFollowerReads: Bool
    package var stateCheckMilliseconds: Int

    package var segmentByteCount: Int
    package var limits: NodeLimits
    package var retentionMilliseconds: Int
    package var retentionFreeByteCount: Int

    package var proxySecret: Explicit<String?>
    package var proxyTimeoutMilliseconds: Int
    package var proxyLossyChannels: Explicit<String?>

    package var logLevelName: String
    package var logFormatName: String
    package var logFile: Explicit<String?>

    /// The files that the secrets were read from, which may hold further accepted secrets.
    package var secretFile: SecretFile?
    package var proxySecretFile: SecretFile?
    package var warnings: [SettingWarning] = []
    /// The loaded values that differ from their defaults, in TOML syntax, by key.
    package var literals = SortedMap<String, String>()

    /// Takes the last value given for each setting, or else its default.
    package init(given: [Setting]) {
        var table = SettingsTable(given: given)
        self.init(&table)
    }

    init(_ table: inout SettingsTable) {
        let mode = table.declare(
            "durability", .choice(["sync", "periodic"]), default: "sync",
            """
            When a write is acknowledged. "sync": after fsync on a quorum. "periodic": after a quorum has \
            written it, with fsync at least once a second; if a quorum loses power within that second, \
            acknowledged writes can be lost (docs/guarantees.md).
            """)
        durability = mode == "periodic" ? .periodic : .sync
        dataDirectory = table.declare(
            "node.data-dir", .path, default: "./martlet-data",
            """
            Directory for the node's data and identity; created if missing. An empty directory starts a new \
            node; a clone is refused while the original runs. All relative paths are resolved against the \
            working directory.
            """)
        nodeName = table.declare(
            "node.name", .text(lengths: 0...64), default: "",
            """
            Name shown in status, logs, INFO and the `instance` metric label. May change between restarts.
            """)
        loopCount = table.declare(
            "node.loops", .integer(1...64), default: 1,
            """
            Number of event-loop threads; more than one helps with several databases or with listen.loop-step. \
            Fixed once the data directory exists.
            """)
        let placement = table.declare(
            "node.connection-placement", .choice(["database", "round-robin"]), default: "database",
            """
            Which event loop serves a standalone client, proxy or peer. "database": the one that holds its data. \
            "round-robin": each in turn, which spreads socket and TLS work but forwards requests between threads.
            """)
        hasLoopAffinity = placement == "database"
        labels.zone = table.declare(
            "node.zone", .text(lengths: 0...64), default: labels.zone,
            """
            Rack or availability zone. A shard's replicas are spread across zones where possible, and a proxy \
            prefers the replicas in its own. May change between restarts.
            """)
        labels.weight = table.declare(
            "node.weight", .integer(0...1000), default: labels.weight,
            """
            Relative share of replicas and leaders. 0 makes the node a spare, which gets only replicas that fit \
            nowhere else. May change between restarts.
            """)
        let stop = table.declare(
            "node.stop", .choice(["restart", "leave"]), default: "restart",
            """
            Action on SIGTERM. "restart": exit within seconds and remain a member. "leave": decommission first \
            if possible, like `martlet cluster remove`; this takes minutes.
            """)
        leavesOnStop = stop == "leave"

        clusterListen = table.declare(
            "listen.cluster", .listener, default: Address(host: "127.0.0.1", port: 7000),
            """
            The cluster port, for Redis Cluster clients. A non-loopback address requires security.password.
            """)
        loopPortStep = table.declare(
            "listen.loop-step", .integer(0...10_000), default: 0,
            """
            Gives each event loop its own cluster port, avoiding cross-thread forwarding: step 100 with port \
            7000 gives 7100, 7200 and so on. Clients discover these ports. 0 disables it. May change between \
            restarts.
            """)
        plainListen = table.declare(
            "listen.plain", .optionalListener, default: Address(host: "127.0.0.1", port: 6379),
            """
            The standalone port: behaves like one Redis with 16 databases, and forwards requests to shard \
            leaders. A non-loopback address requires security.password.
            """)
        unixSocketPath = table.declare(
            "listen.unix", .optionalPath, default: nil, absence: "none",
            example: "\"/run/martlet/martlet.sock\"",
            "Unix socket that behaves like the standalone port, without TLS (Redis: unixsocket).")
        unixSocketModeDigits = table.declare(
            "listen.unix-mode", .integer(0...777), default: 700,
            "Permissions of the Unix socket, as for chmod (Redis: unixsocketperm).")
        sentinelListen = table.declare(
            "listen.sentinel", .optionalListener, default: nil,
            """
            The Sentinel port, usually 26379: directs Redis Sentinel clients to a live node's standalone port. \
            See docs/sentinel.md.
            """)
        replicaListen = table.declare(
            "listen.replica", .optionalListener, default: nil,
            absence:
                "listen.plain with 10000 added to its port, if listen.sentinel is set and advertise.plain is not",
            example: "\"127.0.0.1:6380\"",
            "The replica port: a read-only standalone port, which Sentinel clients see as a replica."
        )
        peerListen = table.declare(
            "listen.peer", .listener, default: Address(host: "127.0.0.1", port: 17000),
            "Node-to-node traffic (TCP and UDP), encrypted with keys derived from cluster.secret.")
        adminListen = table.declare(
            "listen.admin", .listener, default: Address(host: "127.0.0.1", port: 7080),
            """
            Admin HTTP port, for the console and `martlet cluster`. Where clients need a password, so does every route \
            but /livez, /readyz and /metrics. A non-loopback address requires security.password.
            """)
        metricsListen = table.declare(
            "listen.metrics", .optionalListener, default: nil,
            "Read-only HTTP port for monitoring: /livez, /readyz and /metrics.")

        advertisedHost = table.declare(
            "advertise.host", .optionalHost, default: nil, absence: "each listener's bind address",
            example: "\"node1.example.org\"",
            """
            Host name or IP address advertised for every listener without an address below. With wildcard \
            listeners, a node with seeds requires it; one without uses its first network interface.
            """)
        clusterAdvertise = table.declare(
            "advertise.cluster", .optionalAddress, default: nil,
            absence: "advertise.host and the port of listen.cluster",
            example: "\"node1.example.org:7000\"",
            "Address used in redirects and the slot map.")
        plainAdvertise = table.declare(
            "advertise.plain", .optionalAddress, default: nil,
            absence: "advertise.host and the port of listen.plain",
            example: "\"node1.example.org:6379\"",
            "Advertised address of the standalone port.")
        sentinelAdvertise = table.declare(
            "advertise.sentinel", .optionalAddress, default: nil,
            absence: "advertise.host and the port of listen.sentinel",
            example: "\"node1.example.org:26379\"",
            "Advertised address of the Sentinel port.")
        replicaAdvertise = table.declare(
            "advertise.replica", .optionalAddress, default: nil,
            absence: "advertise.host and the port of listen.replica",
            example: "\"node1.example.org:6380\"",
            "Advertised address of the replica port.")
        peerAdvertise = table.declare(
            "advertise.peer", .optionalAddress, default: nil,
            absence: "advertise.host and the port of listen.peer",
            example: "\"node1.example.org:17000\"",
            "Address that other nodes connect to.")
        adminAdvertise = table.declare(
            "advertise.admin", .optionalAddress, default: nil,
            absence: "advertise.host and the port of listen.admin",
            example: "\"node1.example.org:7080\"",
            """
            Admin address shown in `martlet cluster status`. The admin listener accepts every host of this \
            section in the Host header.
            """)

        cluster = ClusterSettings(&table)
        secret = table.declare(
            "cluster.secret", .secret(lengths: SecretFile.lengths), default: nil,
            after: "cluster.name", absence: "none: a single node that others can't join",
            example: "\"file:/etc/martlet/secret\"",
            """
            Shared secret that authenticates nodes; required with seeds. "file:PATH" uses the file's first \
            line, also accepts secrets on later lines, and reloads on change.
            """)
        password = table.declare(
            "security.password", .secret(lengths: 1...512), default: nil,
            absence: "none: clients need no password", example: "\"file:/etc/martlet/password\"",
            """
            Password of the default user, until ACL SETUSER removes it. "file:PATH" reads it from a file.
            """)
        unlocksDefaultUser = table.declare(
            "security.unlock", .flag, default: false,
            """
            Lockout recovery: on this node the default user has all permissions and security.password, \
            regardless of ACLs.
            """)
        isInsecure = table.declare(
            "security.insecure", .flag, default: false,
            "Allow remote clients without a password (unsafe). Short form: `--insecure`.")
        allowsDebug = table.declare(
            "security.debug-commands", .flag, default: false,
            "Allow fault injection with DEBUG; never in production (Redis: enable-debug-command).")
        tls = TLSSettings(&table)
        sentinel = SentinelSettings(&table)

        heartbeatMilliseconds = table.declare(
            "raft.heartbeat", .milliseconds(10...10_000), default: 50,
            "Leader heartbeat interval.")
        electionMilliseconds = table.declare(
            "raft.election-timeout", .milliseconds(50...60_000), default: 300,
            """
            Time without a heartbeat before a follower starts an election, randomized up to twice this. At \
            least three heartbeats.
            """)
        let reads = table.declare(
            "raft.reads", .choice(["quorum", "lease"]), default: "quorum",
            """
            How reads stay linearizable. "quorum": a round trip to a quorum, shared by concurrent reads. "lease": a \
            clock-based leader lease, which saves that round trip but serves stale reads after a VM pause.
            """)
        readsByQuorum = reads == "quorum"
        servesFollowerReads = table.declare(
            "raft.follower-reads", .flag, default: true,
            """
            Whether this node serves reads of numbered databases from its own replica, after asking the leader for a \
            read index. If false, it forwards them. Reads are linearizable either way.
            """)
        stateCheckMilliseconds = table.declare(
            "raft.state-check", .milliseconds(0...86_400_000), default: 600_000,
            """
            Interval of replica checksum comparison. A replica that diverges from the majority is rebuilt. 0s \
            disables it.
            """)

        segmentByteCount = table.declare(
            "journal.segment-size", .byteCount((1 << 20)...(1 << 30)), default: 64 << 20,
            "WAL segment size. Segments are preallocated and recycled.")
        limits = NodeLimits(&table)
        retentionMilliseconds = table.declare(
            "journal.retention", .milliseconds(0...3650 * 86_400_000), default: 0,
            """
            How long snapshots and WAL are kept for point-in-time recovery (martlet recover), such as 24h or 7d. \
            0s disables it.
            """)
        retentionFreeByteCount = table.declare(
            "journal.retention-min-free", .byteCount(0...maximumLimit), default: 0,
            """
            Free disk space below which the oldest history is deleted early. 0 means a quarter of the disk, up \
            to 10gb.
            """)

        proxySecret = table.declare(
            "proxy.secret", .secret(lengths: SecretFile.lengths), default: nil,
            absence: "none: the node accepts no proxies",
            example: "\"file:/etc/martlet/proxy-secret\"",
            """
            Shared secret of proxies and nodes; must differ from cluster.secret and security.password. Grants \
            access to all data and users. With "file:PATH", nodes also accept secrets on later lines. Read at startup.
            """)
        proxyTimeoutMilliseconds = table.declare(
            "proxy.timeout", .milliseconds(2000...3_600_000), default: 10_000,
            """
            On a proxy: how long it serves clients after a node last confirmed its metadata. On a node: how \
            long it keeps the state of a disconnected proxy.
            """)
        proxyLossyChannels = table.declare(
            "proxy.lossy-channels", .optionalText, default: "*.pidbox *.celeryev* rq:pubsub:*",
            """
            On a proxy: glob patterns, separated by spaces, or "off". Subscribers of these channels stay connected \
            through a long outage, although they may miss messages. The default names Celery's and RQ's control channels.
            """)

        logLevelName = table.declare(
            "log.level", .choice(LogThreshold.allCases.map(\.rawValue)),
            default: LogThreshold.info.rawValue,
            "Minimum severity to log.")
        logFormatName = table.declare(
            "log.format", .choice(LogFormat.allCases.map(\.rawValue)),
            default: LogFormat.text.rawValue,
            "\"text\": human-readable lines; \"json\": one JSON object per line.")
        logFile = table.declare(
            "log.file", .optionalPath, default: nil, absence: "standard error",
            example: "\"/var/log/martlet.log\"",
            "File to append to. Reopened on SIGHUP, for log rotation.")
    }

    package var passwordBytes: [UInt8]? { password.map { Array($0.utf8) } }
    package var logFormat: LogFormat { LogFormat(rawValue: logFormatName) ?? .text }
    package var logLevel: LogThreshold { LogThreshold(rawValue: logLevelName) ?? .info }

    package var proxyLossyPatterns: [String] {
        guard let text = proxyLossyChannels, text != "off" else { return [] }
        return text.split(whereSeparator: \.isWhitespace).map(String.init)
    }

    /// A proxy uses the first; a node accepts all.
    package var proxySecrets: [String] {
        proxySecret.map { [$0] + (proxySecretFile?.others ?? []) } ?? []
    }
}
