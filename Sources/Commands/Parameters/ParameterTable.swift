import Keyspace
import Primitives

/// The parameters of Redis 7.0.15 that Martlet has, by name. Those of Redis's own process (syslog,
/// supervision, threads) are left out: they are unknown here.
package enum ParameterTable {
    package static let all =
        (limits + observed + encodings + memory + events + persistence + access + others)
        .sorted { $0.name < $1.name }

    /// The parameter that `name` names, whatever its case, or that it is an older name of.
    package static func find(_ name: String) -> Parameter? {
        let name = name.lowercased()
        return all.first { $0.name == name || $0.alias == name }
    }

    /// The names that `pattern` matches, older ones included, sorted.
    package static func names(matching pattern: String) -> [String] {
        // A pattern that is too long for one matches longer names only.
        guard let pattern = GlobPattern(Array(pattern.lowercased().utf8).span) else { return [] }
        var names: [String] = []
        for name in allNames where pattern.matches(Array(name.utf8).span) { names.append(name) }
        return names
    }

    /// The name for `CONFIG SET` of a value in a backup; `nil` if the backup's cluster has ignored it, and this release would not.
    package static func nameToRestore(_ stored: String) -> String? {
        if let parameter = all.first(where: { $0.storedName == stored }) { return parameter.name }
        return all.contains { $0.name == stored } ? nil : stored
    }

    private static let allNames = all.flatMap { [$0.name] + ($0.alias.map { [$0] } ?? []) }.sorted()

    private static let count = Int64(0)...Int64(Int32.max)
    private static let size = Int64(0)...Int64.max
    private static let bytes = UInt64(0)...UInt64(Int64.max)

    private static let limits = [
        Parameter(
            "proto-max-bulk-len", .memory(1 << 20...UInt64(Int64.max)),
            overriding: { "\($0.limits.requests.bulkByteCount)" },
            note:
                "Maximum size of one argument. Overrides `limits.max-bulk-length`; `limits.max-write-size` also "
                + "applies."),
        Parameter(
            "client-query-buffer-limit", .memory(1 << 20...UInt64(Int64.max)),
            overriding: { "\($0.limits.queryBufferByteCount)" },
            note: "Maximum unprocessed input per client. Overrides `limits.query-buffer`."),
        Parameter(
            "timeout", .integer(count), "0", .works,
            note: "Idle client timeout in seconds; 0 disables it."),
        Parameter(
            "tcp-keepalive", .integer(count), "300", .works,
            note:
                "Seconds for which a client may leave TCP keepalive probes unanswered; 0: no probes. Probing starts after "
                + "as many idle seconds, at most 60. Applies to new connections."),
        Parameter(
            "maxclients", .integer(1...Int64(UInt32.max)),
            overriding: { "\($0.limits.clientCount)" },
            note:
                "Maximum clients per node. Overrides `limits.max-clients`. The reported value is capped by the "
                + "file descriptor limit."),
        Parameter(
            "client-output-buffer-limit", .outputLimits,
            "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60", .works,
            note:
                "Class `pubsub` limits unread messages, invalidations and `MONITOR` output. "
                + "Class `normal` limits replies above 16 KiB, except those to administrative commands such as backups."
        ),
        Parameter(
            "tracking-table-max-keys", .integer(size), "1000000", .works,
            note:
                "Maximum tracked keys per node; excess keys are invalidated. 0: no limit."
        ),
    ]

    private static let observed = [
        Parameter(
            "slowlog-log-slower-than", .integer(-1...Int64.max), "10000", .works,
            note:
                "`SLOWLOG` threshold in microseconds; -1 disables it. At 1000 or more, up to 16 small commands "
                + "of a pipeline or batch are timed by their mean."),
        Parameter(
            "slowlog-max-len", .integer(size), "128", .works,
            note: "`SLOWLOG` entries per node (at most 100000)."),
        Parameter(
            "latency-monitor-threshold", .integer(size), "0", .works,
            note: "`LATENCY` threshold in milliseconds; 0 disables it."),
        Parameter(
            "latency-tracking", .yesNo, "yes", .works,
            note:
                "Enables per-command histograms in `LATENCY HISTOGRAM`, `INFO latencystats` and `/metrics`. Does "
                + "not affect `INFO commandstats`."),
        Parameter(
            "latency-tracking-info-percentiles", .percentiles, "50 99 99.9", .works,
            note: "The percentiles in `INFO latencystats`."),
        Parameter(
            "loglevel", .choice(["debug", "verbose", "notice", "warning"]), "notice",
            .ignored(.tuning),
            note: "`log.level` decides."),
    ]

    private static let encodings = [
        Parameter(
            "hash-max-listpack-entries", alias: "hash-max-ziplist-entries", .integer(size), "512",
            .works,
            note:
                "Maximum fields of a compact hash (capped at 1024 and 128 KiB). A hash with field TTLs is never "
                + "compact."),
        Parameter(
            "hash-max-listpack-value", alias: "hash-max-ziplist-value", .memory(bytes), "1024",
            .works,
            note:
                "Maximum bytes per field or value of a compact hash (capped at 4096). Redis has 64."
        ),
        Parameter(
            "set-max-intset-entries", .integer(size), "512", .works,
            note: "Maximum members of a compact integer set (capped at 1024)."),
        Parameter(
            "set-max-listpack-entries", .integer(size), "128", .works,
            note:
                "Maximum members of other compact sets (capped at 1024 and 32 KiB). From Redis 7.2."
        ),
        Parameter(
            "set-max-listpack-value", .memory(bytes), "64", .works,
            note: "Maximum bytes per member of a compact set (capped at 4096). From Redis 7.2."),
        Parameter(
            "zset-max-listpack-entries", alias: "zset-max-ziplist-entries", .integer(size), "128",
            .works,
            note: "Maximum members of a compact sorted set (capped at 1024 and 32 KiB)."),
        Parameter(
            "zset-max-listpack-value", alias: "zset-max-ziplist-value", .memory(bytes), "64",
            .works, note: "Maximum bytes per member of a compact sorted set (capped at 4096)."),
        Parameter(
            "list-max-listpack-size", alias: "list-max-ziplist-size",
            .integer(Int64(Int32.min)...Int64(Int32.max)), "-2", .works,
            note:
                "Maximum elements of a compact list; -1 means 4 KiB, -2 8 KiB and so on (capped at 32 KiB)."
        ),
        Parameter("list-compress-depth", .integer(count), "0", .ignored(.tuning)),
        Parameter(
            "stream-node-max-bytes", .memory(bytes), "4096", .works,
            note: "Caps `stream-node-max-entries`, at 10 bytes per entry; 0 means no cap."),
        Parameter(
            "stream-node-max-entries", .integer(size), "100", .works,
            note: "Trimming with `~` removes entries in multiples of this number; 0 means no limit."
        ),
        Parameter("hll-sparse-max-bytes", .memory(bytes), "3000", .ignored(.tuning)),
        Parameter(
            "sanitize-dump-payload", .choice(["no", "yes", "clients"]), "no", .ignored(.alwaysOn),
            note: "`RESTORE` always validates its payload."),
    ]

    private static let memory = [
        Parameter(
            "maxmemory", .memory(0...UInt64.max), overriding: { "\($0.limits.memoryByteCount)" },
            note:
                "Data memory limit per node; 0: no limit. At the limit, keys are evicted or writes that need "
                + "memory are refused. Overrides `limits.max-memory`."),
        Parameter(
            "maxmemory-policy",
            .choice(EvictionPolicy.names), overriding: { $0.limits.evictionPolicy },
            note: "Eviction policy. Overrides `limits.eviction-policy`."),
        Parameter(
            "maxmemory-databases", .databaseRules, overriding: { $0.limits.databaseRules },
            note:
                "Per-database eviction policies and quotas. Overrides `limits.databases`. Martlet only."
        ),
        Parameter("maxmemory-samples", .integer(1...Int64(Int32.max)), "5", .ignored(.tuning)),
        Parameter("maxmemory-eviction-tenacity", .integer(0...100), "10", .ignored(.tuning)),
        Parameter(
            "maxmemory-clients", .memoryOrPercent, "auto", .works,
            note:
                "Budget for the buffers of all clients of a node or proxy; 0: none. `auto` is 1/16 of `maxmemory`, at "
                + "least 32 MiB per event loop, beside the largest request and reply. Subscriptions have "
                + "a second budget."),
        Parameter("lfu-log-factor", .integer(count), "10", .ignored(.tuning)),
        Parameter("lfu-decay-time", .integer(count), "1", .ignored(.tuning)),
        Parameter("lazyfree-lazy-eviction", .yesNo, "no", .ignored(.tuning)),
        Parameter("lazyfree-lazy-expire", .yesNo, "no", .ignored(.tuning)),
        Parameter("lazyfree-lazy-server-del", .yesNo, "no", .ignored(.tuning)),
        Parameter("lazyfree-lazy-user-del", .yesNo, "no", .ignored(.tuning)),
        Parameter("lazyfree-lazy-user-flush", .yesNo, "no", .ignored(.tuning)),
        Parameter("activedefrag", .yesNo, "no", .ignored(.tuning)),
        Parameter("activerehashing", .yesNo, "yes", .ignored(.tuning)),
        Parameter("active-expire-effort", .integer(1...10), "1", .ignored(.tuning)),
    ]

    private static let events = [
        Parameter(
            "notify-keyspace-events", .eventClasses, "", .works,
            note: "Enabled classes of keyspace notifications."),
        Parameter(
            "lua-time-limit", alias: "busy-reply-threshold", .integer(size), "5000", .works,
            note:
                "Milliseconds that a script may run before other requests for its shard get `-BUSY` instead of waiting; 0: never."
        ),
    ]

    private static let access =
        [
            Parameter(
                "acllog-max-len", .integer(size), "128", .works,
                note: "`ACL LOG` entries per node (at most 10000)."),
            Parameter(
                "acl-pubsub-default", .choice(["allchannels", "resetchannels"]), "resetchannels",
                .works,
                note: "Default channel permissions of a new user or selector."),
            Parameter(
                "requirepass", .text, "", .works,
                note:
                    "Replaces all passwords of the `default` user; empty accepts any. Reads as `(redacted)`; setting that value has no effect."
            ),
            Parameter(
                "aclfile", .text, "", Parameter.immutable,
                note: "Users are stored in the cluster metadata."),
            Parameter(
                "tls-mode", .choice(TLSSettings.Mode.allCases.map(\.rawValue)),
                TLSSettings().modeName, .settled,
                note: "Shows `tls.mode`, which SIGHUP reloads. Martlet only."),
            Parameter(
                "tls-port", .text, "0",
                .fixed(refusal: "TLS is on the ports that there are: set tls.mode"),
                note: "TLS uses the regular ports."),
            Parameter("tls-auth-clients", .choice(["no", "yes", "optional"]), "no", .ofNode),
            Parameter("tls-prefer-server-ciphers", .yesNo, "no", .ofNode),
            Parameter("tls-key-file-pass", .text, "", .ofNode, note: "Never displayed."),
        ]
        + [
            "cert-file", "key-file", "ca-cert-file", "ca-cert-dir", "protocols", "ciphers",
            "ciphersuites",
        ]
        .map { Parameter("tls-" + $0, .text, "", .ofNode) }

    private static let persistence = [
        Parameter(
            "save", .saveTimes, "", .ignored(.alwaysOn),
            note:
                "Every write goes to the write-ahead log (WAL). For files to copy, use `martlet backup`."
        ),
        Parameter(
            "appendonly", .yesNo, "yes", .settled,
            note: "Every write goes to the write-ahead log (WAL)."),
        Parameter(
            "appendfsync", .choice(["everysec", "always", "no"]), "always", .settled,
            note: "`always` for `durability = \"sync\"`, `everysec` for `\"periodic\"`."),
        Parameter(
            DurabilityRules.parameterName, .durabilityRules, "", .works,
            note:
                "Databases whose writes are acknowledged before their fsync, such as `1:periodic 2:periodic`. Martlet only."
        ),
        Parameter("no-appendfsync-on-rewrite", .yesNo, "no", .ignored(.tuning)),
        Parameter("auto-aof-rewrite-percentage", .integer(count), "100", .ignored(.tuning)),
        Parameter("auto-aof-rewrite-min-size", .memory(bytes), "67108864", .ignored(.tuning)),
        Parameter("aof-use-rdb-preamble", .yesNo, "yes", .ignored(.tuning)),
        Parameter("rdbcompression", .yesNo, "yes", .ignored(.tuning)),
        Parameter(
            "stop-writes-on-bgsave-error", .yesNo, "yes", .ignored(.alwaysOn),
            note: "Writes are refused when no quorum can log them."),
        Parameter(
            "dir", .text, "", Parameter.protected,
            note:
                "The directory in which `SAVE` writes `dbfilename`. Both are empty if it writes no file."
        ),
        Parameter("dbfilename", .text, "", Parameter.protected),
    ]

    package static let redisVersion = Parameter(
        "redis-version", .version, "7.4.0", .works,
        note:
            "The Redis version in `INFO` and `HELLO`, for applications that check it. Commands and Lua's "
            + "`redis.REDIS_VERSION` do not change. Setting it also selects the RDB format. Martlet only."
    )

    package static let minReplicas = Parameter(
        "min-replicas-to-write", alias: "min-slaves-to-write", .integer(count), "0", .works,
        note:
            "A shard's leader refuses writes with `-NOREPLICAS` while fewer followers are reachable and healthy; 0: a quorum "
            + "suffices. A script counts as a write unless it declares `no-writes` or runs as `EVAL_RO` or `FCALL_RO`."
    )
    /// The ``Parameter/storedName`` of ``minReplicas``.
    package static let minReplicasKey = "enforced-min-replicas"

    package static let leaderZones = Parameter(
        "cluster-leader-zones", .text, "", .works,
        note:
            "Zones, separated by spaces, whose nodes lead every shard that has a healthy replica there. Martlet only."
    )

    package static let staleUsers = Parameter(
        "max-staleness-users", .stalenessRules, "", .works,
        note:
            "Users whose connections allow stale reads, as after `CLIENT MAX-STALENESS`. Martlet only."
    )

    private static let others = [
        redisVersion,
        staleUsers,
        leaderZones,
        Parameter(
            "hold-level", .yesNo, "no", .works,
            note:
                "Pins the feature version during an upgrade, so that nodes can be rolled back. Martlet only."
        ),
        Parameter(
            "cluster-balance", .yesNo, overriding: { $0.growth.isBalancing ? "yes" : "no" },
            note:
                "Enables automatic rebalancing. Overrides `cluster.balance`. Martlet only."
        ),
        Parameter(
            "cluster-leader-affinity", .yesNo, "yes", .works,
            note:
                "Moves a database's leadership to the node that most of its requests come from. Martlet only."
        ),
        Parameter(
            "cluster-move-rate", .memory(1 << 20...UInt64(1 << 30)),
            overriding: { "\($0.growth.moveByteCount)" },
            note:
                "Rebalancing bandwidth per node, in bytes per second. Overrides `cluster.move-rate`. Martlet only."
        ),
        Parameter(
            "cluster-replace-after", .integer(1...2_592_000),
            overriding: { "\($0.growth.absenceMilliseconds / 1000)" },
            note:
                "Seconds before an unreachable node's replicas are rebuilt elsewhere. Overrides "
                + "`cluster.replace-after`. Martlet only."),
        Parameter(
            "cluster-shards-per-node", .integer(0...64),
            overriding: { "\($0.growth.shardsPerNode)" },
            note:
                "Target shards per node. Overrides `cluster.shards-per-node`. Martlet only."),
        Parameter(
            "cluster-split-size", .memory(1 << 20...UInt64(1 << 40)),
            overriding: { "\($0.growth.splitByteCount)" },
            note:
                "Memory size above which a shard splits. Overrides `cluster.split-size`. Martlet only."
        ),
        Parameter(
            "cluster-split-requests", .integer(100...100_000_000),
            overriding: { "\($0.growth.splitRequestRate)" },
            note:
                "Requests per second above which a shard splits. Overrides `cluster.split-requests`. Martlet only."
        ),
        Parameter(
            "failover-errors", .choice(["reply", "close"]), "reply", .works,
            note:
                "With `close`, the standalone port disconnects instead of replying `UNCERTAIN`, `TRYAGAIN`, "
                + "`CLUSTERDOWN` or `LOADING`, for libraries that retry only on connection loss. Martlet only."
        ),
        Parameter(
            "script-work-limit", .integer(1000...4_000_000_000), "\(ScriptTerms.usualWorkLimit)",
            .works,
            note:
                "Units of work after which a script is aborted and rolled back; a million take about 5 ms. Redis has no such "
                + "parameter."),
        minReplicas,
        Parameter(
            "min-replicas-max-lag", alias: "min-slaves-max-lag", .integer(count), "10", .works,
            note:
                "Seconds of silence after which a follower no longer counts for `min-replicas-to-write`; 0 disables that rule."
        ),
        Parameter(
            "replica-read-only", alias: "slave-read-only", .yesNo, "yes", .ignored(.otherRole)),
        Parameter(
            "replica-serve-stale-data", alias: "slave-serve-stale-data", .yesNo, "yes",
            .ignored(.otherRole)),
        Parameter(
            "replica-priority", alias: "slave-priority", .integer(count), "100",
            .ignored(.otherRole)),
        Parameter(
            "replica-lazy-flush", alias: "slave-lazy-flush", .yesNo, "no", .ignored(.otherRole)),
        Parameter(
            "replica-ignore-maxmemory", alias: "slave-ignore-maxmemory", .yesNo, "yes",
            .ignored(.otherRole)),
        Parameter("repl-timeout", .integer(1...Int64(Int32.max)), "60", .ignored(.otherRole)),
        Parameter(
            "repl-backlog-size", .memory(1...UInt64(Int64.max)), "1048576", .ignored(.otherRole)),
        Parameter("repl-backlog-ttl", .integer(count), "3600", .ignored(.otherRole)),
        Parameter(
            "cluster-require-full-coverage", .yesNo, "yes", .ignored(.otherRole),
            note: "Each shard serves while it has a quorum."),
        Parameter(
            "cluster-allow-reads-when-down", .yesNo, "no", .ignored(.otherRole),
            note: "A shard without a quorum serves no reads."),
        Parameter("cluster-allow-pubsubshard-when-down", .yesNo, "yes", .ignored(.otherRole)),
        Parameter(
            "cluster-node-timeout", .integer(size), "15000", .ignored(.otherRole),
            note: "`raft.election-timeout` decides."),
        Parameter("cluster-migration-barrier", .integer(count), "1", .ignored(.otherRole)),
        Parameter("cluster-allow-replica-migration", .yesNo, "yes", .ignored(.otherRole)),
        Parameter(
            "cluster-replica-no-failover", alias: "cluster-slave-no-failover", .yesNo, "no",
            .ignored(.otherRole), note: "Failover is always automatic."),
        Parameter(
            "cluster-replica-validity-factor", alias: "cluster-slave-validity-factor",
            .integer(count), "10", .ignored(.otherRole)),
        Parameter("cluster-link-sendbuf-limit", .memory(bytes), "0", .ignored(.otherRole)),
        Parameter(
            "cluster-preferred-endpoint-type", .choice(["ip", "hostname", "unknown-endpoint"]),
            "ip", .ignored(.otherRole)),
        Parameter("shutdown-timeout", .integer(count), "10", .ignored(.tuning)),
        Parameter("hz", .integer(Int64(Int32.min)...Int64(Int32.max)), "10", .ignored(.tuning)),
        Parameter("dynamic-hz", .yesNo, "yes", .ignored(.tuning)),
        Parameter(
            "cluster-enabled", .yesNo, "yes", Parameter.immutable, note: "Depends on the port."),
        Parameter("daemonize", .yesNo, "no", Parameter.immutable),
        Parameter("databases", .integer(1...Int64(Int32.max)), "16", Parameter.immutable),
        Parameter(
            "port", .integer(0...65535), "0", .settled,
            note: "The advertised number of the port that is queried; see `[listen]`."),
        Parameter("bind", .text, "", .settled, note: "Always empty; see `[listen]`."),
        Parameter("protected-mode", .yesNo, "no", .settled, note: "`security` decides."),
        Parameter(
            "io-threads", .integer(1...128), "1", Parameter.immutable,
            note: "The number of event loops."),
        Parameter(
            "enable-debug-command", .choice(["no", "yes", "local"]), "no", Parameter.immutable,
            note: "`security.debug-commands` decides."),
        Parameter(
            "enable-module-command", .choice(["no", "yes", "local"]), "no", Parameter.immutable),
        Parameter(
            "enable-protected-configs", .choice(["no", "yes", "local"]), "no", Parameter.immutable),
        Parameter("replicaof", alias: "slaveof", .text, "", Parameter.immutable),
    ]
}
