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

extension WaiterQueue {
    /// Stores the ticket for a request's reply. The queue keeps only bytes.
    package mutating func setTicket(_ ticket: ReplyTicket, of number: UInt64) {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(ticket.session.index.rawValue))
        bytes.append(littleEndian: ticket.session.generation)
        bytes.append(littleEndian: ticket.sequence)
        bytes.append(ticket.version.rawValue)
        setClient(bytes.span, of: number)
    }

    /// `nil` if the request came to another replica, or has been answered.
    package func ticket(of number: UInt64) -> ReplyTicket? {
        guard let bytes = client(of: number) else { return nil }
        var reader = ByteReader(bytes)
        guard let index = try? reader.read(UInt32.self, "session"),
            let generation = try? reader.read(UInt32.self, "generation"),
            let sequence = try? reader.read(UInt64.self, "sequence"),
            let version = (try? reader.read(UInt8.self, "version")).flatMap(RESPVersion.init)
        else { preconditionFailure("a ticket of \(bytes.count) bytes") }
        return ReplyTicket(
            session: SessionReference(index: SessionIndex(Int(index)), generation: generation),
            sequence: sequence, version: version)
    }
}
