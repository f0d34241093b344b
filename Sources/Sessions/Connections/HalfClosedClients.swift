import Primitives

/// Clients that have closed their sending side. Each gets the replies that it is owed, and is then closed (RFC 9293, 3.6.1).
package struct HalfClosedClients: Sendable {
    /// How long a blocked client is kept if its shard doesn't confirm the cancellation.
    private static let graceMilliseconds = 1000

    private var clients: [(session: SessionReference, since: Instant)] = []

    package init() {}

    package var isEmpty: Bool { clients.isEmpty }

    package mutating func add(_ session: SessionReference, now: Instant) {
        clients.append((session, now))
    }

    /// Closes the clients to which no further reply will come.
    package mutating func closeAnswered(
        now: Instant, in connections: inout Connections, into outbox: inout Outbox
    ) {
        clients.removeAll { client in
            guard let index = connections.session(client.session) else { return true }
            let isOverdue =
                now.milliseconds(since: client.since) >= Self.graceMilliseconds
                && connections[index].pendingReplyCount == 1
                && (connections[index].waitsToBeServed || connections[index].waitNumber != nil)
            guard connections[index].isAnswered || isOverdue else { return false }
            connections[index].isClosing = true
            connections.finishClosing(index, into: &outbox)
            return true
        }
    }
}
