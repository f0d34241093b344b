import Primitives

extension Setting {
    private static let maximumLimit = 1 << 40
    /// Offsets in a request are 32-bit numbers.
    private static let maximumRequest = 1 << 31

    /// All settings, in the order in which files and documentation show them. A key without a
    /// section stands first, because TOML has no way back out of a section.
    package static let all: [Setting] =
        top + node + listen + advertise + plain + cluster + security + tls + limits + raft + journal
        + log

    /// What each section is about.
    package static func summary(ofSection section: String) -> String {
        switch section {
        case "node": "This process."
        case "listen": "What this node listens on: numeric addresses and ports."
        case "advertise":
            "How others reach this node, where that differs from what it listens on (names, NAT, "
                + "containers, wildcard addresses)."
        case "cluster": "The cluster that this node founds or joins. The same on every node."
        case "plain": "The plain listener, for ordinary Redis clients."
        case "security": "Access to this node."
        case "tls":
            "TLS for clients, on the listeners that they use anyway. Read again on SIGHUP; see docs/security.md."
        case "limits":
            "Limits for clients. The defaults are those of Redis, where it has the same limit."
        case "raft":
            "Consensus among a shard's replicas. Safe to change node by node."
        case "journal": "The log of writes, on disk."
        case "log": "Messages of the process."
        default: "Of the whole node."
        }
    }

    private static let top: [Setting] = [
        Setting(
            "durability", .choice(\.durabilityName, ["sync", "periodic"]),
            """
            When a write counts as on disk. "sync": once fdatasync has returned on a majority. \
            "periodic": once it is written on a majority; each node syncs at least once a second, and a power \
            cut of a majority within that second can lose acknowledged writes (docs/guarantees.md).
            """)
    ]

    private static let node: [Setting] = [
        Setting(
            "node.data-dir", .path(\.dataDirectory),
            """
            The folder that holds all of this node's data and its identity. Made when missing. An empty \
            folder is always a new node; a copied folder is refused while the original runs. A relative \
            path starts at the working directory, as every path here does.
            """),
        Setting(
            "node.name",
            .text(\.nodeName, lengths: 0...64, characters: "letters, digits, '.', '_' and '-'"),
            """
            A name for people. It stands beside the node's id in `martlet cluster status`, the logs of all \
            nodes and INFO, and in metrics as `instance`. It can be changed at any start.
            """),
        Setting(
            "node.loops", .integer(\.loopCount, 1...64),
            """
            Number of worker threads; several need listen.loop-step to be faster than one. It can't be changed once the \
            data folder exists.
            """),
        Setting(
            "node.zone",
            .text(\.labels.zone, lengths: 0...64, characters: "letters, digits, '.', '_' and '-'"),
            """
            The rack or data centre of this node. The copies of a shard lie in different zones, as far as there are \
            enough. It can be changed at any start.
            """),
        Setting(
            "node.weight", .integer(\.labels.weight, 0...1000),
            """
            This node's share of copies and leaderships: with 2 it gets twice as much as a node with 1. With 0 it is a \
            spare, and gets only copies that no other node can take. It can be changed at any start.
            """),
        Setting(
            "node.stop", .choice(\.stopName, ["restart", "leave"]),
            """
            What SIGTERM means. "restart": the node ends within seconds, and stays a member. "leave": it leaves for \
            good, as with `martlet cluster remove`, which takes minutes; where it can't, it only ends.
            """),
    ]

