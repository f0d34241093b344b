import Keyspace
import Primitives
import RESP
import ShardState

/// Where a session's request waits: the session asks for nothing else meanwhile.
package struct WaitingPlace: Equatable, Sendable {
    package let shard: ShardIndex
    /// Its number in the shard's queue.
    package let number: UInt64
    /// Whether it is a read, which waits on the leader alone.
    package let isRead: Bool

    package init(shard: ShardIndex, number: UInt64, isRead: Bool) {
        self.shard = shard
        self.number = number
        self.isRead = isRead
    }
}

/// Why a request waits no longer, though nothing has served it. Written to the log: append only.
package enum WaitEnding: UInt8, Sendable {
    /// Its time is over: it is answered as if it had not asked to wait.
    case timeOut = 0
    /// `CLIENT UNBLOCK … ERROR`.
    case error = 1
    /// It is cancelled: its client is gone or may no longer send it, or the client's node is silent.
    case gone = 2
    /// Nothing ends. An entry has served many requests, and the next ones for the same key have their turn: the hash of
    /// the key stands in the place of a request's number.
    case nextTurn = 3
}

extension BlockedClientQueue {
    /// Stores the ticket for a request's reply.
    package mutating func setTicket(_ ticket: ReplyTicket, of number: UInt64) {
        let session =
            UInt64(ticket.session.index.rawValue) << 32 | UInt64(ticket.session.generation)
        setClient((session, ticket.sequence, ticket.version.rawValue), of: number)
    }

    /// `nil` if the request came to another replica, or has been answered.
    package func ticket(of number: UInt64) -> ReplyTicket? {
        guard let client = client(of: number) else { return nil }
        guard let version = RESPVersion(rawValue: client.version) else {
            preconditionFailure("a ticket for RESP\(client.version)")
        }
        let session = SessionReference(
            index: SessionIndex(Int(client.session >> 32)),
            generation: UInt32(truncatingIfNeeded: client.session))
        return ReplyTicket(session: session, sequence: client.sequence, version: version)
    }
}
