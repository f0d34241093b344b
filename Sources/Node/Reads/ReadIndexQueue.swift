import Consensus
import DequeModule
import Primitives

/// Numbers one follower's read index requests, and matches responses to those who wait for them.
///
/// A response covers only waiters that were added before its request was sent. After a failure the queue is closed until a probe succeeds,
/// so a lagging follower or a slow link delays reads only once.
struct ReadIndexQueue<Waiter> {
    private var waiters = Deque<(number: UInt64, since: Instant, waiter: Waiter)>()
    private var unanswered = Deque<(number: UInt64, sentAt: Instant)>()
    private var nextNumber: UInt64
    private var needsRequest = false
    private var nextProbeAt = Instant.zero
    /// Waiters with lower numbers have failed.
    private var firstValidNumber: UInt64 = 0
    private var answeredNumber: UInt64 = 0

    /// The newest one, until its waiters are taken.
    private(set) var readIndex: RaftMessage.ReadIndex?
    private(set) var isOpen = false

    /// `seed` keeps its numbers apart from those of the node's earlier processes.
    init(seed: UInt64) { nextNumber = seed >> 1 + 1 }

    var isIdle: Bool { waiters.isEmpty && unanswered.isEmpty && !needsRequest && readIndex == nil }

    /// When the oldest wait began.
    var waitsSince: Instant? { waiters.first?.since ?? unanswered.first?.sentAt }

    /// - Returns: `false` if the queue is closed. It may then probe the leader.
    mutating func add(_ waiter: Waiter, now: Instant) -> Bool {
        if isOpen { waiters.append((nextNumber, now, waiter)) }
        if isOpen || unanswered.isEmpty && now >= nextProbeAt { needsRequest = true }
        return isOpen
    }

    /// The number of the request to send now, if any.
    mutating func takeRequest(now: Instant) -> UInt64? {
        guard needsRequest else { return nil }
        if let last = unanswered.last, now.nanoseconds(since: last.sentAt) < spacingNanoseconds {
            return nil
        }
        needsRequest = false
        unanswered.append((nextNumber, now))
        nextNumber += 1
        return nextNumber - 1
    }

    /// Ignores responses that are late, repeated or meant for another process.
    mutating func receive(_ response: RaftMessage.ReadIndex?, number: UInt64, now: Instant) {
        guard let oldest = unanswered.first?.number, (oldest..<nextNumber).contains(number) else {
            return
        }
        guard let response else { return fail(now: now) }
        unanswered.removeFirst(Int(number - oldest) + 1)
        (readIndex, answeredNumber) = (response, number)
    }

    /// Gives up all waiters, and closes the queue.
    mutating func fail(now: Instant) {
        unanswered.removeAll()
        nextNumber += 1
        (firstValidNumber, needsRequest, readIndex, isOpen) = (nextNumber, false, nil, false)
        nextProbeAt = now.advanced(milliseconds: probeMilliseconds)
    }

    mutating func takeFailed() -> Waiter? {
        guard let first = waiters.first, first.number < firstValidNumber else { return nil }
        return waiters.removeFirst().waiter
    }

    /// The next waiter that ``readIndex`` covers. The replica must be at that index.
    mutating func takeCovered() -> Waiter? {
        isOpen = true
        if let first = waiters.first, first.number <= answeredNumber {
            return waiters.removeFirst().waiter
        }
        readIndex = nil
        return nil
    }
}

private let probeMilliseconds = 20
/// A request waits this long for the response to the previous one. Batches then grow on a fast network, and overlap on a slow one.
private let spacingNanoseconds: UInt64 = 500_000
