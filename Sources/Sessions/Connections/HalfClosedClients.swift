import Primitives
import ShardState

/// Clients that send nothing more, and whose received requests still run.
///
/// A client that has closed its sending side gets the replies that it is owed, and is then closed (RFC 9293, 3.6.1). If the socket is
/// gone too, the replies are discarded, and the session lasts at most ``disconnectedMilliseconds``.
package struct HalfClosedClients: Sendable {
    private struct Client {
        let session: SessionReference
        let disconnectedAt: Instant?
        /// The number of the oldest pending reply, and since when it has been the oldest.
        var head: UInt64
        var since: Instant
    }

    /// How long a `WAIT` may take, or a blocking request whose shard doesn't confirm the cancellation.
    private static let graceMilliseconds = 1000
    private static let disconnectedMilliseconds = 60_000

    /// A client that half-closes and then disconnects is listed twice.
    private var clients: [Client] = []
    private var warnedAt: Instant?

    package init() {}

    package var isEmpty: Bool { clients.isEmpty }

    package mutating func add(
        _ index: SessionIndex, isDisconnected: Bool, now: Instant,
        in connections: borrowing Connections
    ) {
        clients.append(
            Client(
                session: connections.reference(to: index),
                disconnectedAt: isDisconnected ? now : nil,
                head: connections[index].replies.head, since: now))
    }

    /// Whether a session whose client is gone has nothing left to run.
    package static func isFinished(_ session: borrowing Session) -> Bool {
        if session.isAnswered || session.isClosing && session.hasNoPendingReplies { return true }
        guard session.pendingReplyCount == 1 else { return false }
        if session.waitsToBeServed { return true }
        return session.input.isEmpty && (session.blocking.isStarted || session.waitNumber != nil)
    }

    /// Closes the clients to which no further reply will come. A pause keeps only the first `pausedLimit`: clients that time out
    /// and reconnect would otherwise reach `maxclients`, and lock out `CLIENT UNPAUSE`.
    ///
    /// - Returns: Those among them whose sessions the caller must end.
    package mutating func closeAnswered(
        pausedLimit: Int, now: Instant, in connections: inout Connections, into outbox: inout Outbox
    ) -> [SessionIndex] {
        var finished: [SessionIndex] = []
        var keptCount = 0
        for position in clients.indices {
            var client = clients[position]
            guard let index = connections.session(client.session) else { continue }
            if connections[index].replies.head != client.head {
                (client.head, client.since) = (connections[index].replies.head, now)
            }
            let isOverdue =
                now.milliseconds(since: client.since) >= Self.graceMilliseconds
                && connections[index].pendingReplyCount == 1
                && (connections[index].waitsToBeServed || connections[index].waitNumber != nil)
            if keptCount >= pausedLimit, Self.isPaused(index, now: now, in: connections) {
                if !finished.contains(index) { finished.append(index) }
                if warnedAt.map({ now.milliseconds(since: $0) >= Self.disconnectedMilliseconds })
                    ?? true
                {
                    warnedAt = now
                    outbox.log(
                        .warning,
                        "too many clients have left during CLIENT PAUSE: the requests of further ones are dropped"
                    )
                }
                continue
            }
            if let disconnectedAt = client.disconnectedAt {
                _ = connections.sendOutput(of: index) { $0.count }
                if isOverdue || Self.isFinished(connections[index]) {
                    finished.append(index)
                    continue
                }
                if now.milliseconds(since: disconnectedAt) >= Self.disconnectedMilliseconds {
                    outbox.log(
                        .warning,
                        "the client at \(connections.address(of: index)) disconnected "
                            + "\(Self.disconnectedMilliseconds / 1000) s ago: its remaining requests are dropped"
                    )
                    finished.append(index)
                    continue
                }
            } else if isOverdue || connections[index].isAnswered {
                connections[index].isClosing = true
                connections.finishClosing(index, into: &outbox)
                continue
            }
            clients[keptCount] = client
            keptCount += 1
        }
        clients.removeLast(clients.count - keptCount)
        return finished
    }

    private static func isPaused(
        _ index: SessionIndex, now: Instant, in connections: borrowing Connections
    ) -> Bool {
        if case .pause? = connections[index].waitReason { return true }
        // A forwarded script may wait at its paused leader.
        return connections[index].pendingReplyCount > 0
            && connections.clusterPause.holdsBack(.writes, now: now)
    }
}
