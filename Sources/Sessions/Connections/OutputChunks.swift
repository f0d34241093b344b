import DequeModule

/// A client's output up to the end of its latest large reply. Each chunk stays where it is until it is sent: copying hundreds
/// of megabytes would stall the event loop into an election.
package struct OutputChunks: Sendable {
    /// A reply of this size is large.
    static var largeByteCount: Int { 1 << 20 }

    private var chunks = Deque<[UInt8]>()
    package private(set) var byteCount = 0

    package var first: [UInt8]? { chunks.first }

    package mutating func append(_ chunk: [UInt8]) {
        if !chunk.isEmpty { chunks.append(chunk) }
        byteCount += chunk.count
    }

    package mutating func removeFirst() { byteCount -= chunks.removeFirst().count }
}
