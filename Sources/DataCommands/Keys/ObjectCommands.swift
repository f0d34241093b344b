import Commands
import Keyspace
import Primitives
import RESP

/// `OBJECT` and `MEMORY`: how keys are kept.
enum ObjectCommands {
    /// Up to this many bytes Redis keeps a string in one block with its header
    /// (`OBJ_ENCODING_EMBSTR_SIZE_LIMIT`).
    private static let embeddedByteLimit = 44

    // MARK: OBJECT

    /// A string is named after its value, whatever commands have made it; a hash after how this replica
    /// keeps it.
    static let encoding: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = context.inspect(request[2], in: keyspace)
        switch place.type {
        case nil: reply.null()
        case .string:
            let value = keyspace.string(at: place)
            let short = value.count <= embeddedByteLimit ? "embstr" : "raw"
            reply.bulk(value.decimalInteger() == nil ? short : "int")
        case .hash: reply.bulk(keyspace.isCompact(at: place) ? "listpack" : "hashtable")
        case .list: reply.bulk(keyspace.isCompact(at: place) ? "listpack" : "quicklist")
        case .set:
            let compact = keyspace.elements(at: place).areIntegers ? "intset" : "listpack"
            reply.bulk(keyspace.isCompact(at: place) ? compact : "hashtable")
        case .sortedSet: reply.bulk(keyspace.isCompact(at: place) ? "listpack" : "skiplist")
        case .stream, .sharding: reply.bulk("stream")
        case .json, .lock, .rate, .once, .index: reply.bulk("raw")
        }
    }

    /// No two keys share a value.
    static let refcount: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = context.inspect(request[2], in: keyspace)
        if place.isPresent { reply.integer(1) } else { reply.null() }
    }

    /// `OBJECT IDLETIME` and `OBJECT FREQ`. Below their feature version `ONCE` may keep the reply, which all replicas must agree on.
    private static func use(
        formerError: String, _ number: @escaping @Sendable (KeyUse, Int64, HalfLife) -> UInt32
    ) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let place = context.inspect(request[2], in: keyspace)
            guard place.isPresent else { return reply.null() }
            guard context.featureVersion >= FeatureVersion.collections else {
                throw CommandError(formerError)
            }
            reply.integer(Int(number(keyspace.use(at: place), context.present, keyspace.halfLife)))
        }
    }

    private static let idletime = use(formerError: "ERR idle times of keys are not tracked") {
        use, time, _ in use.idleSeconds(at: time)
    }

    private static let freq = use(formerError: "ERR access frequencies of keys are not tracked") {
        $0.frequency(at: $1, $2)
    }

    // MARK: MEMORY

    static let usage: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let samples = try MemoryUsage.samples(in: request)
        let place = context.inspect(request[2], in: keyspace)
        guard place.isPresent else { return reply.null() }
        let isAll = samples == 0 || samples > Int64(Int.max)
        let limit = isAll ? .max : Int(samples)
        if place.type == .hash {
            context.report.work += min(limit, keyspace.fieldCount(at: place)) * 8
            try context.willWork(context.report.work)
        } else if !keyspace.isCompact(at: place) {
            // Each block of the value is visited.
            try context.willWork(keyspace.contentSize(at: place).elementCount)
        }
        reply.integer(keyspace.memoryByteCount(at: place, samples: limit))
    }

    // MARK: Rows

    static let rows: [Command] = [
        .container(
            "OBJECT", "Commands about how the values of keys are kept.",
            since: "2.2.3", group: .generic, body: .help,
            [
                Command(
                    "OBJECT ENCODING key", "Answers what Redis would keep the value of a key as.",
                    since: "2.2.3", group: .generic, complexity: "O(1)", flags: [.readonly],
                    keys: "RO", tips: "nondeterministic_output",
                    differs: """
                        A string's encoding depends only on its value, not on the commands that \
                        produced it. A hash's encoding is per replica and may change with the \
                        leader; with field TTLs it is `hashtable`, where Redis 7.4 has \
                        `listpackex`. Small lists and sets are `listpack`, as in Redis 7.2, but \
                        are not converted back when they shrink.
                        """,
                    does: .read(.brief, .namedKeys, .perReplica(nil), misses: .none),
                    sharded: .home, body: .read(encoding)),
                Command(
                    "OBJECT FREQ key",
                    "Answers how often a key is used, on a logarithmic scale up to 255.",
                    since: "4.0.0", group: .generic, complexity: "O(1)", flags: [.readonly],
                    keys: "RO", tips: "nondeterministic_output",
                    differs: """
                        Works with any `maxmemory-policy`. The counter is 5 after one access and \
                        grows by 8 with each doubling. Reads are recorded on the leader, \
                        and also on followers if eviction is enabled.
                        """,
                    does: .read(.brief, .namedKeys, .perReplica(nil), misses: .none),
                    sharded: .home, body: .read(freq)),
                .help(of: "OBJECT", since: "6.2.0", .generic),
                Command(
                    "OBJECT IDLETIME key",
                    "Answers for how many seconds a key has not been used.",
                    since: "2.2.3", group: .generic, complexity: "O(1)", flags: [.readonly],
                    keys: "RO", tips: "nondeterministic_output",
                    differs: """
                        Reads are recorded on the leader, and also on followers \
                        if eviction is enabled. Read times do not survive a restart.
                        """,
                    does: .read(.brief, .namedKeys, .perReplica(nil), misses: .none),
                    sharded: .home, body: .read(idletime)),
                Command(
                    "OBJECT REFCOUNT key", "Answers how many keys share the value of a key: 1.",
                    since: "2.2.3", group: .generic, complexity: "O(1)", flags: [.readonly],
                    keys: "RO", tips: "nondeterministic_output",
                    differs: "Always 1, whereas Redis shares small integers.",
                    does: .read(.brief, .namedKeys, .follower, misses: .none), sharded: .home,
                    body: .read(refcount)),
            ]),
        .container(
            "MEMORY", "Commands about memory.",
            since: "4.0.0", group: .server, body: .help,
            [
                Command(
                    "MEMORY DOCTOR", "Says what is wrong with this node's memory, and what to do.",
                    since: "4.0.0", group: .server, complexity: "O(1)", flags: [],
                    tips:
                        "nondeterministic_output request_policy:all_shards response_policy:special",
                    does: .server(.brief), body: .session(.memory)),
                .help(of: "MEMORY", since: "4.0.0"),
                Command(
                    "MEMORY PURGE", "Gives this node's free memory back to the system.",
                    since: "4.0.0", group: .server, complexity: "O(N) for N free blocks.",
                    flags: [], tips: "request_policy:all_shards response_policy:all_succeeded",
                    differs: """
                        Returns immediately and purges on a background thread, which may delay \
                        requests that allocate memory. The duration is logged.
                        """,
                    does: .server(.long), body: .session(.memory)),
                Command(
                    "MEMORY STATS", "Answers what this node's memory is used for.",
                    since: "4.0.0", group: .server, complexity: "O(1)", flags: [],
                    tips:
                        "nondeterministic_output request_policy:all_shards response_policy:special",
                    differs: """
                        Covers all replicas on the node. `total.allocated` is the data size, like \
                        `used_memory`; `replication.backlog` is the size of in-memory log entries. \
                        `martlet.resident` is the process RSS, `martlet.limit` is `maxmemory`, and \
                        `martlet.obtainable` is free plus evictable memory. Peak, per-database and \
                        allocator statistics are omitted.
                        """,
                    does: .server(.brief), body: .session(.memory)),
                Command(
                    "MEMORY USAGE key [SAMPLES count]",
                    "Estimates how many bytes of memory a key takes, with its value.",
                    since: "4.0.0", group: .server, complexity: "O(N) for N samples.",
                    flags: [.readonly], keys: "RO",
                    differs: "Sizes reflect Martlet's data structures.",
                    does: .read(.long, .namedKeys, .perReplica(.memoryUsage), misses: .none),
                    sharded: .memoryUsage, body: .read(usage)),
            ]),
    ]
}
