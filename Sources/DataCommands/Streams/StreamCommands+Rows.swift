import Commands

/// The rows of the commands on streams.
extension StreamCommands {
    static let rows: [Command] =
        entryRows + queueRows + scheduleRows + consumerRows + [groupRow, informationRow]

    private static let trimmingDiffers = """
        `~` trims as if every node held the current `stream-node-max-entries`, whatever the \
        entries' sizes.
        """

    private static let entryRows: [Command] = [
        Command(
            """
            XADD key [NOMKSTREAM]@6.2.0 [condition: KEEPREF | DELREF | ACKED]@8.2.0
            [IDMPAUTO producer-id | IDMP producer-id idempotent-id]@8.6.0
            [when: DELAY milliseconds | AT unix-time-milliseconds]
            [trim: <strategy: MAXLEN | MINID@6.2.0> [operator: = | ~] threshold
            [LIMIT count]@6.2.0] <id_or_auto: * | id> field value [field value ...]
            """,
            "Adds an entry to a stream, which is made if it isn't there.",
            since: "5.0.0", group: .stream,
            complexity: "O(log N) for a stream of N entries; with `DELREF` and `ACKED` O(M) for M"
                + " entries that are removed.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            keyNotes: "UPDATE instead of INSERT because of the optional trimming feature",
            tips: "nondeterministic_output",
            differs: """
                `DELAY` and `AT` are Martlet extensions: the entry gets its ID immediately and \
                becomes visible at the given time. IDs use the shard's clock. \(trimmingDiffers)
                """,
            does: .write(.brief, .namedKeys, .addEntry), sharded: .xadd,
            body: .write(xadd, peek: peekXadd)),
        Command(
            """
            XCFGSET key [IDMP-DURATION idmp-duration:integer] [IDMP-MAXSIZE idmp-maxsize:integer]
            """,
            "Sets how long a stream knows what producers have added, and how many entries of each.",
            since: "8.6.0", group: .stream, complexity: "O(1)", flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .none), sharded: .xcfgset,
            body: .write(xcfgset, peek: peekXcfgset)),
        Command(
            "XDEL key id [id ...]", "Removes entries from a stream, and answers how many.",
            since: "5.0.0", group: .stream, complexity: "O(N log M) for N IDs and M entries.",
            flags: [.write, .fast], keys: "RW delete",
            does: .write(.brief, .namedKeys, .removeEntries("xdel")), sharded: .xdel,
            body: .write(xdel, peek: peekXdel)),
        Command(
            "XDELEX key [condition: KEEPREF | DELREF | ACKED] IDS numids:integer id [id ...]",
            "Removes entries from a stream, and what groups have of them or unless they need them.",
            since: "8.2.0", group: .stream, complexity: "O(N log M) for N IDs and M entries.",
            flags: [.write, .fast], keys: "RW delete",
            does: .write(.brief, .namedKeys, .removeEntries("xdel")), sharded: .xdelex,
            body: .write(xdelex, peek: peekXdelex)),
        Command(
            "XLEN key", "Answers how many entries a stream has.",
            since: "5.0.0", group: .stream, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO", does: .read(.brief, .namedKeys, .follower), sharded: .xlen,
            body: .read(xlen)),
        Command(
            "XRANGE key start end [COUNT count]",
            "Answers the entries of a stream whose IDs are in a range.",
            since: "5.0.0", group: .stream, complexity: "O(log N + M) for M entries of N.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            sharded: .xrange, body: .read(xrange)),
        Command(
            """
            XREAD [COUNT count] [MAXCOUNT maxcount:integer]@8.10.0 [MAXSIZE maxsize:integer]@8.10.0
            [BLOCK milliseconds] STREAMS key [key ...] id [id ...]
            """,
            "Answers the entries of streams that come after the given IDs, and may wait for them.",
            since: "5.0.0", group: .stream,
            complexity: "O(log N + M) for each stream, with M entries of N in the reply.",
            flags: [.readonly, .blocking, .movableKeys], keys: "RO access",
            differs: """
                `+` stands for the last entry, as in Redis 7.4. `MAXCOUNT` and `MAXSIZE` follow \
                Redis's documentation; they were not compared with a server.
                """,
            does: .read(.long, .namedKeys, .leader), sharded: .xread, body: .read(xread)),
        Command(
            "XREVRANGE key end start [COUNT count]",
            "Answers the entries of a stream whose IDs are in a range, the last ones first.",
            since: "5.0.0", group: .stream, complexity: "O(log N + M) for M entries of N.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            sharded: .xrevrange, body: .read(xrevrange)),
        Command(
            """
            XSETID key last-id [ENTRIESADDED entries_added:integer]@7.0.0
            [MAXDELETEDID max_deleted_entry_id]@7.0.0
            """,
            "Sets the last ID of a stream, which the next one must exceed.",
            since: "5.0.0", group: .stream, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .change("xsetid", .stream)),
            body: .write(xsetid)),
        Command(
            """
            XTRIM key <trim: <strategy: MAXLEN | MINID@6.2.0> [operator: = | ~] threshold
            [LIMIT count]@6.2.0> [condition: KEEPREF | DELREF | ACKED]@8.2.0
            """,
            "Removes the first entries of a stream, and answers how many.",
            since: "5.0.0", group: .stream,
            complexity: "O(log N) for a stream of N entries; with `DELREF` and `ACKED` O(M) for M"
                + " entries that are removed.",
            flags: [.write], keys: "RW delete", tips: "nondeterministic_output",
            differs: trimmingDiffers, does: .write(.long, .namedKeys, .removeEntries("xtrim")),
            sharded: .xtrim, body: .write(xtrim, peek: peekXtrim)),
    ]

