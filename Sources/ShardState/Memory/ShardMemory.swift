import Keyspace
import Primitives

/// What a replica keeps in order to make room. No part of the state.
package struct ShardMemory {
    /// A node's request that a database gives up some bytes, as it was after an entry.
    package struct Ask {
        package var database: DatabaseID
        package var byteCount: Int
        package var index: LogIndex

        package init(database: DatabaseID, byteCount: Int, index: LogIndex) {
            self.database = database
            self.byteCount = byteCount
            self.index = index
        }
    }

    /// The databases that have keys and a policy that evicts, or a quota.
    package var databases = SortedMap<DatabaseID, DatabaseMemory>()
    package var reservations = ShardReservations()
    package var missing = MissingData()
    /// The longest queue at the last count, and whether any database had a backlog.
    package var longestQueue: (database: DatabaseID, queue: LongQueue)?
    package var hasBacklog = false
    /// On the leader, while it admits writes to a reserve.
    package var reserveShares = ReserveShares()
    /// On the leader: what it had applied when it last looked for lagging followers.
    package var lagCheckIndex = LogIndex.zero
    package var pace = RequestPace()
    /// Writes that wait for room on a node: here, or on the leader.
    package var wanted = WantedRoom()
    /// Writes that fit into what followers have told, but not after ``MemoryWatch/rise``.
    package var doubted = WantedRoom()
    /// The least that the node of a follower has lately said it can free.
    package var obtainable: (byteCount: Int, at: Instant)?
    /// Those that the leader has yet to act on.
    package var asks: [Ask] = []
    /// What the last evictions have freed, the oldest first.
    private var freed: [Ask] = []
    /// Whether one of the databases has a quota.
    package var hasQuota = false
    /// How often leaders have told this replica the uses of a database's keys to the end.
    package var toldRoundCount = 0
    /// When the replica first began to lead.
    private var ledSince: Int64?

    /// See ``EvictionView/blindUntil``.
    package var blindUntil: Int64 {
        // The first round that ends may have begun before this replica listened.
        toldRoundCount > 1 ? 0 : ledSince ?? 0
    }

    /// The first entry of a term is applied.
    package mutating func beginTerm(stamp: Int64, isLeader: Bool) {
        (asks, wanted, obtainable) = ([], WantedRoom(), nil)
        if isLeader, ledSince == nil { ledSince = stamp }
    }

    /// What was applied when memory was last counted, and when that was last found to be long past.
    private var counted: (index: LogIndex, behindAt: Instant?) = (.zero, nil)

    /// Whether the replica has just applied entries of a while ago: what it holds then says nothing of the present.
    package mutating func isBehind(applied: LogIndex, ageMilliseconds: Int64, now: Instant) -> Bool
    {
        if applied != counted.index, ageMilliseconds > 1000 { counted.behindAt = now }
        counted.index = applied
        return counted.behindAt.map { now.milliseconds(since: $0) < 200 } ?? false
    }

    /// What the replica took when memory was last counted, while it is starting.
    package var startingByteCount: Int?

    package var hasEvicted: Bool { !freed.isEmpty }

    package mutating func noteFreed(_ byteCount: Int, of database: DatabaseID, at index: LogIndex) {
        if freed.count == Self.freedCount { freed.removeFirst() }
        freed.append(Ask(database: database, byteCount: byteCount, index: index))
    }

    package mutating func add(_ ask: Ask) {
        if asks.count == Self.freedCount { asks.removeFirst() }
        asks.append(ask)
    }

    /// The most that a node still needs of a database. What was evicted after it asked counts: so it can ask again and again, and
    /// all nodes can ask for the same.
    package func askedByteCount(of database: DatabaseID) -> Int {
        let known = freed.count < Self.freedCount ? LogIndex.zero : freed[0].index
        return asks.reduce(0) { most, ask in
            guard ask.database == database, ask.index >= known else { return most }
            let since = freed.filter { $0.database == database && $0.index > ask.index }
            return max(most, since.reduce(ask.byteCount) { $0 - $1.byteCount })
        }
    }

    private static let freedCount = 64
}

