import DequeModule
import Primitives

/// The receipts that are too long for a ``ReceiptLog``'s records, oldest first. Dropping one affects no other request.
package struct LargeReplies {
    /// So much may always stay for ``ReceiptLog/retentionMilliseconds``, in all shards of an event loop together.
    package static var baseByteLimit: Int { 16 << 20 }
    /// How long replies beyond that stay: enough for a backlog on the link, and the election that follows.
    package static var burstMilliseconds: Int { 8000 }

    package struct Reply {
        package let attempt: UInt64
        package let number: UInt32
        package let bytes: [UInt8]
        let keptAt: Instant
    }

    package private(set) var replies = Deque<Reply>()
    package private(set) var byteCount = 0
    private var byteLimit = Self.baseByteLimit

    package mutating func add(_ bytes: Span<UInt8>, attempt: UInt64, number: UInt32, now: Instant) {
        guard bytes.count <= min(byteLimit, replyByteLimit) else { return }
        byteCount += bytes.count
        while byteCount > byteLimit { dropOldest() }
        replies.append(
            Reply(attempt: attempt, number: number, bytes: [UInt8](copying: bytes), keptAt: now))
    }

    package mutating func dropOldest() {
        byteCount -= replies.popFirst()?.bytes.count ?? 0
        if replies.isEmpty { replies = [] }
    }

    /// Drops old replies, and sets the limit for new ones. `baseShare` is this shard's part of ``baseByteLimit``.
    package mutating func expire(now: Instant, baseShare: Int, byteLimit: Int) {
        self.byteLimit = byteLimit
        while let oldest = replies.first?.keptAt,
            now.milliseconds(since: oldest)
                >= (byteCount > baseShare
                    ? Self.burstMilliseconds : ReceiptLog.retentionMilliseconds)
        {
            dropOldest()
        }
    }
}

/// Copying more at once could stall every replica for an election timeout.
private let replyByteLimit = 128 << 20
