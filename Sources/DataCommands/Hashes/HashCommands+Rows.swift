import Commands

/// The rows of the commands on hashes.
extension HashCommands {
    static let rows: [Command] = [
        Command(
            "HDEL key field [field ...]",
            "Deletes fields of a hash, and the hash with its last one.",
            since: "2.0.0", group: .hash, complexity: "O(N) for N fields.", flags: [.write, .fast],
            keys: "RW delete", does: .write(.brief, .namedKeys, .change("hdel", .hash)),
            body: .write(hdel, peek: peekHdel)),
        Command(
            "HEXISTS key field", "Answers whether a hash has a field.",
            since: "2.0.0", group: .hash, complexity: "O(1)", flags: [.readonly, .fast], keys: "RO",
            does: .read(.brief, .namedKeys, .follower), body: .read(hexists)),
        Command(
            "HGET key field", "Answers the value of a field of a hash.",
            since: "2.0.0", group: .hash, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", does: .read(.brief, .namedKeys, .follower), body: .read(hget)),
        Command(
            "HGETALL key", "Answers all fields of a hash with their values.",
            since: "2.0.0", group: .hash, complexity: "O(N) for a hash of N fields.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output_order",
            does: .read(.long, .namedKeys, .follower), body: .read(hgetall)),
        Command(
            "HGETDEL key FIELDS numfields field [field ...]",
            "Answers the values of fields of a hash and deletes the fields.",
            since: "8.0.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .fast, .handsOut], keys: "RW access delete",
            does: .write(.brief, .namedKeys, .change("hdel", .hash)),
            body: .write(hgetdel, peek: peekHgetdel)),
        Command(
            "HINCRBY key field increment",
            "Adds an integer to the integer that a field holds; a missing field counts as 0.",
            since: "2.0.0", group: .hash, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update", does: .write(.brief, .namedKeys, .change("hincrby", .hash)),
            body: .write(hincrby)),
        Command(
            "HINCRBYFLOAT key field increment:double",
            "Adds a floating-point number to the one that a field holds; a missing field counts as 0.",
            since: "2.6.0", group: .hash, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update",
            does: .write(.brief, .namedKeys, .change("hincrbyfloat", .hash)),
            body: .write(hincrbyfloat)),
        Command(
            "HKEYS key", "Answers the names of all fields of a hash.",
            since: "2.0.0", group: .hash, complexity: "O(N) for a hash of N fields.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output_order",
            does: .read(.long, .namedKeys, .follower), body: .read(hkeys)),
        Command(
            "HLEN key", "Answers how many fields a hash has.",
            since: "2.0.0", group: .hash, complexity: "O(1)", flags: [.readonly, .fast], keys: "RO",
            does: .read(.brief, .namedKeys, .follower), body: .read(hlen)),
        Command(
            "HMGET key field [field ...]",
            "Answers the values of several fields of a hash, null for those it lacks.",
            since: "2.0.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(hmget)),
        Command(
            "HMSET key field value [field value ...]", "Sets several fields of a hash.",
            since: "2.0.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .denyOOM, .fast], keys: "RW update", deprecatedSince: "4.0.0",
            replacedBy: "`HSET` with multiple field-value pairs",
            does: .write(.brief, .namedKeys, .change("hset", .hash)), body: .write(hmset)),
        Command(
            "HRANDFIELD key [options: count [WITHVALUES]]",
            "Answers fields of a hash, drawn at random.",
            since: "6.2.0", group: .hash, complexity: "O(N) for N fields in the reply.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            does: .read(.long, .namedKeys, .follower), traits: [.drawsAtRandom],
            body: .read(hrandfield)),
        Command(
            "HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]@7.4.0",
            "Walks the fields of a hash, some with each call.",
            since: "2.8.0", group: .hash,
            complexity: "O(1) for a call, O(N) for a whole walk through N fields.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            differs: """
                A hash with at most 1024 fields, 4 KiB per name or value, and 128 KiB in total is \
                returned in one call, regardless of `COUNT`. For a larger hash, one call scans at \
                most 16384 fields.
                """,
            does: .read(.long, .namedKeys, .perReplica(.members(.hash))), body: .read(hscan)),
        Command(
            "HSET key field value [field value ...]",
            "Sets fields of a hash and answers how many are new.",
            since: "2.0.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            does: .write(.brief, .namedKeys, .change("hset", .hash)), body: .write(hset)),
        Command(
            "HSETNX key field value", "Sets a field of a hash unless the hash has it.",
            since: "2.0.0", group: .hash, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW insert", does: .write(.brief, .namedKeys, .change("hset", .hash)),
            body: .write(hsetnx, peek: peekHsetnx)),
        Command(
            "HSTRLEN key field", "Answers how many bytes the value of a field has.",
            since: "3.2.0", group: .hash, complexity: "O(1)", flags: [.readonly, .fast], keys: "RO",
            does: .read(.brief, .namedKeys, .follower), body: .read(hstrlen)),
        Command(
            "HVALS key", "Answers the values of all fields of a hash.",
            since: "2.0.0", group: .hash, complexity: "O(N) for a hash of N fields.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output_order",
            does: .read(.long, .namedKeys, .follower), body: .read(hvals)),
        Command(
            "HEXPIRE key seconds [condition: NX | XX | GT | LT] FIELDS numfields field [field ...]",
            "Sets the time to live of fields of a hash in seconds.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            does: .write(.brief, .namedKeys, .fieldDeadlines),
            body: .write(hexpire, peek: peekHexpire)),
        Command(
            "HEXPIREAT key unix-time-seconds [condition: NX | XX | GT | LT] FIELDS numfields field"
                + " [field ...]",
            "Sets the Unix time in seconds at which fields of a hash expire.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            does: .write(.brief, .namedKeys, .fieldDeadlines),
            body: .write(hexpireat, peek: peekHexpireat)),
        Command(
            "HEXPIRETIME key FIELDS numfields field [field ...]",
            "Answers the Unix time in seconds at which fields of a hash expire.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(hexpiretime)),
        Command(
            "HGETEX key [expiration: EX seconds | PX milliseconds | EXAT unix-time-seconds"
                + " | PXAT unix-time-milliseconds | PERSIST] FIELDS numfields field [field ...]",
            "Answers the values of fields of a hash and may change when the fields expire.",
            since: "8.0.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .fast, .handsOut], keys: "RW access update",
            keyNotes: "Changes the fields too: their end",
            does: .write(.brief, .namedKeys, .fieldDeadlines),
            body: .write(hgetex, peek: peekHgetex)),
        Command(
            "HPEXPIRE key milliseconds [condition: NX | XX | GT | LT] FIELDS numfields field"
                + " [field ...]",
            "Sets the time to live of fields of a hash in milliseconds.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            does: .write(.brief, .namedKeys, .fieldDeadlines),
            body: .write(hpexpire, peek: peekHpexpire)),
        Command(
            "HPEXPIREAT key unix-time-milliseconds [condition: NX | XX | GT | LT]"
                + " FIELDS numfields field [field ...]",
            "Sets the Unix time in milliseconds at which fields of a hash expire.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            does: .write(.brief, .namedKeys, .fieldDeadlines),
            body: .write(hpexpireat, peek: peekHpexpireat)),
        Command(
            "HPEXPIRETIME key FIELDS numfields field [field ...]",
            "Answers the Unix time in milliseconds at which fields of a hash expire.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(hpexpiretime)),
        Command(
            "HPERSIST key FIELDS numfields field [field ...]",
            "Removes the time to live of fields of a hash.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.", flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .change("hpersist", .hash)),
            body: .write(hpersist, peek: peekHpersist)),
        Command(
            "HPTTL key FIELDS numfields field [field ...]",
            "Answers the time to live of fields of a hash in milliseconds.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.readonly, .fast], keys: "RO access", tips: "nondeterministic_output",
            does: .read(.brief, .namedKeys, .follower), body: .read(hpttl)),
        Command(
            "HSETEX key [key-condition: NX | XX] [condition: FNX | FXX]"
                + " [expiration: EX seconds | PX milliseconds"
                + " | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]"
                + " FIELDS numfields <data: field value> ...",
            "Sets fields of a hash and when they expire.",
            since: "8.0.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.write, .denyOOM, .fast], keys: "RW update",
            differs: "Also accepts Valkey's `NX` and `XX`, which are conditions on the key.",
            does: .write(.brief, .namedKeys, .setFields), body: .write(hsetex, peek: peekHsetex)),
        Command(
            "HTTL key FIELDS numfields field [field ...]",
            "Answers the time to live of fields of a hash in seconds.",
            since: "7.4.0", group: .hash, complexity: "O(N) for N fields.",
            flags: [.readonly, .fast], keys: "RO access", tips: "nondeterministic_output",
            does: .read(.brief, .namedKeys, .follower), body: .read(httl)),
    ]
}