    private static let queueRows: [Command] = [
        Command(
            "STREAM.GET key [GROUP group]",
            "Answers what is set of a stream and of a work queue, and how many entries it has where.",
            since: "0.1.0", group: .stream, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", does: .read(.brief, .namedKeys, .follower), sharded: .streamGet,
            body: .read(streamGet)),
        Command(
            "STREAM.REDRIVE key [COUNT count]",
            "Puts dead letters back into their stream, the oldest first, and answers how many.",
            since: "0.1.0", group: .stream, complexity: "O(N log M) for N of M dead letters.",
            flags: [.write, .denyOOM], keys: "RW update", tips: "nondeterministic_output",
            does: .write(.long, .anyKeys, .change("stream.redrive", .module)),
            sharded: .streamRedrive, body: .write(streamRedrive, peek: peekStreamRedrive)),
        Command(
            """
            STREAM.SET key [MAXLEN count] [MAXAGE milliseconds] [keep: KEEP <all: ALL | UNACKED>]
            [spread: PARTITIONS partitions:integer BY field]
            [capturing: <rule: CAPTURE prefix [EVENTS classes] [VALUES max-bytes:integer]> | NOCAPTURE]
            [queue: GROUP group [ACKWAIT ackwait:integer] [backoff: BACKOFF first:integer
            longest:integer] [MAXDELIVER maxdeliver:integer] [MAXPENDING maxpending:integer]
            [rate: RATE max:integer period:integer] [perkey: PERKEY field max-of-key:integer]
            [order: FAIR field | NOFAIR] [state: PAUSE | RESUME]]
            """,
            "Sets a stream's retention, partitions and captured events, and makes a group a work queue.",
            since: "0.1.0", group: .stream,
            complexity: "O(1); O(N) for a backlog of N entries when `FAIR` changes.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            does: .write(.long, .namedKeys, .change("stream.set", .module)), permissions: .capture,
            sharded: .streamSet,
            body: .write(streamSet, peek: peekStreamSet, weigh: weighStreamSet)),
    ]

