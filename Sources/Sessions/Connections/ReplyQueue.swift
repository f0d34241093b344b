import BasicContainers
import Primitives

/// The pending replies of a connection, in the order of its requests.
///
/// A reply that is ready before an earlier one waits here: a short one in its place, any other in a side buffer.
package struct ReplyQueue: ~Copyable, Sendable {
    struct Reply: Sendable {
        static let waiting = Reply(word: 0, byteCount: -1)
        /// In the place of a reply that is in ``ReplyQueue/large``.
        static let large = Reply(word: 0, byteCount: .max)
        static let shortByteCount = 8

        /// The bytes of a short one, the first in the lowest place; else where they are in the side buffer.
        var word: UInt64
        var byteCount: Int

        var isReady: Bool { byteCount >= 0 }
        var isShort: Bool { byteCount <= Self.shortByteCount }
        var isLarge: Bool { byteCount == .max }
        var range: Range<Int> { Int(word)..<Int(word) + byteCount }
    }

    /// From `firstReply` on, those from ``head`` to the last one that is ready. So it is empty while replies come in order.
    private var replies = UniqueArray<Reply>()
    private var firstReply = 0
    private var side = ByteBuffer()
    /// By sequence number.
    private var large = SortedMap<UInt64, [UInt8]>()
    /// What is sent before the output.
    package var chunks = OutputChunks()
    /// How many bytes of `side` belong to replies that were moved to the output.
    private var spentByteCount = 0
    /// The sequence number of the oldest pending reply.
    package private(set) var head: UInt64 = 0

    /// The sequence number that the next request gets.
    package private(set) var next: UInt64 = 0

    /// Bytes of replies that are ready and wait for earlier ones.
    package private(set) var readyByteCount = 0
    /// How much memory they take.
    package var heldByteCount: Int { readyByteCount + spentByteCount + chunks.byteCount }

    // MARK: Hot path

    /// Whether the reply `sequence` has not come.
    package func isWaiting(_ sequence: UInt64) -> Bool {
        guard sequence >= head, sequence < next else { return false }
        let index = firstReply + Int(sequence - head)
        return index >= replies.count || !replies[index].isReady
    }

    /// Reserves a reply that comes later, and returns its sequence number.
    @inline(__always)
    package mutating func append() -> UInt64 {
        defer { next &+= 1 }
        return next
    }

    /// Adds a reply that is ready, behind all pending ones.
    package mutating func append(ready reply: borrowing ByteBuffer) {
        store(reply, sequence: append())
    }

    /// Keeps the reply `sequence` until all earlier ones have come.
    package mutating func store(_ reply: borrowing ByteBuffer, sequence: UInt64) {
        precondition(
            sequence >= head && sequence < next,
            "reply \(sequence) is not owed (\(head)..<\(next))")
        let index = firstReply + Int(sequence - head)
        while replies.count <= index { replies.append(.waiting) }
        readyByteCount += reply.count
        if reply.count <= Reply.shortByteCount {
            replies[index] = Reply(word: reply.firstWord, byteCount: reply.count)
        } else {
            replies[index] = Reply(word: UInt64(side.count), byteCount: reply.count)
            side.append(copying: reply.span)
        }
    }

    /// Takes the reply `sequence` without copying it. Its turn has come if it is ``head``.
    package mutating func store(large reply: [UInt8], sequence: UInt64, output: inout ByteBuffer) {
        guard sequence != head else {
            chunks.append(output.take())
            chunks.append(reply)
            return advance(into: &output)
        }
        store(ByteBuffer(), sequence: sequence)
        replies[firstReply + Int(sequence - head)] = .large
        large[sequence] = reply
        readyByteCount += reply.count
    }

    @inline(never)
    private mutating func moveLarge(behind output: inout ByteBuffer) -> Int {
        let reply = large[head].take() ?? []
        chunks.append(output.take())
        chunks.append(reply)
        return reply.count
    }

    /// The reply `head` has been written: moves every reply that is ready behind it to `output`.
    @inline(__always)
    package mutating func advance(into output: inout ByteBuffer) {
        head &+= 1
        if !replies.isEmpty { moveReady(into: &output) }
    }

    private mutating func moveReady(into output: inout ByteBuffer) {
        firstReply += 1
        while firstReply < replies.count, replies[firstReply].isReady {
            var reply = replies[firstReply]
            if reply.isShort {
                output.append(reply.byteCount, of: reply.word)
            } else if reply.isLarge {
                reply.byteCount = moveLarge(behind: &output)
            } else {
                output.append(copying: side.span.extracting(reply.range))
                spentByteCount += reply.byteCount
            }
            readyByteCount &-= reply.byteCount
            firstReply &+= 1
            head &+= 1
        }
        if firstReply == replies.count {
            replies.removeAll(keepingCapacity: replies.count <= 4096)
            side.releaseContents()
            spentByteCount = 0
            firstReply = 0
        } else if firstReply > 4096 || spentByteCount > 1 << 16 {
            dropSpent()
        }
    }

    /// Frees the memory of replies that were moved to the output, where that is most of it. A connection that always asks
    /// for more before all is answered never has an empty queue.
    @inline(never)
    private mutating func dropSpent() {
        if firstReply > 4096, firstReply * 2 > replies.count {
            replies.removeSubrange(0..<firstReply)
            firstReply = 0
        }
        guard spentByteCount > 1 << 16, spentByteCount > readyByteCount else { return }
        var rest = ByteBuffer()
        rest.reserveCapacity(side.count - spentByteCount)
        for index in firstReply..<replies.count
        where !replies[index].isShort && !replies[index].isLarge {
            let range = replies[index].range
            replies[index].word = UInt64(rest.count)
            rest.append(copying: side.span.extracting(range))
        }
        side = rest
        spentByteCount = 0
    }
}
