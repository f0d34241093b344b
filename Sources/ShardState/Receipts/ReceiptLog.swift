import DequeModule
import Keyspace
import Primitives
import RESP

/// What a replica remembers of a tagged request.
package enum Receipt: Equatable, Sendable {
    case reply([UInt8])
    /// It was executed, but its long reply is no longer kept.
    case executed
    /// Only in a ``Verdict``: the reply precedes it, as ``ReceiptPart``s.
    case sentAhead
    /// It was blocked, and its wait ended without any effect.
    case dropped
}

/// The replies to a shard's recent tagged requests, oldest first. Every replica has them, in memory only.
///
/// Invariant: each receipt made by an entry after ``floor`` is here. So losing receipts can cause an error, never a duplicate.
package struct ReceiptLog: ~Copyable {
    /// For all shards of an event loop together.
    package static var byteLimit: Int { 16 << 20 }
    static var retentionMilliseconds: Int { 30_000 }

    private struct Chunk {
        let bytes: [UInt8]
        let lastIndex: LogIndex
        let sealedAt: Instant
    }

    /// Records: `UInt64` attempt · `UInt32` number · `UInt32` length of the reply, or a marker · the reply.
    /// With `channelBit` in its length, a record has a ``TopicKind`` and a channel to which the request has published.
    private var open = ByteBuffer()
    private var sealed = Deque<Chunk>()
    private var lastIndex = LogIndex.zero
    private var present = Instant.zero
    private var openedAt = Instant.zero
    package private(set) var floor = LogIndex.zero
    package private(set) var sealedByteCount = 0
    /// Their records only say that they were executed.
    package var large = LargeReplies()

    package init() {}

    /// Forgets the records: the state now comes from a snapshot at `index`.
    package mutating func reset(floor index: LogIndex) {
        (sealed, sealedByteCount, floor) = ([], 0, index)
        open = ByteBuffer()
    }

    @inline(__always)
    package mutating func add(_ reply: Span<UInt8>, for tag: RequestTag, at index: LogIndex) {
        guard reply.count <= recordByteLimit else { return add(large: reply, for: tag, at: index) }
        add(UInt32(truncatingIfNeeded: reply.count), reply, for: tag, at: index)
    }

    @inline(never)
    private mutating func add(large reply: Span<UInt8>, for tag: RequestTag, at index: LogIndex) {
        large.add(reply, attempt: tag.attempt, number: tag.number, now: present)
        add(executedMarker, Span(), for: tag, at: index)
    }

    /// Adds the reply that has just been written.
    @inline(never)
    package mutating func add(
        replyIn writer: borrowing ReplyWriter, for tag: RequestTag, at index: LogIndex
    ) {
        add(writer.buffer.span.extracting(writer.replyStart...), for: tag, at: index)
    }

    /// Adds the channels of a transaction's or script's messages. Those beyond a limit are left to ``RecentChannels``.
    @inline(never)
    package mutating func add(
        channelsOf messages: [LoggedMessage], for tag: RequestTag, at index: LogIndex
    ) {
        var room = chunkByteCount
        var last: [UInt8] = []
        for message in messages.prefix(1000) {
            let topic = [message.kind.rawValue] + message.channel
            guard topic != last, topic.count <= room else { continue }
            add(UInt32(topic.count) | channelBit, topic.span, for: tag, at: index)
            (room, last) = (room - topic.count, topic)
        }
    }

    package mutating func addDropped(_ tag: RequestTag, at index: LogIndex) {
        add(droppedMarker, Span(), for: tag, at: index)
    }

    @inline(__always)
    private mutating func add(
        _ length: UInt32, _ reply: Span<UInt8>, for tag: RequestTag, at index: LogIndex
    ) {
        open.append(8, of: tag.attempt)
        open.append(ShortBytes(UInt64(tag.number) | UInt64(length) << 32), reply)
        lastIndex = index
        if open.count >= chunkByteCount { seal() }
    }

    @inline(never)
    private mutating func seal() {
        sealedByteCount += open.count
        sealed.append(
            Chunk(bytes: [UInt8](copying: open.span), lastIndex: lastIndex, sealedAt: present))
        openedAt = present
        open.truncate(to: 0)
        while sealedByteCount > Self.byteLimit { dropOldest() }
    }

    package mutating func dropOldest() {
        guard let chunk = sealed.popFirst() else { return }
        sealedByteCount -= chunk.bytes.count
        floor = max(floor, chunk.lastIndex)
    }

    package mutating func expire(now: Instant) {
        present = now
        if !open.isEmpty, now.milliseconds(since: openedAt) >= 1000 {
            seal()
            open = ByteBuffer()
        }
        while let oldest = sealed.first?.sealedAt,
            now.milliseconds(since: oldest) >= Self.retentionMilliseconds
        {
            dropOldest()
        }
    }

    /// Answers any number of queries in one pass, in their order. Their attempts must be distinct and ascending.
    package func verdicts(for queries: [SettleQuery]) -> [Verdict] {
        var verdicts = queries.map { Verdict(attempt: $0.pin.attempt, floor: floor) }
        var positions = SortedMap<UInt64, Int>()
        for (position, query) in queries.enumerated() { positions[query.pin.attempt] = position }
        func scan(_ bytes: Span<UInt8>) {
            var offset = 0
            while offset < bytes.count {
                let attempt = bytes.littleEndian(UInt64.self, at: offset)
                let number = bytes.littleEndian(UInt32.self, at: offset + 8)
                let length = bytes.littleEndian(UInt32.self, at: offset + 12)
                let start = offset + 16
                offset = length < executedMarker ? start + Int(length & ~channelBit) : start
                guard let position = positions[attempt], number >= queries[position].firstNumber
                else { continue }
                if (channelBit..<executedMarker).contains(length) {
                    verdicts[position].topics[number, default: []].append(
                        [UInt8](copying: bytes.extracting(start..<offset)))
                    continue
                }
                verdicts[position].receipts[number] =
                    switch length {
                    case executedMarker: .executed
                    case droppedMarker: .dropped
                    default: .reply([UInt8](copying: bytes.extracting(start..<offset)))
                    }
            }
        }
        for chunk in sealed { scan(chunk.bytes.span) }
        scan(open.span)
        for reply in large.replies {
            guard let position = positions[reply.attempt],
                reply.number >= queries[position].firstNumber
            else { continue }
            verdicts[position].receipts[reply.number] = .reply(reply.bytes)
        }
        return verdicts
    }
}

extension RequestTag {
    package var version: RESPVersion { isRESP3 ? .three : .two }
}

private var recordByteLimit: Int { 256 }
private var chunkByteCount: Int { 30 << 10 }
private var channelBit: UInt32 { 1 << 31 }
private var executedMarker: UInt32 { .max - 1 }
private var droppedMarker: UInt32 { .max }