    private static let listen: [Setting] = [
        Setting(
            "listen.cluster", .listener(\.clusterListen),
            """
            Clients that speak Redis Cluster's protocol. A non-loopback address needs security.password.
            """),
        Setting(
            "listen.loop-step", .integer(\.loopPortStep, 0...10_000),
            """
            Gives each of several loops a cluster port of its own, so that no request is passed from thread to thread: \
            with 100 and port 7000 they have 7100, 7200 and so on. Clients find them by themselves. 0: none. It can be \
            changed at any start.
            """),
        Setting(
            "listen.plain", .optionalListener(\.plainListen),
            """
            Ordinary Redis clients. This node looks like one Redis with 16 databases, and passes on what other \
            nodes must do. A non-loopback address needs security.password.
            """),
        Setting(
            "listen.peer", .listener(\.peerListen),
            """
            Other nodes, by TCP and UDP on the same port. All of it is encrypted, with keys from cluster.secret.
            """),
        Setting(
            "listen.admin", .listener(\.adminListen),
            """
            HTTP for operators: /livez, /readyz, /topology, /metrics (Prometheus); POST /removals removes a node, POST /departures replaces one, and \
            POST /recoveries gives up lost ones, as `martlet cluster` does. It has no password: keep it on loopback or behind a firewall.
            """),
        Setting(
            "listen.metrics", .optionalListener(\.metricsListen),
            """
            HTTP for monitoring: /livez, /readyz and /metrics as on the admin listener, and nothing else. \
            It can't change anything.
            """),
    ]

    private static let plain: [Setting] = [
        Setting(
            "plain.database0", .choice(\.plainDatabaseZeroName, ["whole", "sharded"]),
            """
            The keys of database 0 of the plain listener. "whole": a database of its own, on one shard, so that \
            every command may name any keys. "sharded": the keyspace that the cluster listener serves, spread \
            over all shards; MGET, MSET, DEL, UNLINK, EXISTS and TOUCH are then done part by part where their \
            keys lie in several slots, and other commands need keys of one {tag}. The founding nodes need the same \
            value. Of no effect once the cluster exists; `martlet cluster status` shows what it has.
            """)
    ]

    private static let advertise: [Setting] = [
        Setting(
            "advertise.host", .optionalHost(\.advertisedHost),
            absence: "the host that each listener has", example: "\"node1.example.org\"",
            """
            The name or address of this machine for everybody else: for each listener that has no address of its own below, \
            with the port that it listens on.
            """),
        Setting(
            "advertise.cluster", .optionalAddress(\.clusterAdvertise),
            absence: "advertise.host and the port of listen.cluster",
            example: "\"node1.example.org:7000\"",
            "Where clients are sent for this node's shards."),
        Setting(
            "advertise.plain", .optionalAddress(\.plainAdvertise),
            absence: "advertise.host and the port of listen.plain",
            example: "\"node1.example.org:6379\"",
            "Where clients that know nothing of clusters reach this node."),
        Setting(
            "advertise.peer", .optionalAddress(\.peerAdvertise),
            absence: "advertise.host and the port of listen.peer",
            example: "\"node1.example.org:17000\"",
            "Where other nodes find this one."),
        Setting(
            "advertise.admin", .optionalAddress(\.adminAdvertise),
            absence: "advertise.host and the port of listen.admin",
            example: "\"node1.example.org:7080\"",
            """
            Where operators find this node; shown in `martlet cluster status`. The admin listener answers to this \
            name, and to the others of this section.
            """),
    ]

