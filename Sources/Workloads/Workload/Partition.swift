package import Primitives

/// What a partition's operations are about.
package enum PartitionKind: UInt8, CaseIterable, Sendable {
    case register = 0
    case counter = 1
    case hash = 2
    case expiring = 3
    case several = 4
    case transactions = 5
    /// Streams that clients add to and read on in.
    case stream = 6
    /// A stream whose entries the clients share out among them.
    case group = 7
    /// A lock that the clients take in turn.
    case lock = 8
    /// A rate limit.
    case rate = 9
    /// A value that clients compute, one at a time.
    case cache = 10
    /// A stream some of whose entries come later.
    case delayed = 11
    /// Transactions that are repeated until they are known to be done.
    case once = 12
    /// A work queue, whose entries come back until they are done.
    case queue = 13
    /// A stream that is spread over the shards, and has a work queue.
    case sharded = 14
    /// Keys with which clients do whatever there are commands for.
    case anything = 15
    /// Two lists, whose elements clients wait for.
    case list = 16
    case set = 17
    case zset = 18

    /// Those of the seeds without streams.
    package static let withoutStreams: [PartitionKind] = [
        .register, .counter, .hash, .expiring, .several, .transactions,
    ]
    /// Those of the seeds that are mostly about collections.
    package static let collections: [PartitionKind] = [
        .register, .list, .list, .set, .zset, .anything, .list,
    ]
}

