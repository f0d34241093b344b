import Primitives

extension Setting {
    private static let maximumLimit = 1 << 40
    /// Offsets in a request are 32-bit numbers.
    private static let maximumRequest = 1 << 31

    /// All settings, in the order in which files and documentation show them. A key without a
    /// section stands first, because TOML has no way back out of a section.
    package static let all: [Setting] =
        [
            top, node, listen, advertise, plain, cluster, security, tls, sentinel, limits, raft,
            journal, proxy, log,
        ].flatMap { $0 }

    /// What each section is about.
    package static func summary(ofSection section: String) -> String {
        switch section {
        case "node": "Node identity and placement."
        case "listen": "Bind addresses: numeric IP and port."
        case "advertise":
            "Addresses announced to clients and peers, if they differ from the bind addresses (DNS, NAT, "
                + "containers, wildcards)."
        case "cluster": "The cluster to bootstrap or join. Use the same values on every node."
        case "plain": "The standalone port, for clients without cluster support."
        case "sentinel": "The Sentinel port (listen.sentinel). Use the same values on every node."
        case "security": "Authentication."
        case "tls":
            "Client TLS, on the regular ports. Reloaded on SIGHUP; see docs/security.md."
        case "limits":
            "Client and memory limits. Defaults match Redis where it has the same limit."
        case "raft":
            "Raft consensus. Safe to change one node at a time."
        case "journal": "The write-ahead log (WAL) and snapshots."
        case "proxy": "Sidecar proxies; see docs/proxy.md."
        case "log": "Logging."
        default: "Top-level settings."
        }
    }

    private static let top: [Setting] = [
        Setting(
            "durability", .choice(\.durabilityName, ["sync", "periodic"]),
            """
            When a write is acknowledged. "sync": after fsync on a quorum. "periodic": after a quorum has \
            written it, with fsync at least once a second; if a quorum loses power within that second, \
            acknowledged writes can be lost (docs/guarantees.md).
            """)
    ]

    private static let node: [Setting] = [
        Setting(
            "node.data-dir", .path(\.dataDirectory),
            """
            Directory for the node's data and identity; created if missing. An empty directory starts a new \
            node; a clone is refused while the original runs. All relative paths are resolved against the \
            working directory.
            """),
        Setting(
            "node.name",
            .text(\.nodeName, lengths: 0...64, characters: "letters, digits, '.', '_' and '-'"),
            """
            Name shown in status, logs, INFO and the `instance` metric label. May change between restarts.
            """),
        Setting(
            "node.loops", .integer(\.loopCount, 1...64),
            """
            Number of event-loop threads; more than one helps with several databases or with listen.loop-step. \
            Fixed once the data directory exists.
            """),
        Setting(
            "node.connection-placement",
            .choice(\.connectionPlacementName, ["database", "round-robin"]),
            """
            Which event loop serves a standalone client, proxy or peer. "database": the one that holds its data. \
            "round-robin": each in turn, which spreads socket and TLS work but forwards requests between threads.
            """),
        Setting(
            "node.zone",
            .text(\.labels.zone, lengths: 0...64, characters: "letters, digits, '.', '_' and '-'"),
            """
            Rack or availability zone. A shard's replicas are spread across zones where possible. May change \
            between restarts.
            """),
        Setting(
            "node.weight", .integer(\.labels.weight, 0...1000),
            """
            Relative share of replicas and leaders. 0 makes the node a spare, which gets only replicas that fit \
            nowhere else. May change between restarts.
            """),
        Setting(
            "node.stop", .choice(\.stopName, ["restart", "leave"]),
            """
            Action on SIGTERM. "restart": exit within seconds and remain a member. "leave": decommission first \
            if possible, like `martlet cluster remove`; this takes minutes.
            """),
    ]