    private static let cluster: [Setting] = [
        Setting(
            "cluster.name",
            .text(\.clusterName, lengths: 1...64, characters: "letters, digits, '.', '_' and '-'"),
            "The cluster's name. A node never joins a cluster of another name."),
        Setting(
            "cluster.secret", .secret(\.secret, lengths: SecretFile.lengths),
            absence: "none: a node on its own, that others can't join",
            example: "\"file:/etc/martlet/secret\"",
            """
            A shared secret, the same on every node. Nodes authenticate each other with it. "file:PATH" reads \
            it from a file, without the line's end; secrets in further lines are accepted too, and the file is read again when \
            it changes. Needed as soon as there are seeds.
            """),
        Setting(
            "cluster.seeds", .addresses(\.seeds),
            """
            Peer addresses of the founding nodes. They found the cluster only when all of them agree on \
            this list; afterwards any of them that is reachable lets a new node in. Empty: a cluster of \
            its own, founded at once. Three or more survive the loss of one.
            """),
        Setting(
            "cluster.standalone", .flag(\.isStandalone),
            """
            Says that this node shall be a cluster of its own, without seeds. The packaged service waits for this word or \
            for seeds; `martlet serve` by itself waits for neither. Of no effect once the node has a cluster.
            """),
        Setting(
            "cluster.shards", .integer(\.shardCount, 1...1024),
            "Shards that the founders create. Of no effect once the cluster exists: shards split then."
        ),
        Setting(
            "cluster.shards-per-node", .integer(\.growth.shardsPerNode, 0...64),
            """
            Shards split until there are so many for each node, up to 1024 in all; 0: never. Only in a cluster with more \
            nodes than cluster.replicas. See docs/growing.md.
            """),
        Setting(
            "cluster.split-size", .byteCount(\.growth.splitByteCount, (1 << 20)...(1 << 40)),
            "A shard splits whose data takes more memory, if each half gets a part of it."
        ),
        Setting(
            "cluster.split-requests", .integer(\.growth.splitRequestRate, 100...100_000_000),
            """
            A shard splits that gets more requests a second, and over half as many as an average node, for a whole \
            cluster.balance-period, if each half gets a part of them.
            """),
        Setting(
            "cluster.replicas", .integer(\.replicaCount, 1...7),
            """
            Nodes that hold each shard. A cluster with fewer founders makes the other copies when nodes join. Of no \
            effect once the cluster exists.
            """),
        Setting(
            "cluster.balance", .flag(\.growth.isBalancing),
            """
            Whether shards split, and copies and leaderships move by themselves: to nodes that join, and from nodes that \
            stay away. `martlet cluster remove` and `replace` work without it. See docs/growing.md.
            """),
        Setting(
            "cluster.move-rate", .byteCount(\.growth.moveByteCount, (1 << 20)...(1 << 30)),
            """
            Bytes that this node sends a second for copies that move. Only journal.snapshot-bandwidth limits a copy that \
            takes the place of a lost one, or that would fall behind its shard's writes.
            """),
        Setting(
            "cluster.replace-after",
            .milliseconds(\.growth.absenceMilliseconds, 1000...2_592_000_000),
            """
            How long a node may be away, or have a full or hung disk, before other nodes get its copies. It stays a member.
            """),
        Setting(
            "cluster.join-delay", .milliseconds(\.growth.joinMilliseconds, 0...86_400_000),
            "How long a node must have answered without a break before it gets copies."),
        Setting(
            "cluster.leave-delay", .milliseconds(\.growth.leaveMilliseconds, 0...86_400_000),
            """
            How long a node that is removed goes on after its last leadership, to send clients to the new leaders.
            """),
        Setting(
            "cluster.balance-period", .milliseconds(\.growth.periodMilliseconds, 1000...86_400_000),
            """
            The time over which requests are counted to spread leaderships, and for which a copy that has moved stays.
            """),
    ]

    private static let security: [Setting] = [
        Setting(
            "security.password", .secret(\.password, lengths: 1...512),
            absence: "none: clients need no password", example: "\"file:/etc/martlet/password\"",
            """
            The password of the user default, for AUTH and HELLO, until ACL SETUSER takes it away. "file:PATH" reads it from a file.
            """),
        Setting(
            "security.unlock", .flag(\.unlocksDefaultUser),
            """
            On this node the user default has all rights and security.password, whatever ACL SETUSER has made of it. For an \
            operator who is locked out.
            """),
        Setting(
            "security.insecure", .flag(\.isInsecure),
            """
            Allow clients from other machines without a password (not safe). `--insecure` is short for it.
            """),
        Setting(
            "security.debug-commands", .flag(\.allowsDebug),
            """
            Let clients plant faults with DEBUG, to see what becomes of them: never where data matters \
            (Redis: enable-debug-command).
            """),
    ]

