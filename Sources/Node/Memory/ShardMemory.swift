import Keyspace
import Primitives

/// What a replica keeps in order to make room. No part of the state.
struct ShardMemory {
    /// A node's wish that a database gives up some bytes, as it was after an entry.
    struct Ask {
        var database: DatabaseID
        var byteCount: Int
        var index: LogIndex
    }

    /// The databases that have keys and a policy that evicts, or a quota.
    var databases = SortedMap<DatabaseID, DatabaseMemory>()
    var reservations = ShardReservations()
    /// What is still to be freed of a state that a snapshot has replaced. It doesn't count toward `maxmemory`: the data has not
    /// grown, and the leader would refuse writes.
    var replacedByteCount = 0
    var pace = RequestPace()
    /// Writes that wait for room on a node: here, or on the leader.
    var wanted = WantedRoom()
    /// Writes that fit into what followers have told, but not after ``MemoryWatch/rise``.
    var doubted = WantedRoom()
    /// The least that the node of a follower has lately said it can free.
    var obtainable: (byteCount: Int, at: Instant)?
    /// Those that the leader has yet to act on.
    var asks: [Ask] = []
    /// What the last evictions have freed, the oldest first.
    private var freed: [Ask] = []
    /// Whether one of the databases has a quota.
    var hasQuota = false
    /// How often leaders have told this replica the uses of a database's keys to the end.
    var toldRoundCount = 0
    /// When the replica first began to lead.
    private var ledSince: Int64?

    /// See ``EvictionView/blindUntil``.
    var blindUntil: Int64 {
        // The first round that ends may have begun before this replica listened.
        toldRoundCount > 1 ? 0 : ledSince ?? 0
    }

    /// The first entry of a term is applied.
    mutating func beginTerm(stamp: Int64, isLeader: Bool) {
        (asks, wanted, obtainable) = ([], WantedRoom(), nil)
        if isLeader, ledSince == nil { ledSince = stamp }
    }

    /// What was applied when memory was last counted, and when that was last found to be long past.
    private var counted: (index: LogIndex, behindAt: Instant?) = (.zero, nil)

    /// Whether the replica has just applied entries of a while ago: what it holds then says nothing of the present.
    mutating func isBehind(applied: LogIndex, ageMilliseconds: Int64, now: Instant) -> Bool {
        if applied != counted.index, ageMilliseconds > 1000 { counted.behindAt = now }
        counted.index = applied
        return counted.behindAt.map { now.milliseconds(since: $0) < 200 } ?? false
    }

    /// What the replica took when memory was last counted, while it is starting.
    var startingByteCount: Int?

    var hasEvicted: Bool { !freed.isEmpty }

    mutating func noteFreed(_ byteCount: Int, of database: DatabaseID, at index: LogIndex) {
        if freed.count == Self.freedCount { freed.removeFirst() }
        freed.append(Ask(database: database, byteCount: byteCount, index: index))
    }

    mutating func add(_ ask: Ask) {
        if asks.count == Self.freedCount { asks.removeFirst() }
        asks.append(ask)
    }