    private static let listen: [Setting] = [
        Setting(
            "listen.cluster", .listener(\.clusterListen),
            """
            The cluster port, for Redis Cluster clients. A non-loopback address requires security.password.
            """),
        Setting(
            "listen.loop-step", .integer(\.loopPortStep, 0...10_000),
            """
            Gives each event loop its own cluster port, avoiding cross-thread forwarding: step 100 with port \
            7000 gives 7100, 7200 and so on. Clients discover these ports. 0 disables it. May change between \
            restarts.
            """),
        Setting(
            "listen.plain", .optionalListener(\.plainListen),
            """
            The standalone port: behaves like one Redis with 16 databases, and forwards requests to shard \
            leaders. A non-loopback address requires security.password.
            """),
        Setting(
            "listen.sentinel", .optionalListener(\.sentinelListen),
            """
            The Sentinel port, usually 26379: directs Redis Sentinel clients to a live node's standalone port. \
            See docs/sentinel.md.
            """),
        Setting(
            "listen.replica", .optionalListener(\.replicaListen),
            "The replica port: a read-only standalone port, which Sentinel clients see as a replica."
        ),
        Setting(
            "listen.peer", .listener(\.peerListen),
            """
            Node-to-node traffic (TCP and UDP), encrypted with keys derived from cluster.secret.
            """),
        Setting(
            "listen.admin", .listener(\.adminListen),
            """
            Admin HTTP port: the console, /livez, /readyz, /topology, /metrics, and POST /bootstrap, /removals, \
            /departures and /recoveries for `martlet cluster`. Unauthenticated: keep it on loopback or behind a firewall.
            """),
        Setting(
            "listen.metrics", .optionalListener(\.metricsListen),
            """
            Read-only HTTP port for monitoring: /livez, /readyz and /metrics.
            """),
    ]

    private static let plain: [Setting] = [
        Setting(
            "plain.database0", .choice(\.plainDatabaseZeroName, ["whole", "sharded"]),
            """
            Layout of database 0 on the standalone port. "whole": on one shard, so commands may combine any \
            keys. "sharded": the cluster port's keyspace; cross-slot MGET, MSET, DEL, UNLINK, EXISTS and TOUCH \
            are not atomic, and other commands need a common {tag}. Fixed at bootstrap, when all seeds must \
            agree.
            """)
    ]

    private static let sentinel: [Setting] = [
        Setting(
            "sentinel.master-name", .names(\.sentinelMasterNames, lengths: 1...128, countLimit: 64),
            "The names that Sentinel clients ask for. All lead to the same master and the same data."
        ),
        Setting(
            "sentinel.password", .secret(\.sentinelPassword, lengths: 1...512),
            absence: "none: Sentinel clients need no password",
            example: "\"file:/etc/martlet/sentinel-password\"",
            """
            Password of the Sentinel port. It grants only discovery. Independent of \
            security.password.
            """),
    ]

    private static let advertise: [Setting] = [
        Setting(
            "advertise.host", .optionalHost(\.advertisedHost),
            absence: "each listener's bind address", example: "\"node1.example.org\"",
            """
            Host name or IP address advertised for every listener without an address below.
            """),
        Setting(
            "advertise.cluster", .optionalAddress(\.clusterAdvertise),
            absence: "advertise.host and the port of listen.cluster",
            example: "\"node1.example.org:7000\"",
            "Address used in redirects and the slot map."),
        Setting(
            "advertise.plain", .optionalAddress(\.plainAdvertise),
            absence: "advertise.host and the port of listen.plain",
            example: "\"node1.example.org:6379\"",
            "Advertised address of the standalone port."),
        Setting(
            "advertise.sentinel", .optionalAddress(\.sentinelAdvertise),
            absence: "advertise.host and the port of listen.sentinel",
            example: "\"node1.example.org:26379\"",
            "Advertised address of the Sentinel port."),
        Setting(
            "advertise.replica", .optionalAddress(\.replicaAdvertise),
            absence: "advertise.host and the port of listen.replica",
            example: "\"node1.example.org:6380\"",
            "Advertised address of the replica port."),
        Setting(
            "advertise.peer", .optionalAddress(\.peerAdvertise),
            absence: "advertise.host and the port of listen.peer",
            example: "\"node1.example.org:17000\"",
            "Address that other nodes connect to."),
        Setting(
            "advertise.admin", .optionalAddress(\.adminAdvertise),
            absence: "advertise.host and the port of listen.admin",
            example: "\"node1.example.org:7080\"",
            """
            Admin address shown in `martlet cluster status`. The admin listener accepts every host of this \
            section in the Host header.
            """),
    ]

