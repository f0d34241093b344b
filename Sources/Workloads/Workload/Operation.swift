/// One command on the keys of a partition, in the form that both the client and the model read.
///
/// A partition is one to three keys that no other partition touches, so that
/// each partition's history can be judged by itself. `key` is a place among its keys.
package enum Operation: Codable, Equatable, Sendable {
    // Strings.
    case get(key: Int)
    case set(key: Int, value: [UInt8])
    case setIfMissing(key: Int, value: [UInt8])
    /// `SET … PX`: the key lives for this many milliseconds.
    case setExpiring(key: Int, value: [UInt8], milliseconds: Int)
    /// `SET … NX PX`: what a lock is made of.
    case setExpiringIfMissing(key: Int, value: [UInt8], milliseconds: Int)
    case getAndDelete(key: Int)
    case append(key: Int, value: [UInt8])
    case increment(key: Int)
    case incrementBy(key: Int, amount: Int64)

    // Any type.
    case expire(key: Int, milliseconds: Int)
    case timeToLive(key: Int)
    case persist(key: Int)
    case delete(keys: [Int])
    case exists(keys: [Int])

    // Several strings.
    case setSeveral(keys: [Int], value: [UInt8])
    case getSeveral(keys: [Int])

    // Hashes.
    case hashSet(key: Int, field: UInt8, value: [UInt8])
    case hashGet(key: Int, field: UInt8)
    case hashGetAll(key: Int)
    case hashDelete(key: Int, field: UInt8)
    case hashIncrement(key: Int, field: UInt8, amount: Int64)

    // Transactions.
    /// `MULTI`, other operations, `EXEC`.
    indirect case transaction([Operation])
    /// `WATCH` and `GET`: the first half of a change that must not overwrite another one.
    case getWatched(key: Int)
    /// The other half, `MULTI`, `SET`, `EXEC`: it may only be done while the key is as it was seen.
    case setIfUnchanged(key: Int, seen: [UInt8]?, value: [UInt8])
    /// A transaction under `ONCE`: its client repeats it until it knows that it was done.
    indirect case once(number: Int, [Operation])
    case stream(StreamOperation)
    case rate(RateOperation)
    case cache(CacheOperation)
    case delayed(DelayedOperation)
    case lock(LockOperation)
    case queue(QueueOperation)
    case sharded(ShardedOperation)
    case collection(CollectionOperation)
    /// The words of a request of which only the replicas' states are judged.
    case any([[UInt8]])

    /// Whether the operation leaves everything as it is.
    package var isRead: Bool {
        switch self {
        case .get, .timeToLive, .exists, .getSeveral, .hashGet, .hashGetAll, .getWatched: true
        case .transaction(let operations): operations.allSatisfy(\.isRead)
        case .set, .setIfMissing, .setExpiring, .setExpiringIfMissing, .getAndDelete, .append,
            .increment, .incrementBy, .expire, .persist, .delete, .setSeveral, .hashSet,
            .hashDelete, .hashIncrement, .setIfUnchanged, .once, .cache:
            false
        case .stream(let operation): operation.isRead
        case .rate(let operation): operation.cost == 0
        case .delayed(let operation): operation.isRead
        case .lock(let operation): operation.isRead
        case .queue(let operation): operation.isRead
        case .sharded(let operation): operation.isRead
        case .collection(let operation): operation.isRead
        case .any: false
        }
    }

    /// Whether what it does depends on when it is done.
    package var hasDeadline: Bool {
        switch self {
        case .setExpiring, .setExpiringIfMissing, .expire, .stream(.claim), .rate, .cache: true
        case .transaction(let operations): operations.contains(where: \.hasDeadline)
        case .get, .set, .setIfMissing, .getAndDelete, .append, .increment, .incrementBy,
            .timeToLive, .persist, .delete, .exists, .setSeveral, .getSeveral, .hashSet, .hashGet,
            .hashGetAll, .hashDelete, .hashIncrement, .getWatched, .setIfUnchanged, .once,
            .stream, .delayed, .lock, .queue, .sharded, .collection, .any:
            false
        }
    }

    /// What is sent before the last request, which has the operation's reply.
    ///
    /// - Parameter names: The names of the partition's keys.
    /// - Returns: The arguments of each request, and its reply.
    package func preparation(names: [[UInt8]]) -> [(arguments: [[UInt8]], reply: Reply)] {
        let (ok, queued) = (Reply.simple(.ascii("OK")), Reply.simple(.ascii("QUEUED")))
        // Keys that are watched since an earlier operation may be in another slot.
        let unwatch = ([[UInt8].ascii("UNWATCH")], ok)
        let begin = ([[UInt8].ascii("MULTI")], ok)
        switch self {
        case .transaction(let operations):
            return [unwatch, begin] + operations.map { ($0.arguments(names: names), queued) }
        case .once(let number, let operations):
            // The tag of the others is in front.
            let key = names[0] + .ascii("once\(number)")
            return [
                unwatch, begin,
                ([.ascii("ONCE"), key, .ascii("PX"), .ascii("3600000")], queued),
            ] + operations.map { ($0.arguments(names: names), queued) }
        case .getWatched(let key): return [unwatch, ([.ascii("WATCH"), names[key]], ok)]
        case .setIfUnchanged(let key, _, let value):
            return [begin, ([.ascii("SET"), names[key], value], queued)]
        default: return []
        }
    }

    /// For how long the operation may wait until there is something to reply.
    package var waitMilliseconds: Int? {
        switch self {
        case .stream(let operation): operation.waitMilliseconds
        case .cache(let operation): operation.waitMilliseconds
        case .delayed(let operation): operation.waitMilliseconds
        case .lock(let operation): operation.waitMilliseconds
        case .queue(let operation): operation.waitMilliseconds
        case .sharded(let operation): operation.waitMilliseconds
        case .collection(let operation): operation.waitMilliseconds
        case .any: 200
        default: nil
        }
    }

    /// The request's arguments, the command's name first; of several requests, those of the last.
    ///
    /// - Parameter names: The names of the partition's keys.
    /// - Returns: The arguments as they go over the wire.
    package func arguments(names: [[UInt8]]) -> [[UInt8]] {
        switch self {
        case .get(let key): [.ascii("GET"), names[key]]
        case .set(let key, let value): [.ascii("SET"), names[key], value]
        case .setIfMissing(let key, let value):
            [.ascii("SET"), names[key], value, .ascii("NX")]
        case .setExpiring(let key, let value, let milliseconds):
            [.ascii("SET"), names[key], value, .ascii("PX"), .ascii("\(milliseconds)")]
        case .setExpiringIfMissing(let key, let value, let milliseconds):
            [
                .ascii("SET"), names[key], value, .ascii("NX"), .ascii("PX"),
                .ascii("\(milliseconds)"),
            ]
        case .getAndDelete(let key): [.ascii("GETDEL"), names[key]]
        case .append(let key, let value): [.ascii("APPEND"), names[key], value]
        case .increment(let key): [.ascii("INCR"), names[key]]
        case .incrementBy(let key, let amount):
            [.ascii("INCRBY"), names[key], .ascii("\(amount)")]
        case .expire(let key, let milliseconds):
            [.ascii("PEXPIRE"), names[key], .ascii("\(milliseconds)")]
        case .timeToLive(let key): [.ascii("PTTL"), names[key]]
        case .persist(let key): [.ascii("PERSIST"), names[key]]
        case .delete(let keys): [.ascii("DEL")] + keys.map { names[$0] }
        case .exists(let keys): [.ascii("EXISTS")] + keys.map { names[$0] }
        case .setSeveral(let keys, let value):
            [.ascii("MSET")] + keys.flatMap { [names[$0], value] }
        case .getSeveral(let keys): [.ascii("MGET")] + keys.map { names[$0] }
        case .hashSet(let key, let field, let value):
            [.ascii("HSET"), names[key], [field], value]
        case .hashGet(let key, let field): [.ascii("HGET"), names[key], [field]]
        case .hashGetAll(let key): [.ascii("HGETALL"), names[key]]
        case .hashDelete(let key, let field): [.ascii("HDEL"), names[key], [field]]
        case .hashIncrement(let key, let field, let amount):
            [.ascii("HINCRBY"), names[key], [field], .ascii("\(amount)")]
        case .transaction, .setIfUnchanged, .once: [.ascii("EXEC")]
        case .getWatched(let key): [.ascii("GET"), names[key]]
        case .stream(let operation): operation.arguments(names: names)
        case .rate(let operation): operation.arguments(names: names)
        case .cache(let operation): operation.arguments(names: names)
        case .delayed(let operation): operation.arguments(name: names[0])
        case .lock(let operation): operation.arguments(name: names[0])
        case .queue(let operation): operation.arguments(name: names[0])
        case .sharded(let operation): operation.arguments(name: names[0])
        case .collection(let operation): operation.arguments(names: names)
        case .any(let words): words
        }
    }

    /// All its requests as people write them.
    package func text(names: [[UInt8]]) -> String {
        (preparation(names: names).map(\.arguments) + [arguments(names: names)])
            .map { request in
                request.map { String(decoding: $0, as: UTF8.self) }.joined(separator: " ")
            }
            .joined(separator: "; ")
    }

    /// What it does on a work queue, if it is about one.
    var ofQueue: QueueOperation? {
        switch self {
        case .queue(let operation), .sharded(.queue(let operation)): operation
        default: nil
        }
    }
}

extension [UInt8] {
    package static func ascii(_ text: String) -> [UInt8] { [UInt8](text.utf8) }
}

/// The words of a request, split at spaces.
func words(_ text: String) -> [[UInt8]] { text.split(separator: " ").map { [UInt8]($0.utf8) } }

/// The outcomes of the operations of a run.
package struct OperationCounts: Equatable, Sendable {
    /// Operations that got their reply.
    package var done = 0
    /// Operations that were given up although every attempt was refused.
    package var refused = 0
    /// Those of them that were transactions after `WATCH` and got a redirection, so that only their watch was lost.
    package var redirected = 0
    /// Operations whose outcome their client never learnt.
    package var unknown = 0
    /// Attempts that were refused, even if a later attempt succeeded.
    package var refusedAttempts = 0

    package init() {}

    package var total: Int { done + refused + unknown }

    package static func += (left: inout Self, right: Self) {
        left.done += right.done
        left.refused += right.refused
        left.redirected += right.redirected
        left.unknown += right.unknown
        left.refusedAttempts += right.refusedAttempts
    }
}
