import Primitives

/// The rows of the commands on connections and the node.
package enum SessionCommands {
    package static let rows: [Command] = [
        Command(
            "HELLO [arguments: protover:integer [username_password: AUTH username password]"
                + " [SETNAME clientname]]",
            "Agrees on the protocol's version, and may authenticate and name the connection.",
            since: "6.0.0", group: .connection, complexity: "O(1)",
            flags: [.noScript, .loading, .stale, .fast, .noAuth, .allowBusy],
            differs: "`role` is as in `ROLE`, and `id` equals `CLIENT ID`.", does: .server(.brief),
            traits: [.passesPause], body: .session(.hello)),
        Command(
            "AUTH [username]@6.0.0 password", "Authenticates the connection.",
            since: "1.0.0", group: .connection, complexity: "O(N) for N passwords of the user.",
            flags: [.noScript, .loading, .stale, .fast, .noAuth, .allowBusy], does: .server(.brief),
            traits: [.passesPause], body: .session(.auth)),
        Command(
            "PING [message]", "Answers `PONG`, or the given message.",
            since: "1.0.0", group: .connection, complexity: "O(1)", flags: [.fast],
            tips: "request_policy:all_shards response_policy:all_succeeded", does: .server(.brief),
            body: .session(.ping)),
        Command(
            "ECHO message", "Answers the given message.",
            since: "1.0.0", group: .connection, complexity: "O(1)",
            flags: [.loading, .stale, .fast], does: .server(.brief), body: .session(.echo)),
        Command(
            "QUIT", "Closes the connection.",
            since: "1.0.0", group: .connection, complexity: "O(1)",
            flags: [.noScript, .loading, .stale, .fast, .noAuth, .allowBusy], arity: -1,
            does: .server(.brief), body: .session(.quit)),
        Command(
            "RESET", "Makes the connection what it was when it opened.",
            since: "6.2.0", group: .connection, complexity: "O(1)",
            flags: [.noScript, .loading, .stale, .fast, .noAuth, .allowBusy], does: .server(.brief),
            body: .session(.reset)),
        Command(
            "SELECT index", "Chooses the connection's database.",
            since: "1.0.0", group: .connection, complexity: "O(1)",
            flags: [.loading, .stale, .fast],
            differs: """
                The standalone port always has 16 databases; the cluster port has only database 0, \
                as in Redis Cluster.
                """,
            does: .server(.brief), traits: [.passesPause, .runsLast], body: .session(.select)),
        ClientCommands.client,
        Command(
            "COMMAND", "Describes all commands.",
            since: "2.8.13", group: .server, complexity: "O(N) for N commands.",
            flags: [.loading, .stale], tips: "nondeterministic_output_order",
            categories: [.connection], arity: -1, does: .server(.long), body: .session(.command),
            subcommands: [
                Command(
                    "COMMAND COUNT", "Answers how many commands there are.",
                    since: "2.8.13", group: .server, complexity: "O(1)", flags: [.loading, .stale],
                    categories: [.connection], does: .server(.brief), body: .session(.command)),
                Command(
                    "COMMAND DOCS [command-name [command-name ...]]",
                    "Answers the documentation of commands.",
                    since: "7.0.0", group: .server, complexity: "O(N) for N commands.",
                    flags: [.loading, .stale], tips: "nondeterministic_output_order",
                    categories: [.connection],
                    differs: """
                        Summaries and complexities describe Martlet's implementation, and \
                        `history` is omitted.
                        """,
                    does: .server(.long), traits: [.passesPause], body: .session(.command)),
                Command(
                    "COMMAND INFO [command-name [command-name ...]]",
                    "Describes some or all commands.",
                    since: "2.8.13", group: .server, complexity: "O(N) for N commands.",
                    flags: [.loading, .stale], tips: "nondeterministic_output_order",
                    categories: [.connection], does: .server(.long), body: .session(.command)),
                Command(
                    "COMMAND LIST [filterby: FILTERBY <MODULE module-name | ACLCAT category"
                        + " | PATTERN pattern>]",
                    "Answers the names of commands.",
                    since: "7.0.0", group: .server, complexity: "O(N) for N commands.",
                    flags: [.loading, .stale], tips: "nondeterministic_output_order",
                    categories: [.connection], does: .server(.long), body: .session(.command)),
                Command(
                    "COMMAND GETKEYS", "Answers which arguments of a command are keys.",
                    since: "2.8.13", group: .server, complexity: "O(N) for N arguments.",
                    flags: [.loading, .stale], categories: [.connection], arity: -4,
                    does: .server(.long), body: .session(.command)),
                Command(
                    "COMMAND GETKEYSANDFLAGS",
                    "Returns the keys of a command, and how it accesses each.",
                    since: "7.0.0", group: .server, complexity: "O(N) for N arguments.",
                    flags: [.loading, .stale], categories: [.connection], arity: -4,
                    featureVersion: FeatureVersion.valkeyCommands, does: .server(.long),
                    body: .session(.command)),
                Command(
                    "COMMAND HELP", "Lists the subcommands.",
                    since: "5.0.0", group: .server, complexity: "O(1)", flags: [.loading, .stale],
                    categories: [.connection], featureVersion: FeatureVersion.valkeyCommands,
                    does: .server(.brief), body: .session(.help)),
            ]),
        Command(
            "INFO [section [section ...]]", "Reports about this node.",
            since: "1.0.0", group: .server, complexity: "O(1)", flags: [.loading, .stale],
            tips: "nondeterministic_output request_policy:all_shards response_policy:special",
            categories: [.dangerous],
            differs: """
                Some Redis fields are omitted and others are added: docs/reference/info.md.
                """,
            does: .server(.brief), body: .session(.info)),
        Command(
            "TIME", "Answers the node's time: seconds, and microseconds of the second.",
            since: "2.6.0", group: .server, complexity: "O(1)", flags: [.loading, .stale, .fast],
            tips: "nondeterministic_output",
            differs: """
                Returns the node's wall clock with millisecond resolution. Key expiration uses \
                each shard's clock instead.
                """,
            does: .server(.brief), body: .session(.time)),
        Command(
            "DBSIZE", "Counts the keys of this node's shards.",
            since: "1.0.0", group: .server, complexity: "O(N) for N shards.",
            flags: [.readonly, .fast], tips: "request_policy:all_shards response_policy:agg_sum",
            categories: [.keyspace], does: .read(.brief, .anyKeys, .leader),
            body: .session(.dbsize), wholeBody: .read(DatabaseCommands.dbsize)),
        Command(
            "KEYS pattern", "Lists the keys whose names match a pattern.",
            since: "1.0.0", group: .generic, complexity: "O(N) for N keys.", flags: [.readonly],
            tips: "request_policy:all_shards nondeterministic_output_order",
            categories: [.keyspace, .dangerous], does: .read(.long, .anyKeys, .perReplica(.keys)),
            body: .session(.keys), wholeBody: .read(DatabaseCommands.keys)),
        Command(
            "RANDOMKEY", "Answers the name of a key drawn at random.",
            since: "1.0.0", group: .generic, complexity: "O(1)", flags: [.readonly],
            tips: "request_policy:all_shards response_policy:special nondeterministic_output",
            does: .read(.brief, .anyKeys, .perReplica(.randomKey)), traits: [.drawsAtRandom],
            body: .session(.randomkey),
            wholeBody: .read(DatabaseCommands.randomkey)),
        Command(
            "FLUSHDB [async: ASYNC@4.0.0 | SYNC@6.2.0]", "Deletes every key of the database.",
            since: "1.0.0", group: .server, complexity: "O(N) for N keys.", flags: [.write],
            tips: "request_policy:all_shards response_policy:all_succeeded",
            categories: [.keyspace, .dangerous],
            differs: """
                `ASYNC` and `SYNC` are equivalent: memory is freed incrementally in the \
                background.
                """,
            does: .write(.long, .anyKeys, .none), body: .session(.flushdb),
            wholeBody: .write(DatabaseCommands.flushdb)),
        Command(
            "FLUSHALL [async: ASYNC@4.0.0 | SYNC@6.2.0]",
            "Deletes every key of this node's shards.",
            since: "1.0.0", group: .server, complexity: "O(N) for N keys.", flags: [.write],
            tips: "request_policy:all_shards response_policy:all_succeeded",
            categories: [.keyspace, .dangerous],
            differs: """
                On the cluster port it flushes the shards that this node leads. On the standalone \
                port it flushes the 16 databases sequentially. Neither affects the other port's \
                keys, unless `plain.database0` is `sharded`. A partial flush returns `-UNCERTAIN`. \
                `ASYNC` and `SYNC` are equivalent.
                """,
            does: .write(.long, .anyKeys, .none), traits: [.runsLast], body: .session(.flushall)),
        Command(
            "WAIT numreplicas:integer timeout:integer",
            "Waits until the connection's writes are on so many replicas.",
            since: "3.0.0", group: .generic, complexity: "O(1)", flags: [.noScript],
            tips: "request_policy:all_shards response_policy:agg_min", categories: [.connection],
            differs: """
                Counts the followers that have fsynced the connection's writes (at least written them, \
                where they are periodic). The count is a lower bound once it reaches \
                `numreplicas`. `WAIT n 0` fails with `-UNBLOCKED` if the client's node stops leading the shard.
                """,
            does: .server(.brief), body: .session(.wait)),
        Command(
            "WAITAOF numlocal:integer numreplicas:integer timeout:integer",
            "Waits until replicas have fsynced the connection's writes.",
            since: "7.2.0", group: .generic, complexity: "O(N) for N shards.", flags: [.noScript],
            tips: "request_policy:all_shards response_policy:agg_min", categories: [.connection],
            featureVersion: FeatureVersion.peerQueries,
            differs: """
                The first replica that has fsynced counts as local, on whichever node. The counts \
                are lower bounds, and cover the acknowledged writes of all shards. A node with \
                `durability = "sync"` confirms a quorum at once, assuming that the other nodes \
                share that setting. With `"periodic"` or a periodic database, the command triggers the fsyncs; in a \
                transaction it then returns zeros.
                """,
            does: .server(.long), body: .session(.waitaof)),
        Command(
            "DEBUG", "Plants faults, where the settings allow it.",
            since: "1.0.0", group: .server, complexity: "Depends on the subcommand.",
            flags: [.admin, .noScript, .loading, .stale], arity: -2,
            differs: """
                Supports none of Redis's subcommands. `POISON key`, `SPOIL key` and `PLANT bug` inject faults \
                if `security.debug-commands` is enabled.
                """,
            does: .server(.long), body: .session(.debug)),
        ClusterCommands.cluster,
        Command(
            "READONLY", "Lets the connection read from replicas.",
            since: "3.0.0", group: .cluster, complexity: "O(1)", flags: [.loading, .stale, .fast],
            categories: [.connection],
            differs: """
                Listed followers forward reads to the leader, so none is stale. Which are listed \
                depends on the client and the number of shards.
                """,
            does: .server(.brief), body: .session(.readonly)),
        Command(
            "READWRITE", "Undoes `READONLY`.",
            since: "3.0.0", group: .cluster, complexity: "O(1)", flags: [.loading, .stale, .fast],
            categories: [.connection], does: .server(.brief), body: .session(.readwrite)),
        Command(
            "ASKING", "Lets the next command use a slot that is on its way to this node.",
            since: "3.0.0", group: .cluster, complexity: "O(1)", flags: [.fast],
            categories: [.connection], differs: "Has no effect: nodes never return `ASK`.",
            does: .server(.brief), body: .session(.asking)),
    ]
}