    private static let cluster: [Setting] = [
        Setting(
            "cluster.name",
            .text(\.clusterName, lengths: 1...64, characters: "letters, digits, '.', '_' and '-'"),
            "Cluster name. A node joins only a cluster with the same name."),
        Setting(
            "cluster.secret", .secret(\.secret, lengths: SecretFile.lengths),
            absence: "none: a single node that others can't join",
            example: "\"file:/etc/martlet/secret\"",
            """
            Shared secret that authenticates nodes; required with seeds. "file:PATH" uses the file's first \
            line, also accepts secrets on later lines, and reloads on change.
            """),
        Setting(
            "cluster.seeds", .addresses(\.seeds),
            """
            Peer addresses of the initial members. Bootstrap requires all of them, with identical lists; later \
            a new node joins through any one. Empty bootstraps a single-node cluster. Three tolerate one \
            failure.
            """),
        Setting(
            "cluster.standalone", .flag(\.isStandalone),
            """
            Bootstrap a single-node cluster. The packaged service waits for this or for seeds; `martlet serve` \
            alone does not. Ignored after bootstrap.
            """),
        Setting(
            "cluster.bootstrap", .choice(\.bootstrapName, ["auto", "manual"]),
            """
            When empty nodes bootstrap a cluster. "auto": once all seeds are up. "manual": only after `martlet \
            cluster init`, so nodes that have lost their data never form a new one. Joining is always automatic.
            """),
        Setting(
            "cluster.shards", .integer(\.shardCount, 1...1024),
            "Initial number of shards. Ignored after bootstrap."
        ),
        Setting(
            "cluster.shards-per-node", .integer(\.growth.shardsPerNode, 0...64),
            """
            Shards split until there are this many per node, up to 1024 in total; 0 disables it. Applies only \
            with more nodes than cluster.replicas. See docs/capacity.md.
            """),
        Setting(
            "cluster.split-size", .byteCount(\.growth.splitByteCount, (1 << 20)...(1 << 40)),
            "Memory size above which a shard splits, if its data can be divided."
        ),
        Setting(
            "cluster.split-requests", .integer(\.growth.splitRequestRate, 100...100_000_000),
            """
            Requests per second above which a shard splits, if the load can be divided, lasts for \
            cluster.balance-period and exceeds half an average node's.
            """),
        Setting(
            "cluster.replicas", .integer(\.replicaCount, 1...7),
            """
            Replication factor. With fewer initial members, replicas are added as nodes join. Fixed at \
            bootstrap.
            """),
        Setting(
            "cluster.balance", .flag(\.growth.isBalancing),
            """
            Automatically split shards, rebalance replicas and leaders, and rebuild the replicas of unreachable \
            nodes. `martlet cluster remove` and `replace` work regardless. See docs/capacity.md.
            """),
        Setting(
            "cluster.move-rate", .byteCount(\.growth.moveByteCount, (1 << 20)...(1 << 30)),
            """
            Outgoing rebalancing bandwidth per second. Rebuilds of lost replicas, and moves that would fall \
            behind writes, are limited only by journal.snapshot-bandwidth.
            """),
        Setting(
            "cluster.replace-after",
            .milliseconds(\.growth.absenceMilliseconds, 1000...2_592_000_000),
            """
            Time before the replicas of an unreachable node, or one with a full or stalled disk, are rebuilt \
            elsewhere. The node remains a member.
            """),
        Setting(
            "cluster.join-delay", .milliseconds(\.growth.joinMilliseconds, 0...86_400_000),
            "Time a node must be continuously reachable before it receives replicas."),
        Setting(
            "cluster.leave-delay", .milliseconds(\.growth.leaveMilliseconds, 0...86_400_000),
            """
            Time a removed node keeps redirecting clients after its last leadership transfer.
            """),
        Setting(
            "cluster.balance-period", .milliseconds(\.growth.periodMilliseconds, 1000...86_400_000),
            """
            Load measurement window for leader rebalancing, and the minimum time between moves of a replica.
            """),
    ]

    private static let security: [Setting] = [
        Setting(
            "security.password", .secret(\.password, lengths: 1...512),
            absence: "none: clients need no password", example: "\"file:/etc/martlet/password\"",
            """
            Password of the default user, until ACL SETUSER removes it. "file:PATH" reads it from a file.
            """),
        Setting(
            "security.unlock", .flag(\.unlocksDefaultUser),
            """
            Lockout recovery: on this node the default user has all permissions and security.password, \
            regardless of ACLs.
            """),
        Setting(
            "security.insecure", .flag(\.isInsecure),
            """
            Allow remote clients without a password (unsafe). Short form: `--insecure`.
            """),
        Setting(
            "security.debug-commands", .flag(\.allowsDebug),
            """
            Allow fault injection with DEBUG; never in production (Redis: enable-debug-command).
            """),
    ]

