import NodeProtocol
import Primitives

/// A part of what a loop and a shard's leader tell each other of messages, events and changed keys.
///
/// That is a *feed*: two streams of ``FeedRecord``s, one in each direction. Each byte has its offset, so whoever misses a
/// chunk knows it. A chunk without bytes says that the sender knows no such feed.
package struct FeedChunk: Equatable, Sendable {
    package var group: GroupID
    /// Tells one feed of the loop from the next.
    package var attempt: UInt32
    package var offset: UInt64
    package var bytes: [UInt8]

    package init(group: GroupID, attempt: UInt32, offset: UInt64, bytes: [UInt8]) {
        self.group = group
        self.attempt = attempt
        self.offset = offset
        self.bytes = bytes
    }

    /// The same in chunks of up to `byteCount` bytes.
    package func parts(of byteCount: Int) -> [FeedChunk] {
        guard bytes.count > byteCount else { return [self] }
        return stride(from: 0, to: bytes.count, by: byteCount).map { start in
            FeedChunk(
                group: group, attempt: attempt, offset: offset + UInt64(start),
                bytes: Array(bytes[start..<min(start + byteCount, bytes.count)]))
        }
    }
}

/// One thing that is told in a feed, read in place.
///
/// ```
/// UInt8 kind · UInt8 detail · UInt64 number · UInt32 bytes of the name · UInt32 bytes of the text · name · text
/// ```
package struct FeedRecord {
    /// The numbers go over the wire: append only.
    package enum Kind: UInt8 {
        // To the shard's leader.

        /// `number` clients listen to the topic `name`, whose ``TopicKind`` is `detail`.
        case want = 1
        /// All topics are told. If `number` isn't 0, the loop has missed nothing before that term, and wants all of it.
        /// If `name` is a ``FeedPosition``, it resumes there instead. `detail` is 1 if a subscription has waited long.
        case start = 2
        /// To be answered by ``synced``.
        case sync = 3
        /// The loop wants to hear once that the key `name` has changed. For a spread key, `number` is the version of the loop's rules.
        /// If `text` is a ``LoanNotice``, the key was read in that loan.
        case track = 4
        case untrack = 5
        case leave = 6
        /// The loop's ``CountMirror`` is on if `detail` is 1, else off.
        case mirror = 7
        /// Answers the ``countsEnd`` with `number`.
        case countsSeen = 8
        /// Precedes ``start``: the change `number` has waited for the milliseconds in `name`, a `UInt32`.
        case waiting = 9
        /// Follows ``start``: like ``want``, but without the subscription changes that no leader has confirmed.
        case confirmed = 10
        /// If `detail` is 1, the loop wants to hear of each change of a key that the home shard has borrowed. Only with spread rules.
        case trackBorrowed = 11

        // From it.

        /// `number` is 1 if nothing was missed since the feed before. `detail` is 1 if a subscription that has waited long may have
        /// missed a message. `name` is the leader's ``FeedPosition``, except from older releases.
        case started = 16
        /// All up to the ``sync`` with `number` is in force. It is a sign of life, unless `detail` is 1: the sender no longer leads.
        case synced = 17
        /// `text` on the channel `name`, whose ``TopicKind`` is `detail`. In this kind and the next two, `number` is the
        /// ``FeedPosition/ordinal``.
        case message = 18
        /// `text` on the channel `name`, for a key of the database `detail`.
        case event = 19
        /// A message of the channel `name`, whose ``TopicKind`` is `detail`, may be lost.
        case doubt = 20
        /// The key `name` of the database `detail` has changed. `number` is the writer, if it is one of the loop.
        /// `text` may be a ``LoanNotice``, which then takes the place of the change.
        case changed = 21
        /// All keys of the database `detail` are gone.
        case flushed = 22
        /// The term is told to its end, and the next one is `number`; 0: the rest can't be told.
        case ended = 23
        /// The slots from that in `name`, two bytes, are another shard's. `number` is the term in which that shard has split off;
        /// 0 if that isn't known. From ``FeatureVersion/splits`` on. `text` may be the child's first ``FeedPosition``.
        case split = 24
        /// All subscriber counts follow, and then their changes. From ``FeatureVersion/channelHub`` on.
        case countsBegin = 25
        /// The topic `name`, whose ``TopicKind`` is `detail`, has gained `number` subscribers, a signed number.
        case count = 26
        /// The counts so far are those of the version `number`.
        case countsEnd = 27
        /// Changes after the ``sync`` with `number` must not be confirmed yet (``MirrorProgress``).
        case confirmable = 28
        /// The feed is complete up to the ``FeedPosition`` in `name`. From ``FeatureVersion/loggedMessages`` on.
        case position = 29
        /// The ``waiting`` changes up to `number` apply to the messages that follow.
        case effective = 30
        /// A request had too many keyspace events to send.
        case eventsLost = 31
        /// What follows must wait for the ``FeedDependency`` in `name`. From ``FeatureVersion/orderedEvents`` on.
        case dependency = 32
    }

    package static let headerByteCount = 18

    /// `nil`: one of a later release.
    package let kind: Kind?
    package let detail: UInt8
    package let number: UInt64
    package let name: Range<Int>
    package let text: Range<Int>

    /// Where the next record begins.
    package var end: Int { text.upperBound }

    /// `nil` unless all of the record is in `bytes`.
    package init?(_ bytes: Span<UInt8>, at start: Int) {
        let first = start + Self.headerByteCount
        guard first <= bytes.count else { return nil }
        let middle = first + Int(bytes.littleEndianWord(at: start + 10))
        let end = middle + Int(bytes.littleEndianWord(at: start + 14))
        guard end <= bytes.count else { return nil }
        kind = Kind(rawValue: bytes[start])
        detail = bytes[start + 1]
        number =
            UInt64(bytes.littleEndianWord(at: start + 2))
            | UInt64(bytes.littleEndianWord(at: start + 6)) << 32
        (name, text) = (first..<middle, middle..<end)
    }

    package static func append(
        _ kind: Kind, detail: UInt8 = 0, number: UInt64 = 0, name: Span<UInt8>, text: Span<UInt8>,
        to bytes: inout [UInt8]
    ) {
        bytes.append(addingCapacity: headerByteCount + name.count + text.count) { record in
            record.append(kind.rawValue)
            record.append(detail)
            record.append(littleEndian: number)
            record.append(littleEndian: UInt32(name.count))
            record.append(littleEndian: UInt32(text.count))
            record.append(copying: name)
            record.append(copying: text)
        }
    }
}