    /// The most that a node still needs of a database. What was evicted after it asked counts: so it can ask again and again, and
    /// all nodes can ask for the same.
    func askedByteCount(of database: DatabaseID) -> Int {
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
struct DatabaseMemory {
    var policy = EvictionPolicy.none
    /// The shard's part of the quota.
    var allowance = Allowance()
    /// How much has to be evicted for it.
    var shortage = 0
    /// What the writes will take that were let in under the quota and are not applied yet, by the numbers of their operations.
    var coming = ComingBytes()
    var wanted = WantedRoom()
    /// At most so much can be evicted.
    var evictableByteCount = 0

    /// Since when most voters of the shard have not agreed to this node's policy.
    var lacksConsentSince: Instant?

    /// Keys that were written after the first of these entries are young, and stay: they have had no time to be read.
    private var youth = (
        since: LogIndex.zero, next: LogIndex.zero, writtenByteCount: 0, usedByteCount: 0
    )
    var hand = KeyHand()
    /// How far the hand has gone since it last found a key that may go.
    var fruitless = (lookCount: 0, roundCount: 0)
    /// When it has last been round without finding any, and how many it took for candidates then.
    var exhausted: (at: Instant, evictableCount: Int)?
    var spread = KeySpread()

    /// The walk that tells the followers of reads: where it is, and when this round and the last one began.
    var usesHand = KeyHand()
    var usesRounds: (present: Int64, last: Int64) = (0, 0)
    /// How many keys it may look at.
    var usesCredit = 0.0

    var youngSince: LogIndex { youth.since }

    /// Lets keys grow old as others are written: the young ones take 2.5 to 5 % of the bytes that may go.
    mutating func age(written: Int, used: Int, of byteCount: Int, index: LogIndex) {
        youth.usedByteCount = min(youth.usedByteCount, used)
        // Small requests may make large values: then the growth tells more, with what was evicted for it.
        guard max(written - youth.writtenByteCount, used - youth.usedByteCount) > byteCount / 40
        else { return }
        youth = (youth.next, index, written, used)
    }

    mutating func noteEvicted(keyCount: Int, byteCount: Int) {
        spread.evictedCount += keyCount
        youth.usedByteCount -= byteCount
        shortage -= byteCount
    }

    /// All keys are old from now on.
    mutating func endYouth(at index: LogIndex) { (youth.since, youth.next) = (index, index) }
}

/// What writes will take that are on their way into the log.
struct ComingBytes {
    private(set) var total = 0
    /// Up to an operation of the shard, the oldest first; and behind the last of these.
    private var parts: [(operation: UInt64, byteCount: Int)] = []
    private var latest = 0

    mutating func add(_ byteCount: Int) {
        total += byteCount
        latest += byteCount
    }

    /// Forgets the writes up to the operation `resolved`; `last` is the shard's last one.
    mutating func forget(through resolved: UInt64, last: UInt64) {
        if latest > 0 { parts.append((last, latest)) }
        latest = 0
        parts.removeAll { $0.operation <= resolved }
        total = parts.reduce(0) { $0 + $1.byteCount }
    }
}

/// How the worth of the keys is spread that a database may lose.
struct KeySpread {
    static let sampleCount = 128

    /// The lowest first; the higher ones in groups.
    private(set) var points: [KeyWorth] = []
    private(set) var measuredAt: Instant?
    /// How many keys have gone since.
    var evictedCount = 0

    init() {}

    init(_ samples: [KeyWorth], now: Instant) {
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
    static func level(of points: [KeyWorth]) -> Int {
        var rest = points.reduce(0) { $0 + $1.keyCount } / 10
        return points.first {
            rest -= $0.keyCount
            return rest <= 0
        }?.worth ?? .max
    }
}

/// How long a shard takes to get as many requests as it has keys. Half-lives are multiples of that, so that they fit small and
/// large caches, busy and quiet ones.
struct RequestPace {
    private(set) var turnaroundMilliseconds: Int?
    /// By the periods that are over.
    private var measured: Int?
    private var period: (start: Instant, requestCount: Int, length: Int)?
    /// The reads that the walk for the followers has had its credit for.
    var creditedReadCount = 0

    mutating func measure(requestCount: Int, keyCount: Int, now: Instant) {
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
    mutating func adopt(turnaroundMilliseconds time: Int) {
        (turnaroundMilliseconds, measured, period) = (time, time, nil)
    }

    /// How many turnarounds the half-life of a policy is.
    static func turnaroundCount(of policy: EvictionPolicy) -> Int {
        policy == .allKeysLFU || policy == .volatileLFU ? 10 : 3
    }

    func halfLife(of policy: EvictionPolicy) -> HalfLife {
        turnaroundMilliseconds.map { HalfLife(milliseconds: $0 * Self.turnaroundCount(of: policy)) }
            ?? .standard
    }
}
