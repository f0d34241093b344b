/// One attempt of a client at one operation: when it was sent, and its outcome.
package struct HistoryEntry: Codable, Equatable, Sendable {
    package var client: Int
    package var operation: Operation
    /// When the client sent it, in virtual nanoseconds.
    package var invoked: UInt64
    /// When the client had the reply; ``openEnd`` while the outcome is unknown.
    package var returned = Self.openEnd
    /// `nil` while the outcome is unknown: it may have happened, may still happen, or never will.
    package var reply: Reply?
    /// The place in the same history of the command before it on the same connection, when both
    /// were sent together: it must take effect first.
    package var predecessor: Int?
    /// Whether a reply said that it was not done: then it must have no effect, now or later.
    package var isRefused = false
    /// What the client was told, where the outcome counts as unknown because a power cut may have undone it.
    package var revoked: Outcome?

    package struct Outcome: Codable, Equatable, Sendable {
        package var reply: Reply
        package var returned: UInt64
    }

    package static let openEnd = UInt64.max

    package var isKnown: Bool { reply != nil }

    /// Makes the outcome unknown: see ``revoked``.
    package mutating func revoke() {
        revoked = reply.map { Outcome(reply: $0, returned: returned) }
        reply = nil
        returned = Self.openEnd
    }
}

extension HistoryEntry: CustomStringConvertible {
    package var description: String { text(names: [.ascii("a"), .ascii("b"), .ascii("c")]) }

    /// One line with the client, when it sent the request and had the reply in microseconds, and both.
    ///
    /// - Parameter names: Those of the partition's keys.
    /// - Returns: The line.
    package func text(names: [[UInt8]]) -> String {
        let end = returned == Self.openEnd ? "…" : "\(returned / 1_000)"
        return "client \(client) [\(invoked / 1_000) \(end)] \(operation.text(names: names)) → "
            + (isRefused ? "refused" : reply?.description ?? "unknown")
    }
}