/// One of the two ends of a feed.
package struct FeedEnd {
    package let group: GroupID
    package let attempt: UInt32
    private var unsent: [UInt8] = []
    /// The size of the last chunk, as an estimate for the next.
    private var lastByteCount = 0
    private var sentByteCount: UInt64 = 0
    /// The beginning of a record whose rest has not come.
    private var partial: [UInt8] = []
    private var receivedByteCount: UInt64 = 0

    package init(group: GroupID, attempt: UInt32) {
        self.group = group
        self.attempt = attempt
    }

    package mutating func add(
        _ kind: FeedRecord.Kind, detail: UInt8 = 0, number: UInt64 = 0, name: Span<UInt8>,
        text: Span<UInt8>
    ) {
        if unsent.isEmpty { unsent.reserveCapacity(min(lastByteCount, 64 << 10)) }
        FeedRecord.append(kind, detail: detail, number: number, name: name, text: text, to: &unsent)
    }

    package mutating func add(
        _ kind: FeedRecord.Kind, detail: UInt8 = 0, number: UInt64 = 0, name: [UInt8] = []
    ) {
        add(kind, detail: detail, number: number, name: name.span, text: Span())
    }

    package mutating func add(_ kind: FeedRecord.Kind, _ notice: LoanNotice, of key: Span<UInt8>) {
        let text = notice.text
        add(kind, detail: DatabaseID.whole(0).rawValue, name: key, text: text.span)
    }

    var hasUnsent: Bool { !unsent.isEmpty }

    /// Hands out what was added since the last call.
    package mutating func takeChunk() -> FeedChunk? {
        guard !unsent.isEmpty else { return nil }
        let chunk = FeedChunk(group: group, attempt: attempt, offset: sentByteCount, bytes: unsent)
        sentByteCount += UInt64(unsent.count)
        (lastByteCount, unsent) = (unsent.count, [])
        return chunk
    }

    /// Takes the next chunk of the other end.
    ///
    /// - Returns: The records that are whole now; `nil` when something is lost, or the other end knows no such feed.
    package mutating func receive(_ chunk: FeedChunk) -> [UInt8]? {
        guard chunk.offset == receivedByteCount, !chunk.bytes.isEmpty else { return nil }
        receivedByteCount += UInt64(chunk.bytes.count)
        var bytes: [UInt8] = []
        swap(&bytes, &partial)
        if bytes.isEmpty { bytes = chunk.bytes } else { bytes.append(contentsOf: chunk.bytes) }
        var end = 0
        while let record = FeedRecord(bytes.span, at: end) { end = record.end }
        if end == bytes.count { return bytes }
        guard end > 0 else {
            partial = bytes
            return []
        }
        partial = Array(bytes[end...])
        bytes.removeSubrange(end...)
        return bytes
    }
}

/// How long the two ends of a feed wait for each other, in milliseconds.
package enum FeedTimes {
    /// How often each gives a sign of life.
    package static let beat = 250
    /// Without one for so long, a loop closes the feed.
    package static let silence = 2000
    /// How long, at least, an interrupted feed may take to resume before its subscribers are disconnected.
    package static let resumption = 5000
    /// The same while another node is known to lead.
    package static let silenceOfDeposed = 1000
    /// The same once the link to the leader is lost.
    package static let lastWords = 100
    /// Without one for so long, a leader forgets the loop.
    static let forgetting = 5000
    /// For so long a new leader expects the loops of its predecessor.
    package static let newTerm = 2000
    /// How long it delays requests that count subscribers, at most, until those loops are back.
    static let returning = 300
    /// How long a loop doesn't ask again after a refusal.
    package static let retry = 10
    /// A subscription that has waited so long for a leader is checked for missed messages: many clients don't await the confirmation.
    package static let lateChange = 50
}

extension ConnectionID {
    /// As the number of a ``FeedRecord/Kind/changed``; never 0.
    package var feedNumber: UInt64 { (UInt64(index) + 1) << 32 | UInt64(generation) }
}