    private static let tls: [Setting] = [
        Setting(
            "tls.mode", .choice(\.tls.modeName, TLSSettings.Mode.allCases.map(\.rawValue)),
            """
            "allowed": accept TLS and plaintext. "required": new connections must use TLS, except metrics and \
            local admin connections.
            """),
        Setting(
            "tls.cert-file", .optionalPath(\.tls.certificatePath), absence: "none",
            example: "\"/etc/martlet/node.crt\"",
            """
            Certificate chain (PEM), leaf first. Must cover advertise.host and the names that clients use. TLS \
            files are reloaded on change.
            """),
        Setting(
            "tls.key-file", .optionalPath(\.tls.keyPath), absence: "none",
            example: "\"/etc/martlet/node.key\"",
            "Private key (PEM)."),
        Setting(
            "tls.key-file-pass", .secret(\.tls.keyPassword, lengths: 1...1023), absence: "none",
            example: "\"file:/etc/martlet/key-password\"",
            "Passphrase of an encrypted private key."),
        Setting(
            "tls.ca-cert-file", .optionalPath(\.tls.authorityPath), absence: "none",
            example: "\"/etc/martlet/ca.crt\"",
            "CA bundle (PEM) for verifying client certificates."),
        Setting(
            "tls.ca-cert-dir", .optionalPath(\.tls.authorityFolder), absence: "none",
            example: "\"/etc/martlet/ca\"",
            "CA directory, prepared with `openssl rehash`."),
        Setting(
            "tls.auth-clients", .choice(\.tls.clientCheckName, TLSSettings.clientCheckNames),
            """
            Require client certificates (mutual TLS). "auto": yes if a CA is configured. "optional": verify one \
            if presented.
            """),
        Setting(
            "tls.protocols", .optionalText(\.tls.protocols), absence: "TLSv1.2 TLSv1.3",
            example: "\"TLSv1.3\"",
            "Allowed TLS versions."),
        Setting(
            "tls.ciphers", .optionalText(\.tls.ciphers), absence: "OpenSSL's default",
            example: "\"DEFAULT:!MEDIUM\"",
            "Cipher list up to TLS 1.2, in `openssl ciphers` format."),
        Setting(
            "tls.ciphersuites", .optionalText(\.tls.cipherSuites), absence: "OpenSSL's default",
            example: "\"TLS_AES_256_GCM_SHA384\"", "TLS 1.3 cipher suites, colon-separated."),
        Setting(
            "tls.prefer-server-ciphers", .flag(\.tls.prefersServerCiphers),
            "Prefer the node's cipher order to the client's."),
    ]

    private static let limits: [Setting] = [
        Setting(
            "limits.max-clients", .integer(\.limits.clientCount, 1...Int(UInt32.max)),
            """
            Maximum connections across all client ports (Redis: maxclients). Lowered, with a warning, to fit \
            the file descriptor limit.
            """),
        Setting(
            "limits.max-memory", .optionalByteCount(\.maxMemoryByteCount, 0...maximumLimit),
            """
            Data memory limit (Redis: maxmemory); 0: no limit. "auto": 75% of host or cgroup memory, leaving at \
            least the entry caches plus 64 MB. At the limit, every shard with a replica here evicts keys or \
            refuses writes that need memory. For process overhead, see docs/capacity.md.
            """),
        Setting(
            "limits.eviction-policy", .choice(\.limits.evictionPolicy, EvictionPolicy.names),
            """
            Eviction policy (Redis: maxmemory-policy); see docs/capacity.md. Must match on all nodes.
            """),
        Setting(
            "limits.databases", .databaseRules(\.limits.databaseRules),
            "Per-database eviction policies and quotas. Must match on all nodes."),
        Setting(
            "limits.max-arguments", .integer(\.limits.requests.argumentCount, 16...Int(Int32.max)),
            "Maximum arguments per command, including its name."),
        Setting(
            "limits.max-bulk-length",
            .byteCount(\.limits.requests.bulkByteCount, 1024...maximumRequest),
            "Maximum size of one argument (Redis: proto-max-bulk-len)."),
        Setting(
            "limits.query-buffer",
            .byteCount(\.limits.queryBufferByteCount, 65536...maximumRequest),
            """
            Unprocessed input above which a client is disconnected (Redis: client-query-buffer-limit).
            """),
        Setting(
            "limits.max-write-size", .byteCount(\.limits.writeByteCount, 1024...(64 << 20)),
            """
            Maximum size of a write command and, on the standalone port, of any command with keys. \
            At the default, a write or transaction may be up to eight times as large if memory allows.
            """),
        Setting(
            "limits.client-output-pause",
            .byteCount(\.limits.outputPauseByteCount, 16384...maximumLimit),
            "Unread output at which a client's requests are paused (backpressure)."),
        Setting(
            "limits.client-output-close",
            .byteCount(\.limits.outputCloseByteCount, 16384...maximumLimit),
            """
            Unread output at which a stalled client is disconnected.
            """),
        Setting(
            "limits.client-output-close-after",
            .milliseconds(\.limits.outputCloseMilliseconds, 1000...86_400_000),
            "Time without reading after which a client over limits.client-output-close is disconnected."
        ),
        Setting(
            "limits.entry-cache",
            .byteCount(\.limits.entryCacheByteCount, (1 << 20)...maximumLimit),
            "Cache of recent log entries for followers, per event loop."),
    ]

