import Commands

/// How Martlet treats a directive of Redis or Valkey.
enum RedisDirectiveKind {
    /// ``RedisTranslation`` or ``RedisConfigReader`` has a rule for it.
    case special
    case parameter(Parameter)
    /// It concerns a mechanism that Martlet doesn't have.
    case unnecessary
    /// It has no effect, which its user should know unless its value is `harmless`.
    case warned(String, harmless: [String])
    case refused(alternative: String, harmless: [String])

    /// Returns `nil` for an unknown name.
    init?(_ name: String) {
        if Self.specialNames.contains(name) {
            self = .special
        } else if let kind = Self.exception(name) {
            self = kind
        } else if let parameter = ParameterTable.find(name) {
            self = .parameter(parameter)
        } else if Self.unnecessaryNames.contains(name)
            || Self.unnecessaryPrefixes.contains(where: { name.hasPrefix($0) })
        {
            self = .unnecessary
        } else {
            return nil
        }
    }

    /// The candidates for correcting a misspelled name.
    static var names: [String] { specialNames + ParameterTable.all.map(\.name) + unnecessaryNames }

    private static func exception(_ name: String) -> Self? {
        switch name {
        case "replicaof", "slaveof":
            .refused(
                alternative:
                    "cluster.seeds for replication, or martlet import to copy a Redis server",
                harmless: ["no one", ""])
        case "cluster-enabled":
            .refused(
                alternative: "listen.cluster for cluster clients, and cluster.seeds for more nodes",
                harmless: ["no"])
        case "sentinel":
            .refused(alternative: "listen.sentinel on the nodes (docs/sentinel.md)", harmless: [])
        case "databases":
            .refused(alternative: "at most 16 databases", harmless: (1...16).map { "\($0)" })
        case "hold-level": .refused(alternative: "CONFIG SET hold-level", harmless: [])
        case "tls-mode": .refused(alternative: "tls.mode or tls-port", harmless: [])
        case "tls-auth-clients-user":
            .refused(alternative: "users with passwords", harmless: ["off"])
        case "unixsocketgroup":
            .refused(alternative: "a directory with that group and the setgid bit", harmless: [""])
        case "rdma-port": .refused(alternative: "port for TCP", harmless: ["0"])
        case "import-mode": .warned("keys expire during an import too", harmless: ["no"])
        case "availability-zone": .warned("node.zone sets the zone", harmless: [""])
        case "log-format", "log-timestamp-format":
            .warned("log.format sets the format of the log", harmless: ["legacy"])
        case "slowlog-entry-max-argc":
            .warned("an entry has 32 arguments at most", harmless: ["32"])
        case "slowlog-entry-max-string-len":
            .warned("an entry has 128 bytes of each argument", harmless: ["128"])
        case "syslog-enabled":
            .warned("the log goes to standard error or to logfile", harmless: ["no"])
        case "io-threads": .warned("node.loops sets the number of event loops", harmless: ["1"])
        case "enable-debug-command":
            .warned("security.debug-commands enables fault injection", harmless: ["no"])
        case "cluster-announce-ip", "cluster-announce-hostname":
            .warned("advertise.host sets the announced address", harmless: [""])
        default: nil
        }
    }

    private static let specialNames = words(
        """
        aclfile appenddirname appendfilename appendfsync appendonly bind dbfilename dir include logfile loglevel port
        aof-load-truncated daemonize loadmodule pidfile rename-command
        protected-mode requirepass save tls-port unixsocket unixsocketperm user
        """)

    private static let unnecessaryPrefixes = words(
        """
        active-defrag- aof- array- cluster-announce- cluster-slot- commandlog- rdb- rdma- repl- replica- slave-
        stream-idmp- tls-client- tls-session-
        """
    )

    private static let unnecessaryNames = words(
        """
        always-show-logo aof_rewrite_cpulist bgsave-cpulist bgsave_cpulist bind-source-addr bio-cpulist bio_cpulist
        cluster-config-file cluster-port crash-log-enabled crash-memcheck-enabled disable-thp
        dual-channel-replication-enabled extended-redis-compatibility hide-user-data-from-log ignore-warnings
        io-threads-do-reads jemalloc-bg-thread list-max-ziplist-entries list-max-ziplist-value locale-collate
        lua-replicate-commands masterauth masteruser max-new-connections-per-cycle max-new-tls-connections-per-cycle
        oom-score-adj oom-score-adj-values primaryauth primaryuser proc-title-template propagation-error-behavior
        rdbchecksum server-cpulist server_cpulist set-proc-title shutdown-on-sigint shutdown-on-sigterm socket-mark-id
        supervised syslog-facility syslog-ident tcp-backlog tls-cluster tls-dh-params-file tls-replication
        cluster-blacklist-ttl cluster-compatibility-sample-ratio cluster-config-save-behavior cluster-databases
        cluster-manual-failover-timeout hash-seed key-memory-histograms lookahead mptcp prefetch-batch-max-size
        slot-migration-max-failover-repl-bytes tls-auto-reload-interval vset-force-single-threaded-execution
        """)

    private static func words(_ text: String) -> [String] {
        text.split(whereSeparator: \.isWhitespace).map(String.init)
    }
}
