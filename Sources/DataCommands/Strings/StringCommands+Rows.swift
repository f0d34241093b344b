import Commands
import Primitives

/// The rows of the commands on strings.
extension StringCommands {
    static let rows: [Command] = [
        Command(
            "APPEND key value", "Appends bytes to a string; a missing key counts as an empty one.",
            since: "2.0.0", group: .string,
            complexity: "O(1) amortised over many calls; the string's room doubles as it grows.",
            flags: [.write, .denyOOM, .fast], keys: "RW insert",
            differs: """
                The maximum string size is 512 MiB, regardless of `proto-max-bulk-len`.
                """,
            does: .write(.long, .namedKeys, .change("append", .string)),
            traits: [.extendsString], body: .write(append, weigh: weighAppend)),
        Command(
            "DECR key", "Subtracts 1 from the integer that a key holds; a missing key counts as 0.",
            since: "1.0.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update", does: .write(.brief, .namedKeys, .change("incrby", .string)),
            body: .write(decr)),
        Command(
            "DECRBY key decrement:integer",
            "Subtracts an integer from the integer that a key holds; a missing key counts as 0.",
            since: "1.0.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update", does: .write(.brief, .namedKeys, .change("incrby", .string)),
            body: .write(decrby)),
        Command(
            "DELEX key [condition: IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest"
                + " | IFDNE ifdne-digest]",
            "Deletes a key if the string that it holds compares as asked.",
            since: "8.4.0", group: .string,
            complexity: "O(1), and O(N) for N bytes that are compared or digested.",
            flags: [.write, .fast], keys: "RW delete variable_flags",
            does: .write(.brief, .namedKeys, .delete), body: .write(delex, peek: peekDelex)),
        Command(
            "DELIFEQ key value", "Deletes a key if it holds the given string.",
            since: "9.0.0", group: .string, complexity: "O(N) for N bytes that are compared.",
            flags: [.write, .fast], keys: "RM delete",
            featureVersion: FeatureVersion.valkeyCommands,
            differs: "A command of Valkey.", does: .write(.brief, .namedKeys, .delete),
            body: .write(delifeq, peek: peekDelifeq)),
        Command(
            "DIGEST key", "Answers the XXH3 hash of a string, as 16 hexadecimal digits.",
            since: "8.4.0", group: .string, complexity: "O(N) for N bytes of the string.",
            flags: [.readonly, .fast], keys: "RO access",
            does: .read(.brief, .namedKeys, .follower), body: .read(digest)),
        Command(
            "GET key", "Answers the string that a key holds.",
            since: "1.0.0", group: .string, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO access", does: .read(.brief, .namedKeys, .follower), body: .read(get)),
        Command(
            "GETDEL key", "Answers the string that a key holds and deletes the key.",
            since: "6.2.0", group: .string, complexity: "O(1)", flags: [.write, .fast, .handsOut],
            keys: "RW access delete", does: .write(.brief, .namedKeys, .delete, misses: .first),
            body: .write(getdel, peek: peekGetdel)),
        Command(
            "GETEX key [expiration: EX seconds | PX milliseconds | EXAT unix-time-seconds"
                + " | PXAT unix-time-milliseconds | PERSIST]",
            "Answers the string that a key holds and may change when the key expires.",
            since: "6.2.0", group: .string, complexity: "O(1)", flags: [.write, .fast, .handsOut],
            keys: "RW access update", keyNotes: "Changes the key too: its end",
            does: .write(.brief, .namedKeys, .deadline, misses: .first),
            body: .write(getex, peek: peekGetex)),
        Command(
            "GETRANGE key start:integer end:integer",
            "Answers a part of the string that a key holds.",
            since: "2.4.0", group: .string, complexity: "O(N) for N bytes that are answered.",
            flags: [.readonly], keys: "RO access", does: .read(.long, .namedKeys, .follower),
            body: .read(getrange)),
        Command(
            "GETSET key value", "Sets a key to a string and answers the one before.",
            since: "1.0.0", group: .string, complexity: "O(1)",
            flags: [.write, .denyOOM, .fast, .handsOut], keys: "RW access update",
            deprecatedSince: "6.2.0", replacedBy: "`SET` with the `!GET` argument",
            does: .write(.brief, .namedKeys, .set, misses: .first), body: .write(getset)),
        Command(
            "INCR key", "Adds 1 to the integer that a key holds; a missing key counts as 0.",
            since: "1.0.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update", does: .write(.brief, .namedKeys, .change("incrby", .string)),
            body: .write(incr)),
        Command(
            "INCRBY key increment",
            "Adds an integer to the integer that a key holds; a missing key counts as 0.",
            since: "1.0.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update", does: .write(.brief, .namedKeys, .change("incrby", .string)),
            body: .write(incrby)),
        Command(
            "INCRBYFLOAT key increment:double",
            "Adds a floating-point number to the one that a key holds; a missing key counts as 0.",
            since: "2.6.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update",
            does: .write(.brief, .namedKeys, .change("incrbyfloat", .string)),
            body: .write(incrbyfloat)),
        Command(
            "INCREX key [increment: BYFLOAT float | BYINT integer] [SATURATE] [LBOUND lowerbound]"
                + " [UBOUND upperbound] [expiration: EX seconds | PX milliseconds"
                + " | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] [ENX]",
            "Adds to the number that a key holds, within bounds, and may change when the key expires.",
            since: "8.8.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update", does: .write(.brief, .namedKeys, .incrementWithDeadline),
            body: .write(increx, peek: peekIncrex)),
        Command(
            "LCS key1:key key2:key [LEN] [IDX] [MINMATCHLEN len:integer] [WITHMATCHLEN]",
            "Finds the longest bytes that two strings have in common, gaps allowed.",
            since: "7.0.0", group: .string, complexity: "O(N*M) for strings of N and M bytes.",
            flags: [.readonly], keys: "RO access",
            differs: "Input size is limited as if `proto-max-bulk-len` were 512 MiB.",
            does: .read(.long, .namedKeys, .follower), body: .read(lcs)),
        Command(
            "MGET key [key ...]",
            "Answers the strings of several keys, null where a key holds none.",
            since: "1.0.0", group: .string, complexity: "O(N) for N keys.",
            flags: [.readonly, .fast], keys: "RO access", tips: "request_policy:multi_shard",
            does: .read(.brief, .namedKeys, .follower), splitting: .values, body: .read(mget)),
        Command(
            "MSET key value [key value ...]", "Sets several keys at once.",
            since: "1.0.1", group: .string, complexity: "O(N) for N keys.",
            flags: [.write, .denyOOM], keys: "OW update",
            tips: "request_policy:multi_shard response_policy:all_succeeded",
            does: .write(.long, .namedKeys, .set), splitting: .allOK, body: .write(mset)),
        Command(
            "MSETEX numkeys <data: key value> ... [condition: NX | XX] [expiration: EX seconds"
                + " | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds"
                + " | KEEPTTL]",
            "Sets several keys at once; options make it conditional or set a time to live.",
            since: "8.4.0", group: .string, complexity: "O(N) for N keys.",
            flags: [.write, .denyOOM, .movableKeys], keys: "OW update",
            tips: "request_policy:multi_shard response_policy:all_succeeded",
            does: .write(.long, .namedKeys, .set), body: .write(msetex, peek: peekMsetex)),
        Command(
            "MSETNX key value [key value ...]",
            "Sets several keys at once, unless one of them exists.",
            since: "1.0.1", group: .string, complexity: "O(N) for N keys.",
            flags: [.write, .denyOOM], keys: "OW insert",
            tips: "request_policy:multi_shard response_policy:agg_min",
            does: .write(.long, .namedKeys, .set), body: .write(msetnx, peek: peekMsetnx)),
        Command(
            "PSETEX key milliseconds value",
            "Sets a key to a string, and its time to live in milliseconds.",
            since: "2.6.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM],
            keys: "OW update", does: .write(.brief, .namedKeys, .set), body: .write(psetex)),
        Command(
            "SET key value [condition: NX | XX | IFEQ ifeq-value@8.4.0 | IFNE ifne-value@8.4.0"
                + " | IFDEQ ifdeq-digest@8.4.0 | IFDNE ifdne-digest@8.4.0]@2.6.12 [GET]@6.2.0"
                + " [expiration: EX seconds@2.6.12 | PX milliseconds@2.6.12"
                + " | EXAT unix-time-seconds@6.2.0 | PXAT unix-time-milliseconds@6.2.0"
                + " | KEEPTTL@6.0.0]",
            "Sets a key to a string, whatever it held; options make it conditional or set a time to"
                + " live.",
            since: "1.0.0", group: .string, complexity: "O(1)",
            flags: [.write, .denyOOM, .handsOut], keys: "RW access update variable_flags",
            keyNotes: "Reads the key too when `GET` is given",
            does: .write(.brief, .namedKeys, .set, misses: .firstWithGet), permissions: .set,
            body: .write(set, peek: peekSet, peekCount: 4)),
        Command(
            "SETEX key seconds value", "Sets a key to a string, and its time to live in seconds.",
            since: "2.0.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM],
            keys: "OW update", does: .write(.brief, .namedKeys, .set), body: .write(setex)),
        Command(
            "SETNX key value", "Sets a key to a string unless the key exists.",
            since: "1.0.0", group: .string, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "OW insert", does: .write(.brief, .namedKeys, .set),
            body: .write(setnx, peek: peekSetnx)),
        Command(
            "SETRANGE key offset value",
            "Overwrites a part of a string, which grows with zeros as far as needed.",
            since: "2.2.0", group: .string,
            complexity: "O(N) for N bytes that are written, zeros before them included.",
            flags: [.write, .denyOOM], keys: "RW update",
            differs: """
                The maximum string size is 512 MiB, regardless of `proto-max-bulk-len`.
                """,
            does: .write(.long, .namedKeys, .change("setrange", .string)),
            traits: [.extendsString],
            body: .write(setrange, peek: peekSetrange, weigh: weighSetrange)),
        Command(
            "STRLEN key", "Answers how many bytes a string has.",
            since: "2.2.0", group: .string, complexity: "O(1)", flags: [.readonly, .fast],
            keys: "RO", does: .read(.brief, .namedKeys, .follower), body: .read(strlen)),
        Command(
            "SUBSTR key start:integer end:integer",
            "Answers a part of the string that a key holds.",
            since: "1.0.0", group: .string, complexity: "O(N) for N bytes that are answered.",
            flags: [.readonly], keys: "RO access", deprecatedSince: "2.0.0",
            replacedBy: "`GETRANGE`", does: .read(.long, .namedKeys, .follower),
            body: .read(getrange)),
    ]
}
