import DequeModule
import Primitives

/// A shard's recent messages, keyspace events and split marks, from which interrupted feeds resume. Every replica builds it from
/// the log, in memory only.
///
/// Invariant: every logged record after ``floor`` is here, in order. Trimming can disconnect a subscriber, but never hides a gap.
package struct MessageBacklog {
    /// For all shards of an event loop together.
    package static var byteLimit: Int { 32 << 20 }
    static var retentionMilliseconds: Int { 30_000 }

    /// ``FeedRecord``s whose number is their ordinal. A position record, whose number is the time, precedes those of each entry.
    private struct Chunk {
        var bytes: [UInt8] = []
        var last = FeedPosition.zero
        var lastAt = Instant.zero
    }

    private var sealed = Deque<Chunk>()
    private var open = Chunk()
    private var openedAt = Instant.zero
    /// When this replica began to apply the entry at ``position``.
    private var appliedAt = Instant.zero
    package private(set) var position = FeedPosition.zero
    private(set) var floor = FeedPosition.zero
    /// When the record at ``floor`` was applied.
    private(set) var floorTime = Instant.zero
    package private(set) var sealedByteCount = 0

    /// The position of the newest record, even if that is trimmed.
    var newest: FeedPosition { max(open.last, sealed.last?.last ?? floor) }

    /// Starts empty, after a snapshot's last entry.
    init(after start: FeedPosition = .zero) { (position, floor) = (start, start) }

    @inline(__always)
    mutating func beginEntry(_ index: LogIndex, term: Term, now: Instant) {
        (position, appliedAt) = (FeedPosition(term: term, index: index, ordinal: 0), now)
    }

    @inline(__always)
    mutating func endEntry() { position.ordinal = .max }

    /// Numbers the next record. One that other replicas don't produce must share its predecessor's position instead.
    mutating func advance() {
        assert(position.ordinal != .max, "a logged record outside an entry")
        position.ordinal &+= 1
    }

    mutating func append(
        _ kind: FeedRecord.Kind, detail: UInt8, name: Span<UInt8>, text: Span<UInt8>
    ) {
        guard name.count + text.count < Self.byteLimit else { return dropThroughEntry() }
        if open.bytes.isEmpty { openedAt = appliedAt }
        if open.bytes.isEmpty || open.last.index != position.index {
            let start = position.bytes
            FeedRecord.append(
                .position, number: appliedAt.nanoseconds, name: start.span, text: Span(),
                to: &open.bytes)
        }
        FeedRecord.append(
            kind, detail: detail, number: position.ordinal, name: name, text: text, to: &open.bytes)
        (open.last, open.lastAt) = (position, appliedAt)
        guard open.bytes.count >= chunkByteCount else { return }
        seal()
        open.bytes.reserveCapacity(chunkByteCount + 1024)
    }

    /// Gives up all records up to the end of the current entry, because one of them could not be kept.
    mutating func dropThroughEntry() {
        (sealed, open, sealedByteCount) = ([], Chunk(), 0)
        (floor, floorTime) = (FeedPosition(term: position.term, index: position.index), appliedAt)
    }

    mutating func dropOldest() {
        guard let chunk = sealed.popFirst() else { return }
        sealedByteCount -= chunk.bytes.count
        (floor, floorTime) = (max(floor, chunk.last), chunk.lastAt)
    }

    mutating func expire(now: Instant) {
        if !open.bytes.isEmpty, now.milliseconds(since: openedAt) >= 1000 { seal() }
        while let oldest = sealed.first?.lastAt,
            now.milliseconds(since: oldest) >= Self.retentionMilliseconds
        {
            dropOldest()
        }
    }

    /// Visits the records after `start` that were applied at or after `time`, with the bytes that contain them.
    func forEach(
        after start: FeedPosition, since time: Instant,
        _ visit: (FeedRecord, Span<UInt8>, FeedPosition, Instant) -> Void
    ) {
        for chunk in sealed + [open] where chunk.last > start && chunk.lastAt >= time {
            let stored = chunk.bytes
            let bytes = stored.span
            var (offset, position, appliedAt) = (0, FeedPosition.zero, Instant.zero)
            while let record = FeedRecord(bytes, at: offset) {
                offset = record.end
                if record.kind == .position, let next = FeedPosition(bytes.extracting(record.name))
                {
                    (position, appliedAt) = (next, Instant(nanoseconds: record.number))
                    continue
                }
                position.ordinal = record.number
                if position > start, appliedAt >= time { visit(record, bytes, position, appliedAt) }
            }
        }
    }

    private mutating func seal() {
        assert(open.last >= sealed.last?.last ?? .zero, "records are out of order")
        var chunk = exchange(&open, with: Chunk())
        // Spare capacity would be memory beyond the limit.
        if chunk.bytes.capacity > chunk.bytes.count + 4096 {
            let oversized = chunk.bytes
            chunk.bytes = [UInt8](copying: oversized.span)
        }
        sealedByteCount += chunk.bytes.count
        sealed.append(chunk)
        while sealedByteCount > Self.byteLimit { dropOldest() }
    }
}

private var chunkByteCount: Int { 30 << 10 }
