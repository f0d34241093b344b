import Commands

extension HyperLogLogCommands {
    static let rows: [Command] = [
        Command(
            "PFADD key [element [element ...]]",
            "Adds elements to a HyperLogLog, and answers whether it has changed.",
            since: "2.8.9", group: .hyperloglog, complexity: "O(1) for each element.",
            flags: [.write, .denyOOM, .fast], keys: "RW insert",
            differs:
                "A sparse value always becomes dense above \(SparseRegisters.byteLimit) bytes: "
                + "there is no `hll-sparse-max-bytes`.",
            does: .write(.brief, .namedKeys, .change("pfadd", .string)),
            body: .write(pfadd, peek: peekPfadd)),
        Command(
            "PFCOUNT key [key ...]",
            "Estimates how many different elements were added to the HyperLogLogs.",
            since: "2.8.9", group: .hyperloglog, complexity: "O(N) for N keys.", flags: [.readonly],
            keys: "RW access", keyNotes: "RW as in Redis, though the key is never changed.",
            differs: """
                The cardinality is recomputed on every call: the cached value in the header is \
                neither read nor updated.
                """,
            does: .read(.long, .namedKeys, .follower), body: .read(pfcount)),
        Command(
            "PFMERGE destkey:key [sourcekey:key [sourcekey ...]]",
            "Adds to a HyperLogLog the elements of others.",
            since: "2.8.9", group: .hyperloglog, complexity: "O(N) for N keys.",
            flags: [.write, .denyOOM], keys: "RW access insert, RO access",
            does: .write(.long, .namedKeys, .store("pfadd", .string), misses: .all),
            body: .write(pfmerge, weigh: weighPfmerge)),
    ]
}
