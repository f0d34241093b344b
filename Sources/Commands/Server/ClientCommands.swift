import Primitives

/// `CLIENT`: the connections of a node.
enum ClientCommands {
    static let client = Command.container(
        "CLIENT", "Commands about connections.",
        since: "2.4.0", group: .connection, body: .client,
        [
            Command(
                "CLIENT ID", "Answers the connection's number.",
                since: "5.0.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale],
                differs: """
                    IDs are unique across the cluster: the bits above the low 36 identify the \
                    node. A proxy counts from a random number above 2^52.
                    """,
                does: .server(.brief), traits: [.describesConnection], body: .session(.client)),
            Command(
                "CLIENT SETNAME connection-name", "Names the connection.",
                since: "2.6.9", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], does: .server(.brief), traits: [.passesPause],
                body: .session(.client)),
            Command(
                "CLIENT GETNAME", "Answers the connection's name.",
                since: "2.6.9", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], does: .server(.brief),
                traits: [.describesConnection], body: .session(.client)),
            Command(
                "CLIENT SETINFO <attr: LIB-NAME libname | LIB-VER libver>",
                "Tells which client library the connection comes from.",
                since: "7.2.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale],
                tips: "request_policy:all_nodes response_policy:all_succeeded",
                does: .server(.brief), traits: [.passesPause], body: .session(.client)),
            Command(
                "CLIENT INFO", "Describes the connection.",
                since: "6.2.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], tips: "nondeterministic_output",
                differs: """
                    `fd` is an internal connection number; `qbuf-free`, `argv-mem`, `multi-mem`, \
                    `rbs`, `rbp`, `obl` and `oll` are 0. Includes `lib-name` and `lib-ver`, as in \
                    Redis 7.2.
                    """,
                does: .server(.brief), traits: [.describesConnection], body: .session(.client)),
            Command(
                "CLIENT LIST [TYPE <NORMAL | MASTER | REPLICA | PUBSUB>]@5.0.0"
                    + " [id: ID <client-id:integer [client-id ...]>]@6.2.0",
                "Describes connections.",
                since: "2.4.0", group: .connection, complexity: "O(N) for N connections.",
                flags: [.admin, .noScript, .loading, .stale], tips: "nondeterministic_output",
                differs: """
                    On the standalone port it lists that port's clients of all nodes and proxies \
                    that answer within a second, and `ID` finds clients of either port. On the \
                    cluster port it lists all clients of this node. The fields are those of \
                    `CLIENT INFO`.
                    """,
                does: .server(.long), body: .session(.client)),
            Command(
                "CLIENT KILL <filter: ip:port:string | <new-format: [ID client-id:integer]@2.8.12"
                    + " | [normal_master_slave_pubsub: TYPE <NORMAL | MASTER | SLAVE | REPLICA"
                    + " | PUBSUB>]@2.8.12 | [USER username] | [ADDR ip:port:string]"
                    + " | [LADDR ip:port:string]@6.2.0 | [SKIPME yes/no]"
                    + " | [MAXAGE maxage:integer]@7.4.0> ...>",
                "Closes connections.",
                since: "2.4.0", group: .connection, complexity: "O(N) for N connections.",
                flags: [.admin, .noScript, .loading, .stale],
                differs: """
                    On the standalone port it closes matching clients of all nodes and proxies, and \
                    returns an error if some may remain on an unreachable one. With `TYPE` alone, \
                    and on the cluster port, it closes only this node's clients.
                    """,
                does: .server(.long), body: .session(.client)),
            Command(
                "CLIENT UNBLOCK client-id:integer [TIMEOUT | ERROR]",
                "Ends the wait of another connection.",
                since: "5.0.0", group: .connection, complexity: "O(N) for N connections.",
                flags: [.admin, .noScript, .loading, .stale],
                differs: "Reaches clients of other nodes and proxies only on the standalone port.",
                does: .server(.long), body: .session(.client)),
            Command(
                "CLIENT PAUSE timeout:integer [mode: WRITE | ALL]@6.2.0",
                "Suspends the commands of clients for some time.",
                since: "2.9.50", group: .connection, complexity: "O(1)",
                flags: [.admin, .noScript, .loading, .stale],
                differs: """
                    On the standalone port it pauses all nodes and proxies. It returns once the writes \
                    in flight are applied, and the timeout starts then. `AUTH`, `HELLO` and \
                    `CLIENT UNPAUSE` are exempt. On the cluster port it pauses only this node's \
                    clients; forwarded requests, expiry and eviction continue.
                    """,
                does: .server(.brief), traits: [.clusterWide, .runsLast], body: .session(.client)),
            Command(
                "CLIENT UNPAUSE", "Ends a `CLIENT PAUSE`.",
                since: "6.2.0", group: .connection, complexity: "O(1)",
                flags: [.admin, .noScript, .loading, .stale],
                differs: """
                    On the standalone port it ends all pauses in the cluster. On the cluster port it \
                    ends only a pause that was sent to that port of this node.
                    """,
                does: .server(.brief), traits: [.passesPause, .clusterWide],
                body: .session(.client)),
            Command(
                "CLIENT REPLY <ON | OFF | SKIP>", "Says whether the connection wants replies.",
                since: "3.2.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], does: .server(.brief),
                traits: [.changesReplies], body: .session(.client)),
            Command(
                "CLIENT NO-EVICT <enabled: ON | OFF>",
                "Keeps the connection from being closed when memory is short.",
                since: "7.0.0", group: .connection, complexity: "O(1)",
                flags: [.admin, .noScript, .loading, .stale],
                does: .server(.brief), body: .session(.client)),
            Command(
                "CLIENT NO-TOUCH <enabled: ON | OFF>",
                "Keeps the connection's commands, except TOUCH, from counting as a use of their keys.",
                since: "7.2.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale],
                differs: "The connection's writes still update access statistics on followers.",
                does: .server(.brief), body: .session(.client)),
            Command(
                "CLIENT MAX-STALENESS milliseconds:integer",
                "Lets a nearby replica answer the connection's reads from a state that is at most this old.",
                since: "0.4.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], featureVersion: FeatureVersion.proximity,
                does: .server(.brief), body: .session(.client)),
            Command(
                "CLIENT GETREDIR", "Answers which client gets the connection's invalidations.",
                since: "6.0.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], does: .server(.brief),
                traits: [.describesConnection], body: .session(.client)),
            Command(
                "CLIENT TRACKINGINFO", "Describes how the connection is tracked.",
                since: "6.2.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], does: .server(.brief),
                traits: [.describesConnection], body: .session(.client)),
            Command(
                "CLIENT TRACKING <status: ON | OFF> [REDIRECT client-id:integer]"
                    + " [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]",
                "Has the connection told when keys change that it may have cached.",
                since: "6.0.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale],
                differs: """
                    On the cluster port, the `REDIRECT` target must be a client of the same node. For a script, the \
                    keys in `KEYS` are tracked. At most 1000 prefixes are allowed.
                    """,
                does: .server(.brief), traits: [.changesReplies], body: .session(.client)),
            Command(
                "CLIENT CACHING <mode: YES | NO>",
                "Says whether the keys of the next command are tracked.",
                since: "6.0.0", group: .connection, complexity: "O(1)",
                flags: [.noScript, .loading, .stale], does: .server(.brief),
                traits: [.changesReplies], body: .session(.client)),
            .help(of: "CLIENT", .connection),
        ])
}
