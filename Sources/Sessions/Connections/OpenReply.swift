import RESP
import ShardState

/// Who asked for something.
package struct Requester: Sendable {
    package let session: SessionIndex
    /// The number of the reply, when it is reserved already: by the loop or node that the request came from, or
    /// before the request was sent again.
    package var sequence: UInt64?
    /// The number under which the request waited with a leader that was lost: it may be done only if that one has
    /// certainly not served it.
    package var formerWait: UInt64?

    package init(_ session: SessionIndex, sequence: UInt64? = nil, formerWait: UInt64? = nil) {
        self.session = session
        self.sequence = sequence
        self.formerWait = formerWait
    }
}

/// A reserved reply: it comes later, and is sent in the order of the session's requests.
package struct ReplyTicket: Sendable {
    package var session: SessionReference
    package var sequence: UInt64
    /// The protocol that the session spoke when it asked.
    package var version: RESPVersion

    package init(session: SessionReference, sequence: UInt64, version: RESPVersion) {
        self.session = session
        self.sequence = sequence
        self.version = version
    }
}

/// A reply that is being written into ``Connections/writer``: begun, and then ended or cancelled exactly once.
/// Meanwhile the writer may hold the session's output.
package struct OpenReply: ~Copyable {
    package enum Destination {
        /// The session is gone.
        case nowhere
        /// Nobody here gets it, but it is written for a ``ReceiptLog``.
        case receipt
        /// The session's output: no other reply is pending.
        case output
        /// The session's output, as the oldest of the reserved replies.
        case outputInTurn
        /// Behind the pending replies.
        case queue
        /// Kept until those before it have come, or sent to where the connection is.
        case reserved
        /// Like ``reserved`` or ``outputInTurn``, but in a buffer of its own.
        case large
    }

    private let destination: Destination
    private let session: SessionIndex
    private let sequence: UInt64

    package init(_ destination: Destination, of session: SessionIndex, sequence: UInt64 = 0) {
        self.destination = destination
        self.session = session
        self.sequence = sequence
    }

    /// Who gets it; `nil` when nobody here does.
    package var recipient: SessionIndex? {
        destination == .nowhere || destination == .receipt ? nil : session
    }

    deinit { Self.fail(session, sequence) }

    /// A function of its own, as the compiler warns of a `deinit` that never returns.
    private static func fail(_ session: SessionIndex, _ sequence: UInt64) {
        preconditionFailure(
            "reply \(sequence) of session \(session.rawValue) was begun and not ended")
    }

    package consuming func end() -> (Destination, session: SessionIndex, sequence: UInt64) {
        let parts = (destination, session: session, sequence: sequence)
        discard self
        return parts
    }
}
