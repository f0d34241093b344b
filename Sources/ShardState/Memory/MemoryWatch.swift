import DequeModule
import Keyspace
import Primitives

/// What a loop has of its node's memory, in bytes, as it tells the other loops.
package struct LoopMemory: Equatable, Sendable {
    /// By the data of all replicas, what is on its way to become some, and what is still to be freed.
    package var used = 0
    /// Of that: what was removed, and is still to be freed.
    package var garbage = 0
    /// At most so much of the rest can be evicted.
    package var evictable = 0
    /// See ``WriteBursts``.
    package var burst = 0
    /// What the largest write needs that waits for room.
    package var wanted = 0
    /// Whether a replica is on its way to the present. Nothing is evicted for what it holds until then.
    package var isCatchingUp = false
    /// Whether the node's metadata has reached the present since the start. Before, the rules may be long outdated.
    package var hasPresentRules = false
    /// Whether a replica has a backlog, or may be loading one.
    package var hasBacklog = false
    /// The keys that may go; measured only while some have to.
    package var spread: [KeyWorth] = []

    package init(hasPresentRules: Bool = false, spread: [KeyWorth] = []) {
        self.hasPresentRules = hasPresentRules
        self.spread = spread
    }

    package mutating func add(_ other: Self) {
        used += other.used
        garbage += other.garbage
        evictable += other.evictable
        burst += other.burst
        wanted = max(wanted, other.wanted)
        if other.isCatchingUp { isCatchingUp = true }
        if other.hasPresentRules { hasPresentRules = true }
        if other.hasBacklog { hasBacklog = true }
    }

    /// Whether the other loops have to learn that it is no longer as `told`.
    package func differs(from told: Self, byMoreThan byteCount: Int) -> Bool {
        abs(used - told.used) > byteCount || abs(evictable - told.evictable) > byteCount
            || abs(burst - told.burst) > byteCount || (garbage == 0) != (told.garbage == 0)
            || (evictable == 0) != (told.evictable == 0) || wanted != told.wanted
            || hasPresentRules != told.hasPresentRules || isCatchingUp != told.isCatchingUp
            || hasBacklog != told.hasBacklog || spread != told.spread
    }
}

/// What a loop knows of its node's memory, in bytes.
package struct MemoryWatch: Sendable {
    /// What the data of the whole node may take.
    package var allowance = Allowance()
    package var rules = EvictionRules()
    /// What is left for writes; `Int.max` without a limit.
    package var left = Int.max
    /// ``left``, as the Raft groups were last told.
    package var leftOfShards = Int.max
    /// What would be left if all went that may go.
    package var obtainable = Int.max

    /// This loop's part, and that of all loops together.
    package var own = LoopMemory()
    package var node = LoopMemory()
    /// Those of the other loops, by their numbers.
    package var ofOtherLoops = SortedMap<Int, LoopMemory>()
    /// What this loop has last told them.
    package var told = LoopMemory()
    /// About how much the writes will take that came since memory was last counted.
    package var awaitedGrowth = 0
    package var reservations = GrowthReservations()
    package var bursts = WriteBursts()
    package var queueReserve = QueueReserve()
    package var peerReserves = PeerReserves()
    package var drainWatch = DrainWatch()
    /// By how much the node's data has grown since followers may have counted theirs. Theirs is taken to have grown as much.
    package private(set) var rise = 0
    /// How long ago that may be.
    package var riseMilliseconds = 0
    /// What was applied at the last counts, as far as each is less than all later ones.
    private var lows: Deque<(at: Instant, byteCount: Int)> = []
    /// Whether memory was counted in this turn: then writes that wait for room are tried again.
    package var isJustCounted = false
    /// Whether an eviction was applied or asked for in this turn, and whether one was applied.
    package var hasNews = false
    package var hasFreed = false
    /// When leaders were last told what is wanted and what is obtainable.
    package var noticedAt = Instant.zero
    /// When this loop last looked for lagging followers.
    package var lagCheckedAt = Instant.zero
    /// Whether the log says that it is nearly full.
    package var isScarce = false
    package var refusals = RecentRefusals()

    package init() {}

    /// 0: no limit.
    package var limit: Int { allowance.limit }

    /// Once deleted values have been freed. Jobs that move all at once count twice until then.
    package var reserveRoom: QueueReserve.Room { queueReserve.room(used: node.used - node.garbage) }

    private var margin: Int { allowance.margin(forBurst: node.burst) }

    /// How much has to be evicted on the whole node.
    package var shortage: Int {
        guard limit > 0, node.evictable > 0, !node.isCatchingUp, node.hasPresentRules else {
            return 0
        }
        // Nothing is evicted for a write that will be refused in any case.
        let wanted = node.wanted < obtainable ? node.wanted : 0
        return allowance.shortage(needed: node.used - node.garbage + wanted, margin: margin)
    }

    /// Works out what is left, after ``own`` was counted.
    package mutating func compareWithLimit() {
        node = own
        for other in ofOtherLoops.values { node.add(other) }
        (left, obtainable, awaitedGrowth, isJustCounted) = (.max, .max, 0, true)
        guard limit > 0 else { return }
        obtainable = max(0, limit - max(0, node.used - node.garbage - node.evictable))
        left = allowance.left(
            used: node.used, margin: margin, canBeMet: node.evictable > 0 && obtainable > 0)
    }

    /// Works out ``rise``. `coming`: what ``node`` counts and is not applied yet.
    package mutating func measureRise(coming: Int, now: Instant) {
        // Followers don't grow with a replica that catches up here.
        guard rules.evicts, !node.isCatchingUp else { return (rise, lows) = (0, []) }
        let used = node.used - node.garbage
        while let last = lows.last, last.byteCount >= used - coming { lows.removeLast() }
        lows.append((now, used - coming))
        while now.milliseconds(since: lows[0].at) > riseMilliseconds { lows.removeFirst() }
        rise = used - lows[0].byteCount
    }

    /// Whether writes have taken so much since the last count that the next tick would be too late.
    package var isHalfSpent: Bool { awaitedGrowth > left / 2 && rules.evicts }

    /// Whether evictions must not wait for the next tick.
    package var isPressing: Bool { shortage > left }
}

