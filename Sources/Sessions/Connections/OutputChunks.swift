import DequeModule

/// A client's output up to the end of its latest large reply or message. Each chunk stays where it is until it is sent: copying hundreds
/// of megabytes would stall the event loop into an election.
///
/// Methods that return a number return the change in the ``ClientBudget``'s duplicates.
///
/// Invariant: while the budget counts this output, it is one counted holder of each of its messages.
package struct OutputChunks: Sendable {
    /// A reply of this size is large.
    static var largeByteCount: Int { 1 << 20 }

    private var chunks = Deque<(bytes: [UInt8], message: SharedMessage?)>()
    private var isCounted = false
    package private(set) var byteCount = 0

    package var first: [UInt8]? { chunks.first?.bytes }

    package mutating func append(_ chunk: [UInt8]) {
        if !chunk.isEmpty { chunks.append((chunk, nil)) }
        byteCount += chunk.count
    }

    mutating func append(_ message: SharedMessage) -> Int {
        chunks.append((message.bytes, message))
        byteCount += message.bytes.count
        return isCounted ? message.countHolder(true) : 0
    }

    @discardableResult
    package mutating func removeFirst() -> Int {
        let chunk = chunks.removeFirst()
        byteCount -= chunk.bytes.count
        return isCounted ? chunk.message?.countHolder(false) ?? 0 : 0
    }

    mutating func setCounted(_ isCounted: Bool) -> Int {
        guard isCounted != self.isCounted else { return 0 }
        self.isCounted = isCounted
        return chunks.reduce(0) { $0 + ($1.message?.countHolder(isCounted) ?? 0) }
    }
}