    private static let tls: [Setting] = [
        Setting(
            "tls.mode", .choice(\.tls.modeName, TLSSettings.Mode.allCases.map(\.rawValue)),
            """
            "allowed": clients may speak TLS or not. "required": new connections must; on the admin listener those from other \
            machines, and on the metrics listener none.
            """),
        Setting(
            "tls.cert-file", .optionalPath(\.tls.certificatePath), absence: "none",
            example: "\"/etc/martlet/node.crt\"",
            """
            This node's certificate in PEM, and those of its issuers behind it. It must be for the names by which clients \
            connect, and for advertise.host. The files of this section are read again when they change.
            """),
        Setting(
            "tls.key-file", .optionalPath(\.tls.keyPath), absence: "none",
            example: "\"/etc/martlet/node.key\"",
            "Its private key, in PEM."),
        Setting(
            "tls.key-file-pass", .secret(\.tls.keyPassword, lengths: 1...1023), absence: "none",
            example: "\"file:/etc/martlet/key-password\"",
            "The password of that key, if it is encrypted."),
        Setting(
            "tls.ca-cert-file", .optionalPath(\.tls.authorityPath), absence: "none",
            example: "\"/etc/martlet/ca.crt\"",
            "Who may sign the certificates of clients, in PEM."),
        Setting(
            "tls.ca-cert-dir", .optionalPath(\.tls.authorityFolder), absence: "none",
            example: "\"/etc/martlet/ca\"",
            "The same as a folder, prepared by `openssl rehash`."),
        Setting(
            "tls.auth-clients", .choice(\.tls.clientCheckName, TLSSettings.clientCheckNames),
            """
            Whether clients with TLS must show a certificate. "auto": yes if one of the two settings above is given. \
            "optional": one that they show must be valid.
            """),
        Setting(
            "tls.protocols", .optionalText(\.tls.protocols), absence: "TLSv1.2 TLSv1.3",
            example: "\"TLSv1.3\"",
            "The versions that clients may use."),
        Setting(
            "tls.ciphers", .optionalText(\.tls.ciphers), absence: "the system's",
            example: "\"DEFAULT:!MEDIUM\"",
            "Ciphers up to TLS 1.2, as `openssl ciphers` takes them."),
        Setting(
            "tls.ciphersuites", .optionalText(\.tls.cipherSuites), absence: "the system's",
            example: "\"TLS_AES_256_GCM_SHA384\"", "Ciphers of TLS 1.3, with colons between them."),
        Setting(
            "tls.prefer-server-ciphers", .flag(\.tls.prefersServerCiphers),
            "Whether the order of these decides, and not the client's."),
    ]

