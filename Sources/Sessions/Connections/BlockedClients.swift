import HeapModule
import Keyspace
import Primitives
import ShardState

/// Schedules the timeouts of an event loop's blocked requests, and the retries of its blocked reads. The requests themselves
/// are in each shard's ``BlockedClientQueue``s.
///
/// Invariants: a line has at most one pending wakeup. Only writes have a grace period, since only they end by a log entry.
package struct BlockedClients: ~Copyable {
    package enum Timeout: Equatable {
        /// The client's timeout has passed. For a write, a grace period has started.
        case expired(WaitingPlace)
        /// The grace period has passed too, and no log entry has ended the wait.
        case unresolved(WaitingPlace)
    }

    private struct Deadline: Comparable {
        let time: Instant
        let place: WaitingPlace
        var endsGrace = false

        static func < (left: Self, right: Self) -> Bool { left.time < right.time }
    }

    /// How many requests one change serves before other clients have their turn.
    package static var batchLimit: Int { 500 }

    private var deadlines = Heap<Deadline>()
    /// How many waits have ended whose deadlines may still be in the heap.
    private var endedCount = 0
    private var wakeups: [ReadWakeup] = []

    package init() {}

    /// Whether no timeout or wakeup is pending.
    package var isIdle: Bool { deadlines.isEmpty && wakeups.isEmpty }

    // MARK: Timeouts

    /// Starts a request's timeout; 0 blocks forever.
    package mutating func add(_ place: WaitingPlace, milliseconds: Int64, now: Instant) {
        guard milliseconds > 0 else { return }
        let time = now.advanced(milliseconds: Int(min(milliseconds, longestTimeout)))
        deadlines.insert(Deadline(time: time, place: place))
    }

    /// Removes the earliest due timeout of a request that is still blocked.
    package mutating func nextTimeout(
        now: Instant, graceEnd: Instant, isBlocked: (WaitingPlace) -> Bool
    ) -> Timeout? {
        while let first = deadlines.min, first.time <= now {
            deadlines.removeMin()
            guard isBlocked(first.place) else { continue }
            if first.endsGrace { return .unresolved(first.place) }
            if !first.place.isRead { grantGrace(to: first.place, until: graceEnd) }
            return .expired(first.place)
        }
        return nil
    }

    package mutating func grantGrace(to place: WaitingPlace, until end: Instant) {
        precondition(!place.isRead, "a read has no grace period")
        deadlines.insert(Deadline(time: end, place: place, endsGrace: true))
    }

    /// Records that a wait has ended, and drops stale deadlines once they may be the majority.
    package mutating func noteEnd(isBlocked: (WaitingPlace) -> Bool) {
        endedCount += 1
        guard endedCount > 64, endedCount > deadlines.count / 2 else { return }
        endedCount = 0
        deadlines = Heap(deadlines.unordered.filter { isBlocked($0.place) })
    }

    // MARK: Wakeups

    /// Returns the wakeup to run for a line whose key has changed; `nil` if a pending one will cover the change.
    package mutating func wake(_ line: UInt64, on shard: ShardIndex) -> ReadWakeup? {
        guard let index = wakeups.firstIndex(where: { $0.shard == shard && $0.line == line })
        else { return ReadWakeup(shard: shard, line: line) }
        // There is one more to take: the next read needn't wait for the end of the pause.
        if wakeups[index].pausedUntil != nil { return wakeups.remove(at: index) }
        wakeups[index].mustRepeat = true
        return nil
    }

    /// Keeps a wakeup for a later turn, unless it is finished.
    package mutating func postpone(_ wakeup: ReadWakeup) {
        guard !wakeup.isFinished else { return }
        assert(!wakeups.contains { $0.shard == wakeup.shard && $0.line == wakeup.line })
        wakeups.append(wakeup)
        wakeups[wakeups.count - 1].budget = Self.batchLimit
    }

    package var hasWakeups: Bool { @inline(__always) get { !wakeups.isEmpty } }

    @inline(__always)
    package func hasRunnableWakeup(isAvailable: (ShardIndex) -> Bool) -> Bool {
        wakeups.contains { $0.pausedUntil == nil && isAvailable($0.shard) }
    }

    package mutating func takeWakeups() -> [ReadWakeup] { exchange(&wakeups, with: []) }
}

/// A pass over the blocked reads of one line, oldest first. It yields to other clients after each batch.
package struct ReadWakeup {
    package let shard: ShardIndex
    fileprivate let line: UInt64
    /// By the shard's clock, in milliseconds.
    fileprivate var pausedUntil: Int64?
    /// The number of the last read that was tried.
    fileprivate var last: UInt64 = 0
    /// Whether the key has changed again during the pass.
    fileprivate var mustRepeat = false
    fileprivate var isFinished = false
    fileprivate var budget = BlockedClients.batchLimit

    package func isDue(at present: Int64) -> Bool { pausedUntil ?? 0 <= present }

    /// The next read to retry; `nil` ends this turn. A repeat starts only after the last read, so that none starves.
    package mutating func next(in queue: borrowing BlockedClientQueue) -> UInt64? {
        guard budget > 0, !isFinished else { return nil }
        (budget, pausedUntil) = (budget - 1, nil)
        let number = queue.next(in: line, after: last)
        if let number { last = number } else { endPass() }
        return number
    }

    /// Takes the outcome of a read that competes for something that only one client will take (``CommandReport/Wait/line``).
    /// After a served one, the next waits for another change or a short pause. After an unserved one, the rest would fail too.
    package mutating func pace(wasServed: Bool, at present: Int64) {
        if wasServed { (pausedUntil, budget) = (present + wakeupPause, 0) } else { endPass() }
    }

    private mutating func endPass() { (isFinished, mustRepeat, last) = (!mustRepeat, false, 0) }
}

/// How long a served client gets to take what it waited for, in milliseconds.
private let wakeupPause: Int64 = 2
/// Thirty years, in milliseconds.
private let longestTimeout: Int64 = 30 * 365 * 86_400_000
