import Primitives
import ShardState

/// An event loop's share of `maxmemory-clients` (docs/internals/networking.md).
///
/// Requests and replies are counted apart, so that stalled writers can't starve readers, nor the reverse. When the budget is exceeded,
/// the kind that has more than half of it waits, and its stalled holders are closed.
///
/// Invariants: the pools are the sums of the accounts, in which a ``SharedMessage`` appears once for each holder. While requests are held, ``review(now:)`` keeps admitting them in turn.
package struct ClientBudget: Sendable {
    /// A client with less than this in each direction is not counted, and never waits or is closed.
    package static var smallByteCount: Int { 16 << 10 }
    /// The largest buffer that a client keeps for its next request or reply.
    package static var keptByteCount: Int { 32 << 10 }
    private static var patienceMilliseconds: Int { 2000 }
    /// Once the oldest held client has waited this long, those in line are likely to stall too, and smaller requests no longer wait for all of them.
    static var longWaitMilliseconds: Int { 1000 }
    private static var leastPatienceMilliseconds: Int { 20 }
    /// An admitted client that is silent for this long loses the room that was promised to it, so that stalled ones don't block the line.
    private static var promiseMilliseconds: Int { 100 }
    /// How much longer a client may stall if the node holds its input, or if it may have taken a job.
    private static var leniency: Int { 5 }

    /// The state of a client's buffers.
    struct Use: Sendable {
        var requestByteCount = 0
        var replyByteCount = 0
        /// The part of the replies that it has not asked for.
        var pushByteCount = 0
        /// All bytes so far in each direction, which show progress.
        var receivedByteCount = 0
        var deliveredByteCount = 0
        /// Whether the node waits for the client to send, or to read.
        var isInputAwaited = false
        var isOutputUnread = false
        /// Whether its input is not being read, although it may have more to send.
        var isHeld = false
        /// The size that its held request is known to reach.
        var awaitedByteCount = 0

        /// Many clients read only when they have sent their whole pipeline.
        fileprivate var maySend: Bool { isInputAwaited || isHeld || isOutputUnread }

        var isSmall: Bool { max(requestByteCount, replyByteCount) <= ClientBudget.smallByteCount }
    }

    private struct Account: Sendable {
        var use = Use()
        var isListed = false
        /// Whether its present request may be read although the budget is exceeded.
        var isAdmitted = false
        /// The size that its request was expected to reach when it was last admitted.
        var expectedByteCount = 0
        /// The first review after it last made progress, or had none to make; `nil` until that review.
        var receivedAt: Instant?
        var deliveredAt: Instant?
    }

    private struct Pool: Sendable {
        var byteCount = 0
        /// Too high between a client's release and the next review.
        var largestByteCount = 0
        /// What the accounts include more than once.
        var duplicateByteCount = 0

        mutating func replace(_ former: Int, by present: Int) {
            byteCount += present - former
            largestByteCount = max(largestByteCount, present)
        }
    }

    private var ownLimit = Int.max
    /// With what it has borrowed.
    private var limit = Int.max
    private var sparesLargest = true
    private var accounts: [Account] = []
    /// The sessions that had an account since the last review, oldest first.
    private(set) var holders: [SessionIndex] = []
    private var (requests, replies) = (Pool(), Pool())
    /// Which end of a long line was admitted last.
    private var turn = 0

    /// Whether only admitted clients' large requests are read.
    package private(set) var holdsRequests = false
    /// Whether large replies must wait.
    package private(set) var holdsReplies = false

    package var isExceeded: Bool { holdsRequests || holdsReplies }

    /// By how much the sum of all clients' output exceeds its memory.
    package var duplicateByteCount: Int { replies.duplicateByteCount }

    /// With `sparesLargest`, one request and one reply of any size lie outside the budget.
    package mutating func setLimit(_ byteCount: Int, sparesLargest: Bool) {
        (ownLimit, limit, self.sparesLargest) = (byteCount, byteCount, sparesLargest)
        compareWithLimit()
    }

    /// Raises an automatic limit towards `byteCount` by memory that the data leaves free.
    package mutating func borrow(freeByteCount: Int, upTo byteCount: Int) {
        guard sparesLargest, ownLimit < byteCount else { return }
        limit = ownLimit + min(max(0, freeByteCount), byteCount - ownLimit)
        compareWithLimit()
    }

    /// How much of its usual size a cache may keep. It makes room as the clients use up their budget.
    package func allowance(forCacheOf byteCount: Int) -> Int {
        let used = counted(requests) + counted(replies)
        guard used > 0 else { return byteCount }
        let fraction = min(1, Double(used) / Double(max(1, limit)))
        return byteCount - min(2 * used, Int(Double(byteCount / 8 * 7) * fraction))
    }

    /// Takes a change that ``OutputChunks`` has reported. The client must be recorded afterwards.
    mutating func addDuplicates(_ byteCount: Int) {
        replies.duplicateByteCount += byteCount
        assert(replies.duplicateByteCount >= 0, "more duplicates have left than were added")
    }

    func holdsInput(of index: SessionIndex) -> Bool {
        guard holdsRequests, index.rawValue < accounts.count else { return false }
        let account = accounts[index.rawValue]
        return !account.isAdmitted && account.use.requestByteCount > Self.smallByteCount
    }

    /// Updates a client's account. A small use closes it.
    mutating func record(_ use: Use, of index: SessionIndex) {
        while accounts.count <= index.rawValue { accounts.append(Account()) }
        let use = use.isSmall ? Use() : use
        var account = accounts[index.rawValue]
        let former = exchange(&account.use, with: use)
        requests.replace(former.requestByteCount, by: use.requestByteCount)
        replies.replace(former.replyByteCount, by: use.replyByteCount)
        if use.requestByteCount < former.requestByteCount { account.isAdmitted = false }
        let hasReceived = use.receivedByteCount != former.receivedByteCount
        if hasReceived || !former.isInputAwaited && use.isInputAwaited { account.receivedAt = nil }
        let isSendingPipeline =
            hasReceived && use.requestByteCount > former.requestByteCount && use.pushByteCount == 0
        if !former.isOutputUnread || use.deliveredByteCount != former.deliveredByteCount
            || isSendingPipeline
        {
            account.deliveredAt = nil
        }
        if !account.isListed, !use.isSmall {
            account.isListed = true
            holders.append(index)
        }
        accounts[index.rawValue] = account
        compareWithLimit()
    }

    /// Drops closed accounts, and admits a held request unless an admitted one is arriving: the oldest, or in a long line by turns the
    /// oldest, the smallest and the newest. All holders must be recorded first.
    mutating func review(now: Instant) {
        (requests.largestByteCount, replies.largestByteCount) = (0, 0)
        var (keptCount, admittedByteCount, promisedByteCount, isArriving) = (0, 0, 0, false)
        var held: (oldest: SessionIndex, smallest: SessionIndex, newest: SessionIndex)?
        var largestAdmitted: (index: SessionIndex, byteCount: Int)?
        for position in holders.indices {
            let index = holders[position]
            var account = accounts[index.rawValue]
            guard !account.use.isSmall else {
                accounts[index.rawValue] = Account()
                continue
            }
            let receivedAt = account.receivedAt ?? now
            (account.receivedAt, account.deliveredAt) = (receivedAt, account.deliveredAt ?? now)
            accounts[index.rawValue] = account
            holders[keptCount] = index
            keptCount += 1
            requests.largestByteCount = max(requests.largestByteCount, account.use.requestByteCount)
            replies.largestByteCount = max(replies.largestByteCount, account.use.replyByteCount)
            if account.isAdmitted, account.use.maySend {
                admittedByteCount += account.use.requestByteCount
                if account.use.requestByteCount > largestAdmitted?.byteCount ?? 0 {
                    largestAdmitted = (index, account.use.requestByteCount)
                }
                let silence = now.milliseconds(since: receivedAt)
                if silence < Self.leastPatienceMilliseconds { isArriving = true }
                let expected = silence < Self.promiseMilliseconds ? account.expectedByteCount : 0
                promisedByteCount += max(account.use.requestByteCount, expected)
            } else if account.use.isHeld {
                let smallest = held?.smallest ?? index
                let isSmaller =
                    account.use.awaitedByteCount <= accounts[smallest.rawValue].use.awaitedByteCount
                held = (held?.oldest ?? index, isSmaller ? index : smallest, index)
            }
        }
        holders.removeLast(holders.count - keptCount)
        assert(
            requests.byteCount
                == holders.reduce(0) { $0 + accounts[$1.rawValue].use.requestByteCount },
            "the pool of requests is not the sum of the accounts")
        compareWithLimit()
        // Clients that were admitted while the others were silent may all have gone on since.
        if let largestAdmitted, admittedByteCount - largestAdmitted.byteCount > limit {
            for index in holders
            where index != largestAdmitted.index && accounts[index.rawValue].use.maySend {
                accounts[index.rawValue].isAdmitted = false
            }
        }
        // Whole requests that wait for their shard will make room, and admitting more would only lengthen that line.
        guard let held, !isArriving, promisedByteCount <= limit / 2, waitingByteCount <= limit / 2
        else { return }
        let wait = now.milliseconds(since: accounts[held.oldest.rawValue].receivedAt ?? now)
        turn = wait >= Self.longWaitMilliseconds ? (turn + 1) % 3 : 0
        let next = [held.oldest, held.smallest, held.newest][turn]
        (accounts[next.rawValue].isAdmitted, accounts[next.rawValue].receivedAt) = (true, now)
        // It may read only when it has sent the rest, so its wait was no stall.
        accounts[next.rawValue].deliveredAt = now
        // Capped, so that one slow sender of a huge request doesn't keep all others out.
        let use = accounts[next.rawValue].use
        accounts[next.rawValue].expectedByteCount = min(
            use.awaitedByteCount, use.requestByteCount + limit / 16)
    }

    /// Closes the accounts of stalled clients, the longest stalled first, until the budget is met. `release` gives up a client's shared
    /// messages, and returns the change in duplicates.
    mutating func takeStalled(
        now: Instant, mayHoldJob: (SessionIndex) -> Bool, release: (SessionIndex) -> Int
    ) -> [(index: SessionIndex, byteCount: Int)] {
        let messagePatience = messagePatienceMilliseconds
        var stalled: [(index: SessionIndex, since: Instant)] = []
        for index in holders {
            let account = accounts[index.rawValue]
            let (receivedAt, deliveredAt) = (account.receivedAt ?? now, account.deliveredAt ?? now)
            var patience =
                account.use.pushByteCount > Self.smallByteCount
                ? messagePatience : Self.patienceMilliseconds
            if account.use.isHeld || mayHoldJob(index) { patience *= Self.leniency }
            if account.use.isOutputUnread, now.milliseconds(since: deliveredAt) >= patience {
                stalled.append((index, deliveredAt))
            } else if account.use.isInputAwaited,
                now.milliseconds(since: receivedAt) >= Self.patienceMilliseconds
            {
                stalled.append((index, receivedAt))
            }
        }
        var closed: [(index: SessionIndex, byteCount: Int)] = []
        for (index, _) in stalled.sorted(by: { $0.since < $1.since }) {
            let use = accounts[index.rawValue].use
            // A held request gets its turn, however long the line is.
            let isInLine = use.isHeld && !accounts[index.rawValue].isAdmitted
            guard
                holdsReplies && use.replyByteCount > Self.smallByteCount
                    || holdsRequests && use.requestByteCount > Self.smallByteCount && !isInLine
            else { continue }
            closed.append((index, use.requestByteCount + use.replyByteCount))
            addDuplicates(release(index))
            record(Use(), of: index)
        }
        return closed
    }

    /// Messages can't wait, so the patience with their readers shrinks with the cube of the ratio of unread messages to their room:
    /// what the other buffers leave of the budget, and at least a quarter.
    private var messagePatienceMilliseconds: Int {
        var messages = Pool(duplicateByteCount: replies.duplicateByteCount)
        for index in holders { messages.replace(0, by: accounts[index.rawValue].use.pushByteCount) }
        let others = max(0, counted(requests) + counted(replies) - counted(messages))
        let room = max(1, limit / 4, limit - others)
        let excess = max(1, Double(counted(messages)) / Double(room))
        return max(
            Self.leastPatienceMilliseconds,
            Int(Double(Self.patienceMilliseconds) / (excess * excess * excess)))
    }

    /// Of admitted requests that have arrived completely.
    private var waitingByteCount: Int {
        holders.reduce(0) { sum, index in
            let account = accounts[index.rawValue]
            let isWaiting = account.isAdmitted && !account.use.maySend
            return isWaiting ? sum + account.use.requestByteCount : sum
        }
    }

    private func counted(_ pool: Pool) -> Int {
        max(
            0,
            pool.byteCount - pool.duplicateByteCount - (sparesLargest ? pool.largestByteCount : 0))
    }

    private mutating func compareWithLimit() {
        let (requests, replies) = (counted(requests), counted(replies))
        holdsRequests = requests + replies > limit && requests > limit / 2
        holdsReplies = requests + replies > limit && replies > limit / 2
    }
}