/// A few keys that live for a part of a seed, and what the clients did to them.
package struct Partition: Sendable {
    package let kind: PartitionKind
    /// All with the same hash tag, unless keys are spread.
    package internal(set) var names: [[UInt8]]
    package let slot: SlotID
    package let database: DatabaseID
    /// Whether it is a work queue that gives out only so many entries in a period.
    let hasRate: Bool
    /// How many operations are still to be begun before another partition takes its place.
    package var remainingCount: Int
    package var history: [HistoryEntry] = []

    /// A partition whose keys' names begin with `{prefix`.
    package init(
        number: Int, kind: PartitionKind, operationCount: Int, database: DatabaseID = .sharded,
        prefix: String = "p"
    ) {
        self.kind = kind
        let count =
            switch kind {
            case .several, .transactions, .anything: 3
            case .stream, .once, .list, .set: 2
            case .register, .counter, .hash, .expiring, .group, .lock, .rate, .cache, .delayed,
                .queue, .sharded, .zset:
                1
            }
        names = (0..<count).map { .ascii("{\(prefix)\(number)}\($0)") }
        let first = names[0]
        slot = database.slot ?? SlotID(key: first.span)
        self.database = database
        hasRate = kind == .queue && number % 2 == 1
        remainingCount = operationCount
    }

    /// The next command for a client to try.
    ///
    /// - Parameters:
    ///   - generator: Chooses it.
    ///   - serial: Raised for each value, so that no two writes write the same.
    ///   - client: Who tries it.
    /// - Returns: The command.
    package func nextOperation(
        generator: inout SeededGenerator, serial: inout Int, client: Int
    ) -> Operation {
        serial += 1
        let value = [UInt8].ascii("v\(serial)")
        switch kind {
        case .register: return Self.register(value, &generator)
        case .counter: return Self.counter(&generator)
        case .hash: return Self.hash(value, &generator)
        case .expiring: return Self.expiring(value, &generator)
        case .several: return Self.several(value, names.count, &generator)
        case .transactions: return Self.transactions(&generator)
        case .once: return Self.once(serial, &generator)
        case .stream: return .stream(nextStreamOperation(value, &generator))
        case .group: return .stream(nextGroupOperation(value, consumer: client, &generator))
        case .rate: return .rate(.next(&generator))
        case .cache: return nextCacheOperation(value, client: client, &generator)
        case .delayed: return .delayed(nextDelayedOperation(value, &generator))
        case .queue: return .queue(nextQueueOperation(value, consumer: client, &generator))
        case .sharded:
            return .sharded(nextShardedOperation(value, client: client, &generator))
        case .lock: return nextLockOperation(owner: serial, client: client, &generator)
        case .list: return .collection(.onLists(value, &generator))
        case .set: return .collection(.onSets(&generator))
        case .zset: return .collection(.onSortedSet(&generator))
        case .anything:
            let draw = generator.chance(percent: 25) ? ScriptDrawer.draw : RequestDrawer.draw
            return .any(draw(names, serial, &generator))
        }
    }

    /// A command for a client to try that changes nothing.
    package func nextRead(generator: inout SeededGenerator) -> Operation {
        generator.choice(of: finalReads)
    }

    /// The commands that show all that the partition holds.
    package var finalReads: [Operation] {
        switch kind {
        case .register, .counter, .cache: [.get(key: 0)]
        case .hash: [.hashGetAll(key: 0)]
        case .expiring: [.timeToLive(key: 0), .get(key: 0)]
        case .several, .transactions, .once: [.getSeveral(keys: Array(names.indices))]
        case .list: names.indices.map { .collection(.range(key: $0)) }
        case .set: names.indices.map { .collection(.members(key: $0)) }
        case .zset: [.collection(.ranking)]
        case .anything: [.exists(keys: Array(names.indices))]
        case .stream: names.indices.map { .stream(.range(key: $0, isReversed: false)) }
        case .group: [.stream(.pending), .stream(.range(key: 0, isReversed: false))]
        case .rate: [.rate(RateOperation(cost: 0))]
        case .delayed: [.delayed(.scheduled), .delayed(.range)]
        case .lock: [.lock(.info)]
        // What is given up meanwhile is in one of the two.
        case .queue: [.queue(.range), .queue(.deadLetters)]
        case .sharded: [.sharded(.queue(.range)), .sharded(.length)]
        }
    }

    /// What a client tries last of all, so that the final contents are judged.
    ///
    /// A group's consumer takes all that no other one was given. One more entry shows whether a request that nobody
    /// waits for any more still takes what comes.
    func finalOperations(serial: inout Int, client: Int) -> [Operation] {
        guard kind == .group else { return finalReads }
        serial += 1
        return [
            .stream(.add(key: 0, value: .ascii("v\(serial)"))),
            .stream(.take(consumer: client, count: 1_000, milliseconds: nil)),
        ] + finalReads
    }

    private static func register(
        _ value: [UInt8], _ generator: inout SeededGenerator
    ) -> Operation {
        switch generator.below(20) {
        case 0..<7: .get(key: 0)
        case 7..<13: .set(key: 0, value: value)
        case 13..<15: .setIfMissing(key: 0, value: value)
        case 15..<17: .getAndDelete(key: 0)
        default: .append(key: 0, value: value)
        }
    }

    private static func counter(_ generator: inout SeededGenerator) -> Operation {
        switch generator.below(10) {
        case 0..<3: .get(key: 0)
        case 3..<8: .increment(key: 0)
        default: .incrementBy(key: 0, amount: Int64(generator.number(in: -20...100)))
        }
    }

    private static func hash(_ value: [UInt8], _ generator: inout SeededGenerator) -> Operation {
        let field = UInt8(ascii: "a") + UInt8(generator.below(3))
        switch generator.below(12) {
        case 0..<2: return .hashGet(key: 0, field: field)
        case 2..<5: return .hashGetAll(key: 0)
        case 5..<8: return .hashSet(key: 0, field: field, value: value)
        case 8..<10: return .hashDelete(key: 0, field: field)
        default: return .hashIncrement(key: 0, field: UInt8(ascii: "n"), amount: 1)
        }
    }

    private static func expiring(
        _ value: [UInt8], _ generator: inout SeededGenerator
    ) -> Operation {
        let milliseconds = generator.choice(of: [60, 250, 800, 2_000, 5_000])
        switch generator.below(24) {
        case 0..<11: return .get(key: 0)
        case 11..<13: return .timeToLive(key: 0)
        case 13..<16: return .setExpiring(key: 0, value: value, milliseconds: milliseconds)
        case 16..<20:
            return .setExpiringIfMissing(key: 0, value: value, milliseconds: milliseconds)
        case 20..<22: return .expire(key: 0, milliseconds: milliseconds)
        case 22: return .persist(key: 0)
        default: return .delete(keys: [0])
        }
    }

    /// Two accounts, between which amounts are moved: their sum is always 0. And a counter that clients read,
    /// and then write if it has not changed.
    private static func transactions(_ generator: inout SeededGenerator) -> Operation {
        let amount = Int64(generator.number(in: 1...100))
        switch generator.below(12) {
        case 0..<4:
            return .transaction([
                .incrementBy(key: 0, amount: -amount), .incrementBy(key: 1, amount: amount),
            ])
        case 4..<6: return .transaction([.get(key: 0), .get(key: 1)])
        case 6: return .getSeveral(keys: [0, 1])
        case 7: return .increment(key: 2)
        default: return .getWatched(key: 2)
        }
    }

    /// Two accounts as well: each amount is moved once, however often it is asked for.
    private static func once(_ number: Int, _ generator: inout SeededGenerator) -> Operation {
        let amount = Int64(generator.number(in: 1...100))
        guard generator.chance(percent: 70) else { return .getSeveral(keys: [0, 1]) }
        return .once(
            number: number,
            [.incrementBy(key: 0, amount: -amount), .incrementBy(key: 1, amount: amount)])
    }

    private static func several(
        _ value: [UInt8], _ keyCount: Int, _ generator: inout SeededGenerator
    ) -> Operation {
        var keys: [Int] = []
        for key in 0..<keyCount where generator.chance(percent: 60) { keys.append(key) }
        if keys.isEmpty { keys = [generator.below(keyCount)] }
        switch generator.below(10) {
        case 0..<3: return .getSeveral(keys: keys)
        case 3..<7: return .setSeveral(keys: keys, value: value)
        case 7: return .exists(keys: keys)
        default: return .delete(keys: keys)
        }
    }
}
