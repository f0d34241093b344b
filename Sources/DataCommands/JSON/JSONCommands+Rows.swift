import Commands

/// The commands on JSON documents (docs/json.md).
enum JSONCommands {
    /// The module that clients look for, and the version whose commands Martlet implements.
    static let module = (name: "ReJSON", version: 20800)

    /// The first Redis with these commands built in.
    private static let since = "8.0.0"
    private static let linear = "O(N) for a document of N bytes."
    private static let linearInAll = "O(N) for N bytes in all documents."

    static let rows: [Command] = [
        Command(
            "JSON.ARRAPPEND key path value [value ...]",
            "Appends values to the arrays at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access insert",
            does: .write(.long, .namedKeys, .document("json.arrappend")),
            body: .write(arrappend, weigh: weighValues)),
        Command(
            "JSON.ARRINDEX key path value [range: start:integer [stop:integer]]",
            "Returns the first index of a value in the arrays at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(arrindex)),
        Command(
            "JSON.ARRINSERT key path index value [value ...]",
            "Inserts values into the arrays at a path, before an index.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access insert",
            does: .write(.long, .namedKeys, .document("json.arrinsert")),
            body: .write(arrinsert, weigh: weighValues)),
        Command(
            "JSON.ARRLEN key [path]",
            "Returns the lengths of the arrays at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(arrlen)),
        Command(
            "JSON.ARRPOP key [position: path [index]]",
            "Removes and returns one element of each array at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .handsOut], keys: "RW access delete",
            does: .write(.long, .namedKeys, .document("json.arrpop")), body: .write(arrpop)),
        Command(
            "JSON.ARRTRIM key path start:integer stop:integer",
            "Trims the arrays at a path to an inclusive range.",
            since: since, group: .json, complexity: linear,
            flags: [.write], keys: "RW access delete",
            does: .write(.long, .namedKeys, .document("json.arrtrim")), body: .write(arrtrim)),
        Command(
            "JSON.CLEAR key [path]",
            "Empties the arrays and objects at a path, and sets the numbers to 0.",
            since: since, group: .json, complexity: linear,
            flags: [.write], keys: "RW access delete",
            does: .write(.long, .namedKeys, .document("json.clear")), body: .write(clear)),
        .container(
            "JSON.DEBUG", "Commands for inspecting documents.", since: since, group: .json,
            body: .help,
            [
                Command(
                    "JSON.DEBUG MEMORY key [path]",
                    "Returns the sizes of the values at a path, in bytes.",
                    since: since, group: .json, complexity: linear, flags: [.readonly],
                    keys: "RO access",
                    differs: "The size is that of the value's JSON text.",
                    does: .read(.long, .namedKeys, .follower), body: .read(memory)),
                .help(of: "JSON.DEBUG", since: since, .json),
            ]),
        Command(
            "JSON.DEL key [path]",
            "Deletes the values at a path, and the key if nothing is left.",
            since: since, group: .json, complexity: linear,
            flags: [.write], keys: "RW access delete",
            does: .write(.long, .namedKeys, .document("json.del")), body: .write(delete)),
        Command(
            "JSON.FORGET key [path]",
            "Does the same as JSON.DEL.",
            since: since, group: .json, complexity: linear,
            flags: [.write], keys: "RW access delete",
            does: .write(.long, .namedKeys, .document("json.del")), body: .write(delete)),
        Command(
            "JSON.GET key [INDENT indent] [NEWLINE newline] [SPACE space] [path [path ...]]",
            "Returns the values at one or more paths as JSON text.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            differs: "Numbers keep the spelling in which they were written.",
            does: .read(.brief, .namedKeys, .follower), body: .read(get)),
        Command(
            "JSON.MERGE key path value",
            "Applies a JSON merge patch to the values at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access update",
            does: .write(.long, .namedKeys, .document("json.merge")),
            body: .write(merge, weigh: weighValues)),
        Command(
            "JSON.MGET key [key ...] path",
            "Returns the values at a path in several documents.",
            since: since, group: .json, complexity: linearInAll,
            flags: [.readonly], keys: "RO access", tips: "request_policy:multi_shard",
            does: .read(.long, .namedKeys, .follower), splitting: .values, body: .read(mget)),
        Command(
            "JSON.MSET key path value [key path value ...]",
            "Sets values in several documents atomically.",
            since: since, group: .json, complexity: linearInAll,
            flags: [.write, .denyOOM], keys: "RW access update",
            does: .write(.long, .namedKeys, .document("json.mset")),
            body: .write(mset, weigh: weighMset)),
        Command(
            "JSON.NUMINCRBY key path value:double",
            "Adds to the numbers at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access update",
            does: .write(.long, .namedKeys, .document("json.numincrby")),
            body: .write(numincrby, weigh: weighNumbers)),
        Command(
            "JSON.NUMMULTBY key path value:double",
            "Multiplies the numbers at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access update",
            does: .write(.long, .namedKeys, .document("json.nummultby")),
            body: .write(nummultby, weigh: weighNumbers)),
        Command(
            "JSON.OBJKEYS key [path]",
            "Returns the member names of the objects at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(objkeys)),
        Command(
            "JSON.OBJLEN key [path]",
            "Returns the member counts of the objects at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(objlen)),
        Command(
            "JSON.RESP key [path]",
            "Returns the values at a path as nested RESP arrays.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(resp)),
        Command(
            "JSON.SET key path value [condition: NX | XX] [FPHA <type: FP16 | BF16 | FP32 | FP64>]",
            "Creates a document, or sets the values at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access update",
            differs: "`FPHA` is accepted, but numbers keep their full precision.",
            does: .write(.long, .namedKeys, .document("json.set")),
            body: .write(set, weigh: weighValues)),
        Command(
            "JSON.STRAPPEND key [path] value",
            "Appends to the strings at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access insert",
            does: .write(.long, .namedKeys, .document("json.strappend")),
            body: .write(strappend, weigh: weighValues)),
        Command(
            "JSON.STRLEN key [path]",
            "Returns the lengths of the strings at a path, in bytes.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(strlen)),
        Command(
            "JSON.TOGGLE key path",
            "Inverts the booleans at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.write, .denyOOM], keys: "RW access update",
            does: .write(.long, .namedKeys, .document("json.toggle")), body: .write(toggle)),
        Command(
            "JSON.TYPE key [path]",
            "Returns the types of the values at a path.",
            since: since, group: .json, complexity: linear,
            flags: [.readonly], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(type)),
    ]
}
