import Primitives
import PubSub
import Sessions
import ShardState

/// Decides when a standalone client moves to its database's event loop (docs/internals/networking.md).
///
/// The client is suspended until its pending replies are complete and the ``MigrationBarrier`` is acquired. If it can't move
/// then, it continues here and is considered again later.
struct ClientMigrator {
    private struct Client {
        /// The loop of its database during its last ``readCount`` socket reads.
        var loop = 0
        var readCount = 0
        var isPinned = false
    }

    /// A migration costs as much as several forwarded requests, so clients that leave or switch databases sooner stay.
    private static let readThreshold = 16

    var barrier: MigrationBarrier
    private var clients: [Client] = []
    /// Suspended clients that wait for their pending replies.
    private var draining: [SessionReference] = []
    /// Suspended clients that wait for the barrier.
    private var departing: [SessionReference] = []

    init(loopCount: Int) { barrier = MigrationBarrier(loopCount: loopCount) }

    /// Registers a new session, which may reuse an index.
    mutating func open(_ index: SessionIndex) {
        while clients.count <= index.rawValue { clients.append(Client()) }
        clients[index.rawValue] = Client()
    }

    /// Keeps the target of a `CLIENT TRACKING … REDIRECT` on this loop, where its invalidations are sent.
    mutating func pin(_ index: SessionIndex) { clients[index.rawValue].isPinned = true }

    /// Whether a client that was suspended for its migration still has to wait.
    func holds(_ index: SessionIndex) -> Bool { clients[index.rawValue].readCount > 0 }

    /// Counts a socket read before its requests are executed, and suspends the client if it is due to move.
    @inline(never)
    mutating func noteRead(
        of index: SessionIndex, _ subscribers: borrowing Subscribers, now: Moment,
        using services: inout LoopServices
    ) {
        guard services.connections[index].waitReason == nil else { return }
        let (own, position) = (services.settings.loopIndex, index.rawValue)
        let loop = services.cluster.loop(ofDatabase: services.connections[index].database) ?? own
        if loop != clients[position].loop {
            clients[position].loop = loop
            clients[position].readCount = 0
        }
        guard loop != own else { return }
        clients[position].readCount += 1
        guard clients[position].readCount >= Self.readThreshold,
            isMovable(index, services.connections[index], subscribers)
        else { return }
        draining.append(services.connections.reference(to: index))
        services.connections.suspend(index, until: .migration, now: now)
    }

    /// Requests the barrier for the clients whose replies are complete.
    mutating func endTurn(using services: inout LoopServices) {
        guard !draining.isEmpty, barrier.mayRequest else { return }
        for client in exchange(&draining, with: []) {
            guard let index = services.connections.session(client) else { continue }
            if services.connections[index].hasNoPendingReplies {
                departing.append(client)
            } else {
                draining.append(client)
            }
        }
        if !departing.isEmpty { barrier.request(into: &services.outbox) }
    }

    /// Ends the wait of the clients for which the barrier was requested, and returns those that can move now.
    mutating func takeDepartures(
        _ connections: borrowing Connections, _ subscribers: borrowing Subscribers
    ) -> [(index: SessionIndex, loop: Int)] {
        var departures: [(index: SessionIndex, loop: Int)] = []
        for client in exchange(&departing, with: []) {
            guard let index = connections.session(client) else { continue }
            clients[index.rawValue].readCount = 0
            if barrier.isAcquired, isMovable(index, connections[index], subscribers) {
                departures.append((index, clients[index.rawValue].loop))
            }
        }
        return departures
    }

    /// Whether a ``MigratingClient`` holds all of the session's state, apart from pending replies.
    private func isMovable(
        _ index: SessionIndex, _ session: borrowing Session, _ subscribers: borrowing Subscribers
    ) -> Bool {
        guard session.takesRequests, session.isOrdinary, !session.hasInputEnded,
            !session.hasArrived, session.unsentByteCount == 0, session.muting.isIdle,
            session.transaction.watchedCount == 0, !session.transaction.hasFailed,
            session.client?.isExporting == false
        else { return false }
        return !subscribers.listens(index) && !clients[index.rawValue].isPinned
    }
}