    private static let raft: [Setting] = [
        Setting(
            "raft.heartbeat", .milliseconds(\.heartbeatMilliseconds, 10...10_000),
            "Leader heartbeat interval."),
        Setting(
            "raft.election-timeout", .milliseconds(\.electionMilliseconds, 50...60_000),
            """
            Time without a heartbeat before a follower starts an election, randomized up to twice this. At \
            least three heartbeats.
            """),
        Setting(
            "raft.reads", .choice(\.readsName, ["lease", "quorum"]),
            """
            How reads stay linearizable. "lease": a clock-based leader lease. "quorum": a round trip to a \
            quorum (ReadIndex). Use "quorum" on VMs whose clock stops while they are paused, where a lease can \
            briefly allow stale reads.
            """),
        Setting(
            "raft.follower-reads", .flag(\.servesFollowerReads),
            """
            Whether this node serves reads of numbered databases from its own replica, after asking the leader for a \
            read index. If false, it forwards them. Reads are linearizable either way.
            """),
        Setting(
            "raft.state-check", .milliseconds(\.stateCheckMilliseconds, 0...86_400_000),
            """
            Interval of replica checksum comparison. A replica that diverges from the majority is rebuilt. 0s \
            disables it.
            """),
    ]

    private static let journal: [Setting] = [
        Setting(
            "journal.segment-size", .byteCount(\.segmentByteCount, (1 << 20)...(1 << 30)),
            "WAL segment size. Segments are preallocated and recycled."),
        Setting(
            "journal.snapshot-after",
            .byteCount(\.limits.snapshotLogByteCount, (1 << 20)...maximumLimit),
            "Log size per shard that triggers a snapshot; at least the last snapshot's size."),
        Setting(
            "journal.snapshot-bandwidth",
            .byteCount(\.limits.snapshotTransferByteCount, (1 << 20)...maximumLimit),
            """
            Total outgoing snapshot bandwidth per second, for followers too far behind to catch up from the log.
            """),
        Setting(
            "journal.retention", .milliseconds(\.retentionMilliseconds, 0...3650 * 86_400_000),
            """
            How long snapshots and WAL are kept for point-in-time recovery (martlet recover), such as 24h or 7d. \
            0s disables it.
            """),
        Setting(
            "journal.retention-min-free", .byteCount(\.retentionFreeByteCount, 0...maximumLimit),
            """
            Free disk space below which the oldest history is deleted early. 0 means a quarter of the disk, up \
            to 10gb.
            """),
    ]

    private static let log: [Setting] = [
        Setting(
            "log.level",
            .choice(\.logLevelName, NodeSettings.LogThreshold.allCases.map(\.rawValue)),
            "Minimum severity to log."),
        Setting(
            "log.format", .choice(\.logFormatName, NodeSettings.LogFormat.allCases.map(\.rawValue)),
            "\"text\": human-readable lines; \"json\": one JSON object per line."),
        Setting(
            "log.file", .optionalPath(\.logFile),
            absence: "standard error", example: "\"/var/log/martlet.log\"",
            "File to append to. Reopened on SIGHUP, for log rotation."),
    ]
}
