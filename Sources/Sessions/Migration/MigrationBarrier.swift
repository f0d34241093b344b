/// Keeps migrations and queries about clients apart, so that `CLIENT LIST` or `CLIENT KILL` sees each client exactly once.
///
/// A loop moves clients only while all loops defer new queries. Each mailbox is one FIFO queue for all senders. Earlier queries
/// therefore reach both loops before the client moves, and later ones afterwards. Several loops may hold the barrier at once.
package struct MigrationBarrier {
    package enum Message: Sendable {
        case request
        /// A loop with deferred queries refuses, so that overlapping migrations can't starve them.
        case response(isGranted: Bool)
        case release
    }

    private let otherLoopCount: Int
    /// This loop's request, until it is released.
    private var request: (awaitedCount: Int, isGranted: Bool)?
    /// The other loops to which this one has granted the barrier.
    private var holders: [Int] = []
    private var deferred: [(number: UInt64, query: NodeQuery)] = []

    package init(loopCount: Int) { otherLoopCount = loopCount - 1 }

    package var mayRequest: Bool { request == nil && deferred.isEmpty }

    /// Whether this loop may move clients now.
    package var isAcquired: Bool { request.map { $0.awaitedCount == 0 && $0.isGranted } ?? false }

    private var isRaised: Bool { request != nil || !holders.isEmpty }

    /// ``LoopEffect/migrateClients`` follows once all loops have responded.
    package mutating func request(into outbox: inout Outbox) {
        precondition(mayRequest, "the migration barrier is busy")
        request = (otherLoopCount, true)
        outbox.postToOtherLoops(.migration(.request))
    }

    package mutating func release(into outbox: inout Outbox) {
        request = nil
        outbox.postToOtherLoops(.migration(.release))
    }

    package mutating func receive(_ message: Message, from loop: Int, into outbox: inout Outbox) {
        switch message {
        case .request:
            if deferred.isEmpty { holders.append(loop) }
            outbox.post(.migration(.response(isGranted: deferred.isEmpty)), to: loop)
        case .response(let isGranted):
            request = request.map { ($0.awaitedCount - 1, $0.isGranted && isGranted) }
            if request?.awaitedCount == 0 { outbox.add(.migrateClients) }
        case .release: holders.removeAll { $0 == loop }
        }
    }

    // MARK: Queries

    /// Defers a query that this loop is about to send to the others, if necessary, and returns whether it did.
    package mutating func deferIfRaised(_ query: NodeQuery, number: UInt64) -> Bool {
        guard isRaised || !deferred.isEmpty else { return false }
        switch query {
        case .clientList, .killClients, .unblock, .redirect, .invalidate, .report:
            deferred.append((number, query))
            return true
        default: return false
        }
    }

    /// The deferred queries that may start now, in order.
    package mutating func takeReleasedQueries() -> [(number: UInt64, query: NodeQuery)] {
        isRaised ? [] : exchange(&deferred, with: [])
    }
}
