import Commands

/// The rows of the commands on keys of any type.
extension KeyCommands {
    static let rows: [Command] = [
        Command(
            "COPY source destination [DB destination-db:integer] [REPLACE]",
            "Copies a key's value and time to live to another key.",
            since: "6.2.0", group: .generic,
            complexity: "O(N) for a string of N bytes, or a hash of N fields and values in bytes.",
            flags: [.write, .denyOOM], keys: "RO access, OW update",
            differs: """
                Another database may be on another shard. So a copy to it reads the source and then \
                writes the destination, with the limits and events of `DUMP` and `RESTORE`. It is \
                refused in transactions and scripts, and on the cluster port.
                """,
            does: .write(.long, .namedKeys, .replace("copy_to"), misses: .first),
            traits: [.copiesFirstKey], body: .write(copy, peek: peekCopy, weigh: weighCopy)),
        Command(
            "DEL key [key ...]", "Deletes keys.",
            since: "1.0.0", group: .generic,
            complexity: "O(N) for N keys, and O(M) for a hash of M fields.", flags: [.write],
            keys: "RM delete", tips: "request_policy:multi_shard response_policy:agg_sum",
            does: .write(.long, .namedKeys, .delete), splitting: .sum, sharded: .delete,
            body: .write(delete, peek: peekDelete)),
        Command(
            "EXISTS key [key ...]",
            "Counts which of the given keys exist; a key given twice counts twice.",
            since: "1.0.0", group: .generic, complexity: "O(N) for N keys.",
            flags: [.readonly, .fast], keys: "RO",
            tips: "request_policy:multi_shard response_policy:agg_sum",
            does: .read(.brief, .namedKeys, .follower), splitting: .sum, sharded: .home,
            body: .read(count(touches: false))),
        Command(
            "EXPIRE key seconds [condition: NX | XX | GT | LT]@7.0.0",
            "Sets a key's time to live in seconds.",
            since: "1.0.0", group: .generic, complexity: "O(1)", flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .deadline), sharded: .expire,
            body: .write(expire, peek: peekExpire)),
        Command(
            "EXPIREAT key unix-time-seconds [condition: NX | XX | GT | LT]@7.0.0",
            "Sets the Unix time in seconds at which a key expires.",
            since: "1.2.0", group: .generic, complexity: "O(1)", flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .deadline), sharded: .expire,
            body: .write(expireat, peek: peekExpire)),
        Command(
            "EXPIRETIME key", "Answers the Unix time in seconds at which a key expires.",
            since: "7.0.0", group: .generic, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", does: .read(.brief, .namedKeys, .follower), sharded: .home,
            body: .read(expiretime)),
        Command(
            "PERSIST key", "Removes a key's time to live.",
            since: "2.2.0", group: .generic, complexity: "O(1)", flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .deadline), sharded: .expire,
            body: .write(persist, peek: peekPersist)),
        Command(
            "PEXPIRE key milliseconds [condition: NX | XX | GT | LT]@7.0.0",
            "Sets a key's time to live in milliseconds.",
            since: "2.6.0", group: .generic, complexity: "O(1)", flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .deadline), sharded: .expire,
            body: .write(pexpire, peek: peekExpire)),
        Command(
            "PEXPIREAT key unix-time-milliseconds [condition: NX | XX | GT | LT]@7.0.0",
            "Sets the Unix time in milliseconds at which a key expires.",
            since: "2.6.0", group: .generic, complexity: "O(1)", flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .deadline), sharded: .expire,
            body: .write(pexpireat, peek: peekExpire)),
        Command(
            "PEXPIRETIME key", "Answers the Unix time in milliseconds at which a key expires.",
            since: "7.0.0", group: .generic, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", does: .read(.brief, .namedKeys, .follower), sharded: .home,
            body: .read(pexpiretime)),
        Command(
            "PTTL key", "Answers a key's time to live in milliseconds.",
            since: "2.6.0", group: .generic, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", tips: "nondeterministic_output",
            does: .read(.brief, .namedKeys, .follower), sharded: .home, body: .read(pttl)),
        Command(
            "RENAME key newkey", "Gives a key another name, whatever key has it.",
            since: "1.0.0", group: .generic, complexity: "O(1), and O(N) for a string of N bytes.",
            flags: [.write], keys: "RW access delete, OW update",
            does: .write(.long, .namedKeys, .rename),
            body: .write(rename, peek: peekRename, weigh: weighRename)),
        Command(
            "RENAMENX key newkey", "Gives a key another name, unless another key has it.",
            since: "1.0.0", group: .generic, complexity: "O(1), and O(N) for a string of N bytes.",
            flags: [.write, .fast], keys: "RW access delete, OW insert",
            does: .write(.long, .namedKeys, .rename),
            body: .write(renamenx, peek: peekRenamenx, weigh: weighRename)),
        Command(
            "TOUCH key [key ...]", "Notes that keys are used, and counts those that exist.",
            since: "3.2.1", group: .generic, complexity: "O(N) for N keys.",
            flags: [.readonly, .fast], keys: "RO",
            tips: "request_policy:multi_shard response_policy:agg_sum",
            does: .read(.brief, .namedKeys, .follower), splitting: .sum, sharded: .home,
            body: .read(count(touches: true))),
        Command(
            "TTL key", "Answers a key's time to live in seconds.",
            since: "1.0.0", group: .generic, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", tips: "nondeterministic_output",
            does: .read(.brief, .namedKeys, .follower), sharded: .home, body: .read(ttl)),
        Command(
            "TYPE key", "Answers the type of what a key holds.",
            since: "1.0.0", group: .generic, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO", does: .read(.brief, .namedKeys, .follower), sharded: .home,
            body: .read(type)),
        Command(
            "UNLINK key [key ...]", "Deletes keys.",
            since: "4.0.0", group: .generic, complexity: "O(N) for N keys.",
            flags: [.write, .fast],
            keys: "RM delete", tips: "request_policy:multi_shard response_policy:agg_sum",
            does: .write(.brief, .namedKeys, .delete), splitting: .sum, sharded: .delete,
            body: .write(delete, peek: peekDelete)),
        Command(
            "SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]@6.0.0",
            "Walks the keys a few at a time.",
            since: "2.8.0", group: .generic,
            complexity: "O(1) for a call, O(N) for a whole walk of N keys.", flags: [.readonly],
            tips: "nondeterministic_output request_policy:special",
            differs: """
                On the standalone port, a cursor is valid on any node. On the cluster port, a \
                node also returns the keys of shards that it has led in the last ten minutes, and \
                of all its replicas for as long after a restart.
                """,
            does: .read(.long, .anyKeys, .perReplica(.scan)), body: .session(.scan),
            wholeBody: .read(DatabaseCommands.scan)),
    ]
}
