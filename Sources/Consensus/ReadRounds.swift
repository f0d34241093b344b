import DequeModule
import Primitives

/// The heartbeat rounds of a leader: which reads wait for which, and how long the lease lasts.
struct ReadRounds: Sendable {
    private struct Sent {
        var round: UInt64
        var instant: Instant
        var promiseMilliseconds: Int
    }

    /// Rounds kept for the lease; when there are more, the oldest are not counted for it.
    private static let maxSentCount = 64

    /// The number of the last round sent; it never goes back, in any term.
    private(set) var latest: UInt64 = 0
    /// The last of them that went to all followers, and the last that didn't.
    private var latestToAll: UInt64 = 0
    private(set) var latestToNearest: UInt64 = 0
    private var latestAtTick: UInt64 = 0
    private(set) var confirmed: UInt64 = 0
    /// When the newest confirmed round was sent.
    private(set) var confirmedSent: Instant?
    /// The longest promise on which that round's lease may rely.
    private(set) var confirmedPromiseMilliseconds = 0
    /// Rounds that reads wait for, sent and not confirmed; ascending.
    private(set) var awaited: Deque<UInt64> = []
    /// Reads wait for the round after ``latest``.
    private(set) var isNextAwaited = false
    private var sent: Deque<Sent> = []
    private var promises = PromiseRequests()
    /// The last round before a pause. The next renewal of the lease says nothing about the network.
    private var pausedRound: UInt64?

    /// Called when a leadership begins or ends. Skips the number that was promised to reads which are now
    /// dropped.
    mutating func reset() {
        latest += 1
        confirmed = latest
        confirmedSent = nil
        awaited.removeAll()
        isNextAwaited = false
        sent.removeAll()
        promises = PromiseRequests()
    }

    /// Numbers a round that is being sent, and chooses the promise that it requests.
    mutating func send(at instant: Instant, toAll: Bool, _ settings: RaftSettings) -> (
        round: UInt64, promiseMilliseconds: UInt16
    ) {
        latest += 1
        if toAll { latestToAll = latest } else { latestToNearest = latest }
        if isNextAwaited {
            awaited.append(latest)
            isNextAwaited = false
        }
        if sent.count == Self.maxSentCount { sent.removeFirst() }
        let promise = promises.next(settings, now: instant)
        sent.append(Sent(round: latest, instant: instant, promiseMilliseconds: promise.relied))
        return (latest, promise.requested)
    }

    /// Called with each tick. Returns whether a round that not all followers got has been unanswered since the previous one.
    mutating func tickFindsStalledRound() -> Bool {
        defer { latestAtTick = latest }
        return awaited.first.map { latestToAll < $0 && $0 <= latestAtTick } ?? false
    }

    /// No rounds follow for a while.
    mutating func pause() { pausedRound = latest }

    /// For ``RaftFault/wakingRenewsLease``.
    mutating func forgeConfirmation(at instant: Instant) { confirmedSent = instant }

    /// Promises the next round to a read.
    mutating func awaitNext() -> UInt64 {
        isNextAwaited = true
        return latest + 1
    }

    /// A quorum has answered `round` or a later one.
    ///
    /// - Returns: Whether reads waited for it.
    mutating func confirm(_ round: UInt64, now: Instant) -> Bool {
        guard round > confirmed else { return false }
        confirmed = round
        if let confirmedSent, pausedRound == nil {
            promises.renewed(leaseFrom: confirmedSent, now: now)
        }
        // A late response to a round from before the pause doesn't end it.
        if let pausedRound, round > pausedRound { self.pausedRound = nil }
        while let first = sent.first, first.round <= round {
            confirmedSent = first.instant
            confirmedPromiseMilliseconds = first.promiseMilliseconds
            sent.removeFirst()
        }
        var hasReaders = false
        while let first = awaited.first, first <= round {
            awaited.removeFirst()
            hasReaders = true
        }
        return hasReaders
    }
}