    private static let limits: [Setting] = [
        Setting(
            "limits.max-clients", .integer(\.limits.clientCount, 1...Int(UInt32.max)),
            """
            Clients of this node at a time, on both listeners together; one more is refused (Redis: maxclients). \
            Fewer where the process may not have as many file descriptors: the log says so.
            """),
        Setting(
            "limits.max-memory", .optionalByteCount(\.maxMemoryByteCount, 0...maximumLimit),
            """
            Memory that this node's data may take (Redis: maxmemory); 0: no limit. "auto": three quarters of \
            the memory of the machine or of the process's cgroup, and less where the rest wouldn't hold the entry \
            caches and 64 MB. At the limit keys are evicted, or writes that may need more are refused, by every \
            shard that this node has a copy of. The process needs more than its data: see docs/configuration.md.
            """),
        Setting(
            "limits.eviction-policy", .choice(\.limits.evictionPolicy, EvictionPolicy.names),
            """
            Which keys go when memory is short (Redis: maxmemory-policy); see docs/eviction.md. Give all nodes the \
            same.
            """),
        Setting(
            "limits.databases", .databaseRules(\.limits.databaseRules),
            "Other policies, and quotas, for single databases. Give all nodes the same."),
        Setting(
            "limits.max-arguments", .integer(\.limits.requests.argumentCount, 16...Int(Int32.max)),
            "Arguments of one command, its name included; Redis 7.0 allows as many."),
        Setting(
            "limits.max-bulk-length",
            .byteCount(\.limits.requests.bulkByteCount, 1024...maximumRequest),
            "One argument of a command (Redis: proto-max-bulk-len)."),
        Setting(
            "limits.query-buffer",
            .byteCount(\.limits.queryBufferByteCount, 65536...maximumRequest),
            """
            Bytes that one client may have sent and that are not executed yet (Redis: client-query-buffer-limit); \
            beyond it the connection is closed.
            """),
        Setting(
            "limits.max-write-size", .byteCount(\.limits.writeByteCount, 1024...(64 << 20)),
            """
            One write command, and on the plain listener any command with keys, reads too; a larger one is refused \
            before it is logged or forwarded.
            """),
        Setting(
            "limits.client-output-pause",
            .byteCount(\.limits.outputPauseByteCount, 16384...maximumLimit),
            "Bytes of unread replies of one client at which its next requests wait until it reads."),
        Setting(
            "limits.client-output-close",
            .byteCount(\.limits.outputCloseByteCount, 16384...maximumLimit),
            """
            Bytes of unread replies at which a client is closed, if it has taken none for \
            limits.client-output-close-after.
            """),
        Setting(
            "limits.client-output-close-after",
            .milliseconds(\.limits.outputCloseMilliseconds, 1000...86_400_000),
            "How long a client with so many unread replies may take none of them."),
        Setting(
            "limits.entry-cache",
            .byteCount(\.limits.entryCacheByteCount, (1 << 20)...maximumLimit),
            "Recent log entries kept in memory for followers, for all shards of a loop together."),
    ]

    private static let raft: [Setting] = [
        Setting(
            "raft.heartbeat", .milliseconds(\.heartbeatMilliseconds, 10...10_000),
            "How often a leader sends heartbeats."),
        Setting(
            "raft.election-timeout", .milliseconds(\.electionMilliseconds, 50...60_000),
            """
            How long a leader must be silent before a follower stands for election (randomised up to \
            twice this). At least three heartbeats.
            """),
        Setting(
            "raft.reads", .choice(\.readsName, ["lease", "quorum"]),
            """
            How a leader makes sure that no other one has taken over before it answers a read. "lease": by its clock. \
            "quorum": it asks the other copies, which takes a round trip. For virtual machines that are paused while they run: \
            their clock stops with them, and a leader that wakes up can answer with old values for a moment.
            """),
        Setting(
            "raft.state-check", .milliseconds(\.stateCheckMilliseconds, 0...86_400_000),
            """
            How often the copies of a shard compare checksums. A copy that differs from the majority is \
            deleted and copied again. 0s: never.
            """),
    ]

    private static let journal: [Setting] = [
        Setting(
            "journal.segment-size", .byteCount(\.segmentByteCount, (1 << 20)...(1 << 30)),
            "Size of one file of the log. Files are made ahead, and used again."),
        Setting(
            "journal.snapshot-after",
            .byteCount(\.limits.snapshotLogByteCount, (1 << 20)...maximumLimit),
            "Size of a shard's log at which a snapshot of the shard is taken."),
        Setting(
            "journal.snapshot-bandwidth",
            .byteCount(\.limits.snapshotTransferByteCount, (1 << 20)...maximumLimit),
            """
            Bytes of snapshots that this node sends a second, to all followers together. They get one when they are \
            too far behind for the log.
            """),
    ]

    private static let log: [Setting] = [
        Setting(
            "log.level",
            .choice(\.logLevelName, NodeSettings.LogThreshold.allCases.map(\.rawValue)),
            "The least urgent lines that are written."),
        Setting(
            "log.format", .choice(\.logFormatName, NodeSettings.LogFormat.allCases.map(\.rawValue)),
            "\"text\": a line for people; \"json\": one JSON object a line."),
        Setting(
            "log.file", .optionalPath(\.logFile),
            absence: "standard error", example: "\"/var/log/martlet.log\"",
            "A file to append to. It is opened again on SIGHUP, for log rotation."),
    ]
}