    private static let scheduleRows: [Command] = [
        Command(
            """
            STREAM.EVERY key name period:integer [OFFSET offset]
            [* field value [field value ...]]
            """,
            "Adds an entry to a stream at each multiple of a period, and answers the next one's ID.",
            since: "0.1.0", group: .stream, complexity: "O(log N) for N scheduled entries.",
            flags: [.write, .denyOOM, .fast], keys: "RW update", tips: "nondeterministic_output",
            does: .write(.brief, .namedKeys, .change("stream.every", .module)),
            sharded: .streamEvery, body: .write(streamEvery, peek: peekStreamEvery)),
        Command(
            "STREAM.SCHEDULED key start end [COUNT count]",
            "Answers the entries whose time to enter a stream has yet to come.",
            since: "0.1.0", group: .stream, complexity: "O(log N + M) for M entries of N.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            sharded: .streamScheduled, body: .read(streamScheduled)),
    ]

    private static let consumerRows: [Command] = [
        Command(
            "XACK key group id [id ...] [holder: OWNER owner [DELIVERY token:integer]]",
            "Acknowledges entries that consumers of a group have got, and answers how many.",
            since: "5.0.0", group: .stream, complexity: "O(log N) for each ID, N being pending.",
            flags: [.write, .fast], keys: "RW update", differs: ownerNote,
            does: .write(.brief, .namedKeys, .none), sharded: .xack,
            body: .write(xack, peek: peekXack)),
        Command(
            """
            XACKDEL key group [condition: KEEPREF | DELREF | ACKED] IDS numids:integer id [id ...]
            [holder: OWNER owner [DELIVERY token:integer]]
            """,
            "Acknowledges entries and removes them from the stream.",
            since: "8.2.0", group: .stream, complexity: "O(log N) for each ID, N being pending.",
            flags: [.write, .fast], keys: "RW update delete", differs: ownerNote,
            does: .write(.brief, .namedKeys, .removeEntries("xdel")), sharded: .xackdel,
            body: .write(xackdel, peek: peekXackdel)),
        Command(
            "XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]",
            "Gives a consumer the next entries that others have not acknowledged for long.",
            since: "6.2.0", group: .stream, complexity: "O(N log M) for N entries passed of M.",
            flags: [.write, .fast, .handsOut], keys: "RW delete", tips: "nondeterministic_output",
            does: .write(.brief, .namedKeys, .consumers), sharded: .xautoclaim,
            body: .write(xautoclaim, peek: peekXautoclaim)),
        Command(
            """
            XCLAIM key group consumer min-idle-time id [id ...] [IDLE ms:integer]
            [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]
            [holder: OWNER owner [DELIVERY token:integer]]
            """,
            "Gives a consumer entries that others have not acknowledged.",
            since: "5.0.0", group: .stream, complexity: "O(log N) for each ID, N being pending.",
            flags: [.write, .fast, .handsOut], keys: "RW update", tips: "nondeterministic_output",
            differs: ownerNote, does: .write(.brief, .namedKeys, .consumers), sharded: .xclaim,
            body: .write(xclaim, peek: peekXclaim)),
        Command(
            """
            XNACK key group <mode: SILENT | FAIL | FATAL> IDS numids:integer id [id ...]
            [RETRYCOUNT count] [FORCE] [DELAY delay:integer] [REASON reason]
            [holder: OWNER owner [DELIVERY token:integer]]
            """,
            "Gives back entries that a consumer has got, for others to claim at once.",
            since: "8.8.0", group: .stream, complexity: "O(log N) for each ID, N being pending.",
            flags: [.write, .fast], keys: "RW update",
            differs: """
                `DELAY`, `REASON`, `OWNER` and `DELIVERY` are Martlet extensions. A work queue \
                redelivers the entries automatically after a delay, and ignores `FORCE`.
                """,
            does: .write(.brief, .namedKeys, .none), sharded: .xnack,
            body: .write(xnack, peek: peekXnack)),
        Command(
            """
            XPENDING key group [filters: [IDLE min-idle-time:integer]@6.2.0 start end count
            [consumer]]
            """,
            "Answers what consumers of a group have got and not acknowledged.",
            since: "5.0.0", group: .stream,
            complexity: "O(N) for N consumers; with a range O(M) for M pending entries passed.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            does: .read(.long, .namedKeys, .follower), sharded: .xpending, body: .read(xpending)),
        Command(
            """
            XREADGROUP <group_consumer: GROUP group consumer> [COUNT count]
            [MAXCOUNT maxcount:integer]@8.10.0 [MAXSIZE maxsize:integer]@8.10.0 [BLOCK milliseconds]
            [CLAIM min-idle-time:integer]@8.4.0 [NOACK] [WITHDELIVERY]
            STREAMS key [key ...] id [id ...]
            """,
            "Answers entries that no consumer of a group has got, or again those of one consumer.",
            since: "5.0.0", group: .stream,
            complexity: "O(M log N) for each stream, with M entries in the reply and N pending.",
            flags: [.write, .blocking, .movableKeys, .handsOut], keys: "RO access",
            differs: """
                An empty read also creates the consumer and updates its seen time, as in Redis \
                7.2, but at most once per second. `CLAIM` removes deleted entries from the pending \
                entries list. If a group or consumer is named `streams`, `GROUP` must be the first \
                option. `MAXCOUNT` and `MAXSIZE` follow Redis's documentation, as for `XREAD`. \
                `WITHDELIVERY` is a Martlet extension: each entry ends with its attempt number and \
                the token for `DELIVERY`.
                """,
            does: .write(.long, .anyKeys, .consumers), sharded: .xreadgroup,
            body: .write(xreadgroup, peek: peekXreadgroup, weigh: weighXreadgroup)),
    ]

    private static let groupRow = Command.container(
        "XGROUP", "Commands about groups of consumers.", since: "5.0.0", group: .stream,
        body: .help,
        [
            Command(
                """
                XGROUP CREATE key groupname <id: id | $> [MKSTREAM]
                [ENTRIESREAD entries_read:integer]@7.0.0
                """,
                "Makes a group, which reads a stream from an ID on.",
                since: "5.0.0", group: .stream, complexity: "O(1)", flags: [.write, .denyOOM],
                keys: "RW insert",
                differs: """
                    `ENTRIESREAD` is capped at the stream's `entries-added`, as in later versions \
                    of Redis.
                    """,
                does: .write(.brief, .namedKeys, .change("xgroup-create", .stream)),
                sharded: .groupCreate, body: .write(xgroupCreate, peek: peekXgroupCreate)),
            Command(
                "XGROUP CREATECONSUMER key groupname consumername", "Adds a consumer to a group.",
                since: "6.2.0", group: .stream, complexity: "O(1)", flags: [.write, .denyOOM],
                keys: "RW insert", does: .write(.brief, .namedKeys, .consumers),
                sharded: .groupCreateConsumer,
                body: .write(xgroupCreateConsumer, peek: peekXgroupCreateConsumer)),
            Command(
                "XGROUP DELCONSUMER key groupname consumername",
                "Removes a consumer, and answers how many entries it had not acknowledged.",
                since: "5.0.0", group: .stream, complexity: "O(1)", flags: [.write],
                keys: "RW delete", does: .write(.brief, .namedKeys, .consumers),
                sharded: .groupDeleteConsumer,
                body: .write(xgroupDelConsumer, peek: peekXgroupDelConsumer)),
            Command(
                "XGROUP DESTROY key groupname", "Removes a group.",
                since: "5.0.0", group: .stream, complexity: "O(1)", flags: [.write],
                keys: "RW delete", does: .write(.brief, .namedKeys, .destroyGroup),
                sharded: .groupDestroy, body: .write(xgroupDestroy, peek: peekXgroupDestroy)),
            .help(of: "XGROUP", .stream),
            Command(
                """
                XGROUP SETID key groupname <id: id | $> [ENTRIESREAD entries_read:integer]@7.0.0
                """,
                "Sets up to which entry a group has read.",
                since: "5.0.0", group: .stream, complexity: "O(1)", flags: [.write],
                keys: "RW update",
                differs: """
                    `ENTRIESREAD` is capped at the stream's `entries-added`, as in later versions \
                    of Redis.
                    """,
                does: .write(.brief, .namedKeys, .change("xgroup-setid", .stream)),
                sharded: .groupSetID, body: .write(xgroupSetID)),
        ])

    private static let informationRow = Command.container(
        "XINFO", "Commands that describe streams.", since: "5.0.0", group: .stream, body: .help,
        [
            Command(
                "XINFO CONSUMERS key groupname", "Describes the consumers of a group.",
                since: "5.0.0", group: .stream, complexity: "O(N) for N consumers.",
                flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
                differs: "Includes `inactive`, as in Redis 7.2.",
                does: .read(.long, .namedKeys, .follower), sharded: .information,
                body: .read(xinfoConsumers)),
            Command(
                "XINFO GROUPS key", "Describes the groups of a stream.",
                since: "5.0.0", group: .stream, complexity: "O(N) for N groups.",
                flags: [.readonly], keys: "RO access",
                differs: "`lag` is known in more cases, as in Redis 8.",
                does: .read(.long, .namedKeys, .follower), sharded: .information,
                body: .read(xinfoGroups)),
            .help(of: "XINFO", .stream),
            Command(
                "XINFO STREAM key [full: FULL [COUNT count]]",
                "Describes a stream, and with `FULL` its entries, groups and consumers.",
                since: "5.0.0", group: .stream,
                complexity: "O(log N) for N entries; with `FULL` O(M) for M items in the reply.",
                flags: [.readonly], keys: "RO access",
                differs: """
                    `radix-tree-keys` and `radix-tree-nodes` are derived from the number of \
                    entries. Includes `active-time`, as in Redis 8.8, and also `nacked-count` and \
                    the `XADD … IDMP` fields when those features are used.
                    """,
                does: .read(.long, .namedKeys, .follower), sharded: .information,
                body: .read(xinfoStream)),
        ])
}

private let ownerNote = """
    `OWNER` is a Martlet extension: it limits the command to the entries \
    that this consumer holds, and with `DELIVERY` to one delivery of them.
    """
