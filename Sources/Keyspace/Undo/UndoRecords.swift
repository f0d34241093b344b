// The records of an `UndoLog`. Each names the change that was made; "bytes" are those stored with it.

enum UndoTag: UInt8 {
    case key, retained, header, string, splice, element, field, stream, streamHead, streamParts,
        group,
        pending
}

/// A change of whole keys.
enum KeyUndo: StackRecord {
    static var tag: UndoTag { .key }

    /// Bytes: the key.
    case created
    /// A short value was replaced. Bytes: the key, then the old value.
    case overwritten(deadline: Int64, version: UInt32, valueByteCount: UInt16, ValueType)
    /// Bytes: the old key, then the new one.
    case renamed(oldByteCount: Int)
    case flushed
}

/// A removed or replaced entry, which stays allocated until the commit.
struct RetainedEntry: StackRecord {
    static var tag: UndoTag { .retained }

    let entry: Entry
    let version: UInt32
    let wasMarked: Bool
    /// Whether a snapshot is writing it, and so frees it after a commit.
    let wasHeld: Bool
}

/// Precedes consecutive changes within one key; all record types below belong to the latest header.
///
/// Bytes: the key.
struct KeyHeader: StackRecord {
    static var tag: UndoTag { .header }

    let deadline: Int64
    let mark: CacheMark?
    let version: UInt32
}

/// A string was extended or partly overwritten. Bytes: what it held at `offset`.
struct StringUndo: StackRecord {
    static var tag: UndoTag { .string }

    let offset: UInt32
    let byteCount: UInt32
}

/// In a document, `byteCount` new bytes at `offset` replaced the record's bytes.
struct SpliceUndo: StackRecord {
    static var tag: UndoTag { .splice }

    let offset: UInt32
    let byteCount: UInt32
}

/// A change of a collection's elements or of a stream's entries.
enum ElementUndo: StackRecord {
    static var tag: UndoTag { .element }

    case inserted(position: Int)
    /// Bytes: the element. Only a stream or a sorted set needs the key.
    case removed(position: Int, BlockTreeKey)
    /// A whole leaf was removed, and is pinned.
    case removedLeaf(position: Int, BlockTreeLeaf)
    /// Bytes: a set's member.
    case changedDeadline(from: Int64)
}

/// A change of a hash. It is undone in the same encoding and with the same field addresses, which preserves the order
/// of the fields and the position of a snapshot among them.
enum FieldUndo: StackRecord {
    static var tag: UndoTag { .field }

    /// In a compact hash with `fieldCount` fields, `byteCount` new bytes at `offset` replaced the record's bytes.
    case spliced(offset: UInt32, byteCount: UInt32, fieldCount: UInt32)
    case spread
    case added(Entry)
    /// See ``FieldMap/detach(_:secret:era:)``.
    case detached(Entry, anchor: Entry?)
    /// Bytes: the old value.
    case overwritten(Entry, deadline: Int64)
    case changedDeadline(Entry, from: Int64)
}

/// The counters of a stream before its first change.
struct StreamHeadImage: StackRecord {
    static var tag: UndoTag { .streamHead }

    let lastID: StreamID
    let greatestDeletedID: StreamID
    let addedCount: UInt64
    let namesByteCount: UInt32
    /// Whether a ``StreamPartsImage`` follows.
    let hasParts: Bool
}

/// The settings and counters of ``StreamParts``; the defaults stand for a stream without parts.
struct StreamPartsImage: StackRecord {
    static var tag: UndoTag { .streamParts }

    var idempotence = StreamIdempotence()
    var retention = StreamRetention()
    var clock = ClockCorrection.none
    var sweepStart: StreamID?
    var sweepTime: Int64 = 0
    var groupsDue = Entry.noDeadline
    var partition: Int?
    var capturedCount: Int64 = 0
    var scheduledCount: UInt64?
    var producerCounts: (added: UInt64, duplicates: UInt64)?
}

/// A change of a stream's parts.
///
/// A `holder` is a keyless stream that owns the removed part; it is `nil` if a snapshot keeps the part.
enum StreamUndo: StackRecord {
    static var tag: UndoTag { .stream }

    case addedGroup(Int)
    case removedGroup(holder: Entry?)
    case removedProducers(holder: Entry?)
    case addedProducerID(UInt64)
    /// Bytes: the stored ID.
    case removedProducerID(UInt64)
    case addedCapture
    /// Bytes: the former rule's prefix.
    case replacedCapture(eventClasses: UInt16, valueByteLimit: Int)
    case scheduled(StreamID)
    /// Bytes: the ``ScheduledEntry``.
    case unscheduled(StreamID)
}

/// A change of a consumer group.
struct GroupUndo: StackRecord {
    static var tag: UndoTag { .group }

    enum Change {
        /// The state before consecutive changes. The log keeps a ``WorkQueueImage`` for a work queue.
        case head(lastID: StreamID, entriesRead: Int64?, isQueue: Bool)
        case addedPending(StreamID)
        case addedConsumer(Int, isNewNumber: Bool)
        case changedConsumer(Int, from: StreamConsumer)
        /// Bytes: the consumer's name.
        case removedConsumer(Int, StreamConsumer)
        /// A removed consumer lost its last pending entry.
        case freedConsumer(Int, givesBack: Bool)
    }

    let group: Int
    let change: Change
}

/// A pending entry was removed.
struct PendingUndo: StackRecord {
    static var tag: UndoTag { .pending }

    let group: Int
    let id: StreamID
    let stored: StoredPendingEntry
}

/// The state of a ``WorkQueue`` that doesn't follow from its pending entries.
struct WorkQueueImage {
    private let settings: WorkQueueSettings
    private let present: Int64
    private let deliveries: RateValue
    private let resumption: Int64
    private let looksOn: Bool
    private let recheck: WorkQueue.Recheck?
    private let lastLane: UInt64
    private let trimmedFrom: StreamID?
    private let missedCount: Int64

    init(of queue: borrowing WorkQueue) {
        (settings, present, deliveries) = (queue.settings, queue.present, queue.deliveries)
        (resumption, looksOn, recheck) = (queue.resumption, queue.looksOn, queue.recheck)
        (lastLane, trimmedFrom) = (queue.rotation.lastLane, queue.trimmedFrom)
        missedCount = queue.missedCount
    }

    func restore(_ queue: inout WorkQueue) {
        (queue.settings, queue.present, queue.deliveries) = (settings, present, deliveries)
        (queue.resumption, queue.looksOn, queue.recheck) = (resumption, looksOn, recheck)
        (queue.trimmedFrom, queue.missedCount) = (trimmedFrom, missedCount)
        queue.rotation.noteTurn(of: lastLane)
    }
}

/// Everything that ``Keyspace/removeAll()`` took away.
struct FlushedKeys {
    let tables: [EntryTable]
    let expiries: KeyDeadlines
    let counts: (keys: Int, leases: Int, partitions: Int, shardedStreams: Int, bytes: Int)
    let timedCount: Int
    let kept: (count: Int, byteCount: Int)
    let captures: CaptureIndex
    let indexes: IndexCatalog?
}