/// How much memory a node or a database may take.
package struct Allowance: Sendable {
    /// 0: no limit.
    package private(set) var limit = 0
    /// Writes go by this. It is above a limit that was lowered, and follows the evictions down: so writes go on meanwhile.
    private var ceiling = Int.max

    package init(limit: Int = 0) { self.limit = limit }

    /// How far ahead of the limit keys go, so that a burst of writes needn't wait.
    package func margin(forBurst byteCount: Int) -> Int {
        min(max(byteCount + byteCount / 2, limit / 256), limit / 16)
    }

    /// How much has to go, so that the margin is free beside what is `needed`. Then some more does, so that keys go in batches.
    package func shortage(needed: Int, margin: Int) -> Int {
        needed + margin > limit ? needed + margin - limit + margin / 8 : 0
    }

    /// What is left for writes. `canBeMet`: whether evictions can bring what is used below the limit.
    package mutating func left(used: Int, margin: Int, canBeMet: Bool) -> Int {
        ceiling = canBeMet ? max(limit, min(ceiling, used + margin)) : limit
        return left(used: used)
    }

    /// The same between two counts.
    package func left(used: Int) -> Int { max(0, ceiling - used) }
}

/// By how much the data has grown in the busiest 100 ms of the last minute or two, with what was evicted meanwhile.
package struct WriteBursts: Sendable {
    /// All that was ever evicted here.
    package var evictedByteCount = 0
    private var window = (start: Instant.zero, total: 0)
    private var minute = (start: Instant.zero, largest: 0, largestBefore: 0)

    /// `counts`: whether the growth since the last call comes from what clients write now.
    package mutating func largest(used: Int, counts: Bool, now: Instant) -> Int {
        let total = used + evictedByteCount
        if !counts { window = (now, total) }
        minute.largest = max(minute.largest, total - window.total)
        if now.milliseconds(since: window.start) >= 100 { window = (now, total) }
        if now.milliseconds(since: minute.start) >= 60_000 { minute = (now, 0, minute.largest) }
        return max(minute.largest, minute.largestBefore)
    }
}

/// Writes that wait for room.
package struct WantedRoom: Sendable {
    private var largest = (byteCount: 0, at: Instant.zero)
    /// Since when there has been none.
    package private(set) var since: Instant?

    package init() {}

    package mutating func note(_ byteCount: Int, now: Instant) {
        let present = self.byteCount(now: now)
        if present == 0 || since == nil { since = now }
        if byteCount >= present || now.milliseconds(since: largest.at) > Self.lapseMilliseconds / 2
        {
            largest = (byteCount, now)
        }
    }

    /// What the largest of them needs; 0 when none waits.
    package func byteCount(now: Instant) -> Int {
        now.milliseconds(since: largest.at) < Self.lapseMilliseconds ? largest.byteCount : 0
    }

    /// Forgets them if they fit into what is `left`, or have not asked again.
    ///
    /// - Returns: Whether there were any, and it did.
    @discardableResult
    package mutating func end(ifLeft left: Int, now: Instant) -> Bool {
        guard since != nil, byteCount(now: now) < max(left, 1) else { return false }
        self = WantedRoom()
        return true
    }

    package func waitedMilliseconds(now: Instant) -> Int {
        since.map { now.milliseconds(since: $0) } ?? 0
    }

    private static let lapseMilliseconds = 300
}