/// The same for one database of the shard.
package struct DatabaseMemory {
    package var policy = EvictionPolicy.none
    /// The shard's part of the quota.
    package var allowance = Allowance()
    /// How much has to be evicted for it.
    package var shortage = 0
    /// What the writes will take that were let in under the quota and are not applied yet, by the numbers of their operations.
    package var coming = ComingBytes()
    package var wanted = WantedRoom()
    /// Above the quota.
    package var queueReserve = QueueReserve()
    /// At most so much can be evicted.
    package var evictableByteCount = 0

    /// Since when most voters of the shard have not agreed to this node's policy.
    package var lacksConsentSince: Instant?

    /// Keys that were written after the first of these entries are young, and stay: they have had no time to be read.
    private var youth = (
        since: LogIndex.zero, next: LogIndex.zero, writtenByteCount: 0, usedByteCount: 0
    )
    package var hand = KeyHand()
    /// How far the hand has gone since it last found a key that may go.
    package var fruitless = (lookCount: 0, roundCount: 0)
    /// When it has last been round without finding any, and how many it took for candidates then.
    package var exhausted: (at: Instant, evictableCount: Int)?
    package var spread = KeySpread()

    /// The walk that tells the followers of reads: where it is, and when this round and the last one began.
    package var usesHand = KeyHand()
    package var usesRounds: (present: Int64, last: Int64) = (0, 0)
    /// How many keys it may look at.
    package var usesCredit = 0.0

    package init() {}

    package var youngSince: LogIndex { youth.since }

    /// Lets keys grow old as others are written: the young ones take 2.5 to 5 % of the bytes that may go.
    package mutating func age(written: Int, used: Int, of byteCount: Int, index: LogIndex) {
        youth.usedByteCount = min(youth.usedByteCount, used)
        // Small requests may make large values: then the growth tells more, with what was evicted for it.
        guard max(written - youth.writtenByteCount, used - youth.usedByteCount) > byteCount / 40
        else { return }
        youth = (youth.next, index, written, used)
    }

    package mutating func noteEvicted(keyCount: Int, byteCount: Int) {
        spread.evictedCount += keyCount
        youth.usedByteCount -= byteCount
        shortage -= byteCount
    }

    /// All keys are old from now on.
    package mutating func endYouth(at index: LogIndex) {
        (youth.since, youth.next) = (index, index)
    }
}

/// What writes will take that are on their way into the log.
package struct ComingBytes {
    package private(set) var total = 0
    /// Up to an operation of the shard, the oldest first; and behind the last of these.
    private var parts: [(operation: UInt64, byteCount: Int)] = []
    private var latest = 0

    package mutating func add(_ byteCount: Int) {
        total += byteCount
        latest += byteCount
    }

    /// Forgets the writes up to the operation `resolved`; `last` is the shard's last one.
    package mutating func forget(through resolved: UInt64, last: UInt64) {
        if latest > 0 { parts.append((last, latest)) }
        latest = 0
        parts.removeAll { $0.operation <= resolved }
        total = parts.reduce(0) { $0 + $1.byteCount }
    }
}

/// How the worth of the keys is spread that a database may lose.
package struct KeySpread {
    package static let sampleCount = 128

    /// The lowest first; the higher ones in groups.
    package private(set) var points: [KeyWorth] = []
    package private(set) var measuredAt: Instant?
    /// How many keys have gone since.
    package var evictedCount = 0

    package init() {}

    package init(_ samples: [KeyWorth], now: Instant) {
        measuredAt = now
        for (rank, sample) in samples.sorted(by: { $0.worth < $1.worth }).enumerated() {
            guard rank > 16, rank % 8 != 0 else {
                points.append(sample)
                continue
            }
            points[points.count - 1].keyCount += sample.keyCount
            points[points.count - 1].byteCount += sample.byteCount
        }
    }

    /// The worth that a tenth of the keys don't exceed; `points` are sorted.
    package static func featureVersion(of points: [KeyWorth]) -> Int {
        var rest = points.reduce(0) { $0 + $1.keyCount } / 10
        return points.first {
            rest -= $0.keyCount
            return rest <= 0
        }?.worth ?? .max
    }
}

/// How long a shard takes to get as many requests as it has keys. Half-lives are multiples of that, so that they fit small and
/// large caches, busy and quiet ones.
package struct RequestPace {
    package private(set) var turnaroundMilliseconds: Int?
    /// By the periods that are over.
    private var measured: Int?
    private var period: (start: Instant, requestCount: Int, length: Int)?
    /// The reads that the walk for the followers has had its credit for.
    package var creditedReadCount = 0

    package mutating func measure(requestCount: Int, keyCount: Int, now: Instant) {
        if let period, keyCount > 0 {
            let count = max(requestCount - period.requestCount, period.length)
            let time = now.milliseconds(since: period.start) * keyCount / count
            let isOver = requestCount - period.requestCount >= period.length
            if isOver { measured = ((measured ?? time) + time) / 2 }
            // While requests pause, keys must not cool as if they went on.
            turnaroundMilliseconds = measured.map { max($0, time, 250) }
            guard isOver else { return }
        }
        period = (now, requestCount, max(keyCount, 1000))
    }

    /// Takes over the leader's, which sees the reads too.
    package mutating func adopt(turnaroundMilliseconds time: Int) {
        (turnaroundMilliseconds, measured, period) = (time, time, nil)
    }

    /// How many turnarounds the half-life of a policy is.
    package static func turnaroundCount(of policy: EvictionPolicy) -> Int {
        policy == .allKeysLFU || policy == .volatileLFU ? 10 : 3
    }

    package func halfLife(of policy: EvictionPolicy) -> HalfLife {
        turnaroundMilliseconds.map { HalfLife(milliseconds: $0 * Self.turnaroundCount(of: policy)) }
            ?? .standard
    }
}
