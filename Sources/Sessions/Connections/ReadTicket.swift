/// Dates a request without a clock. Requests that an event loop receives between two heartbeat rounds share a ticket.
///
/// A leader may answer a request from its applied state once a quorum has answered a round that was sent after the ticket was issued.
package struct ReadTicket: Comparable, Sendable {
    private let number: UInt64

    /// For a request whose own sender has completed the quorum.
    package static var confirmed: Self { Self(number: 0) }
    package static var first: Self { Self(number: 1) }
    /// For a request that may have arrived just now.
    package static var unissued: Self { Self(number: .max) }

    package var next: Self { Self(number: number + 1) }

    package static func < (left: Self, right: Self) -> Bool { left.number < right.number }
}

/// The part of a client's input that has a ``ReadTicket``, because its first request had to wait for a heartbeat round.
///
/// Invariant: a ticket never covers bytes that arrived after it was issued, nor a request that must follow a reply from elsewhere.
/// That reply could be newer than the round.
package struct HeldInput: Sendable {
    package let ticket: ReadTicket
    /// The session's ``Session/receivedByteCount`` when the ticket was issued.
    package let end: Int
}
