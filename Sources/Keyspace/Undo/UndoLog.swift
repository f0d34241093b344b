/// The inverses of a script's changes, which the keyspace's mutators record just before each change.
///
/// Records may differ between replicas, because encodings and snapshots do. ``byteCount`` must not: it is computed from
/// logical sizes alone.
struct UndoLog: ~Copyable {
    /// What records count for in ``byteCount``. These decide whether a script fails, so a change needs a feature version.
    private enum Charge {
        static var small: Int { 24 }
        static var medium: Int { 48 }
        static var streamHead: Int { 112 }
        static var workQueue: Int { 192 }
        static var workQueueRate: Int { 1024 }
        static var removedPart: Int { 512 }
        /// Of a longer range, most elements stay in their leaves.
        static var copiedElementCount: Int { 4096 }
    }

    /// A replaced value up to this size is copied; a longer one is retained.
    static var copiedValueByteCount: Int { 256 }

    private var records = RecordStack()
    private var flushes: [FlushedKeys] = []
    private var queues: [WorkQueueImage] = []
    /// Whether a record owns memory that a commit must release.
    private(set) var retainsMemory = false
    private(set) var hasPinnedLeaves = false

    /// The entry of the key that was changed last.
    private var current: Entry?
    /// Whether the last record restores that key as a whole, so that further changes of it need none.
    private var isCovered = false
    private var hasStreamHead = false
    private var currentGroup = -1

    private var charged = 0
    private var poppedByteCount = 0
    private var insertedByteCount = 0

    /// A removed element only moves into the log. It takes extra memory once it is inserted again, as by `LMOVE`.
    var byteCount: Int { charged + min(poppedByteCount, insertedByteCount) }

    // MARK: Hot path

    @inline(__always)
    private mutating func push(
        _ value: some StackRecord, _ head: Span<UInt8> = Span(), _ tail: Span<UInt8> = Span(),
        charge: Int
    ) {
        charged &+= charge
        records.push(value, head, tail)
    }

    /// Whether the key can change or go without a record.
    func covers(_ entry: Entry) -> Bool { isCovered && current?.isSame(as: entry) == true }

    /// Records a key's deadline, mark and version before a change within it.
    ///
    /// - Returns: Whether the change itself needs a record.
    @discardableResult @inline(__always)
    mutating func touch(_ entry: Entry) -> Bool {
        if current?.isSame(as: entry) != true { pushHeader(of: entry) }
        return !isCovered
    }

    @inline(never) private mutating func pushHeader(of entry: Entry) {
        (current, isCovered, hasStreamHead, currentGroup) = (entry, false, false, -1)
        push(
            KeyHeader(deadline: entry.deadline, mark: entry.mark, version: entry.version),
            entry.key,
            charge: Charge.medium &+ entry.keyByteCount)
    }

    // MARK: Keys

    /// The key that was changed last has a new entry, or none.
    mutating func didMoveKey(to entry: Entry?) { current = entry }

    @inline(never) mutating func didCreate(_ entry: Entry) {
        (current, isCovered) = (entry, true)
        push(KeyUndo.created, entry.key, charge: Charge.small &+ entry.keyByteCount)
    }

    /// Copies a short value of plain bytes without a mark.
    mutating func willOverwrite(_ entry: Entry) {
        (current, isCovered) = (entry, true)
        let record = KeyUndo.overwritten(
            deadline: entry.deadline, version: entry.version,
            valueByteCount: UInt16(entry.valueByteCount), entry.type)
        push(
            record, entry.key, entry.value,
            charge: Charge.small &+ entry.keyByteCount &+ entry.valueByteCount)
    }

    /// Takes over an entry; `duplicatedByteCount` of its bytes would have been reused for its replacement.
    mutating func retain(_ retained: RetainedEntry, duplicatedByteCount: Int) {
        (current, isCovered, retainsMemory) = (retained.entry, true, true)
        push(retained, charge: Charge.small &+ duplicatedByteCount)
    }

    mutating func willRename(_ entry: Entry, to key: Span<UInt8>) {
        touch(entry)
        current = nil
        push(
            KeyUndo.renamed(oldByteCount: entry.keyByteCount), entry.key, key,
            charge: Charge.small + entry.keyByteCount + key.count)
    }

    mutating func didFlush(_ keys: FlushedKeys) {
        (current, retainsMemory) = (nil, true)
        flushes.append(keys)
        push(KeyUndo.flushed, charge: Charge.removedPart + keys.tables.count * 8)
    }

    // MARK: Strings

    @inline(never) mutating func willWrite(_ byteCount: Int, at offset: Int, of entry: Entry) {
        guard touch(entry) else { return }
        let old = (offset..<offset + byteCount).clamped(to: 0..<entry.valueByteCount)
        push(
            StringUndo(offset: UInt32(old.lowerBound), byteCount: UInt32(entry.valueByteCount)),
            entry.value.extracting(old), charge: Charge.small + old.count)
    }

    // MARK: Documents

    @inline(never) mutating func willSplice(_ range: Range<Int>, byteCount: Int, of entry: Entry) {
        guard touch(entry) else { return }
        push(
            SpliceUndo(offset: UInt32(range.lowerBound), byteCount: UInt32(byteCount)),
            entry.value.extracting(range), charge: Charge.small + range.count)
    }

    // MARK: Elements

    @inline(never) mutating func willInsert(byteCount: Int, at position: Int, of entry: Entry) {
        insertedByteCount &+= byteCount
        if touch(entry) { push(ElementUndo.inserted(position: position), charge: Charge.small) }
    }

    /// A collection is about to go with its only element.
    @inline(never) mutating func willRemoveOnlyElement(of entry: Entry) {
        if !covers(entry) { poppedByteCount += Elements(entry).byteCount }
    }

    @inline(never) mutating func willRemove(_ positions: Range<Int>, of entry: Entry) {
        guard touch(entry) else { return }
        guard entry.isCompact else { return willRemove(positions, from: entry.collection.elements) }
        chargeRemoval(count: positions.count)
        let (block, hasScores) = (ElementBlock(entry), entry.type == .sortedSet)
        for position in positions.reversed() {
            let bytes = block[position]
            let element = bytes.extracting((hasScores ? 1 + Int(bytes[0]) : 0)...)
            let key = BlockTreeKey(hasScores ? ShortOrder.read(bytes) : 0, 0)
            if positions.count == 1 { poppedByteCount &+= element.count }
            push(ElementUndo.removed(position: position, key), element, charge: 0)
        }
    }

    /// Pins the leaves that go as a whole, and copies the other elements.
    ///
    /// The last element is recorded first, so that a rollback inserts each at its old position.
    @inline(never) mutating func willRemove(_ positions: Range<Int>, from tree: borrowing BlockTree)
    {
        chargeRemoval(count: positions.count)
        var end = positions.upperBound
        while end > positions.lowerBound {
            let (leaf, last) = tree.find(position: end - 1)
            let part = max(leaf.removedCount, last + 1 - (end - positions.lowerBound))..<last + 1
            if positions.count == 1 { poppedByteCount &+= leaf.payload(at: last).count }
            // Removing elements one by one would change a shared leaf before it goes.
            if leaf.isLarge || positions.count > MemberIndex.removedOneByOne && part == leaf.indices
            {
                leaf.pin()
                (retainsMemory, hasPinnedLeaves) = (true, true)
                end -= part.count
                push(ElementUndo.removedLeaf(position: end, leaf), charge: 0)
                continue
            }
            for index in part.reversed() {
                end -= 1
                push(
                    ElementUndo.removed(position: end, leaf.key(at: index)),
                    leaf.payload(at: index), charge: 0)
            }
        }
    }

    @inline(never)
    mutating func willChangeDeadline(of member: Span<UInt8>, from former: Int64, in entry: Entry) {
        guard touch(entry) else { return }
        push(ElementUndo.changedDeadline(from: former), member, charge: Charge.small + member.count)
    }

    private mutating func chargeRemoval(count: Int) {
        charged &+= min(count, Charge.copiedElementCount) &* Charge.small &+ count &* 2
    }

    // MARK: Hashes

    /// Records a change of the touched hash. It is charged separately, because encodings need different records.
    @inline(__always) mutating func record(_ change: FieldUndo, _ bytes: Span<UInt8> = Span()) {
        if case .detached = change { retainsMemory = true }
        push(change, bytes, charge: 0)
    }

    /// Charges a change of one field; `duplicatedByteCount` if it gets another value.
    mutating func chargeField(duplicatedByteCount: Int? = nil) {
        charged &+= duplicatedByteCount.map { Charge.medium &+ $0 } ?? Charge.small
    }

    /// A field of a compact hash is about to be set, or without `valueByteCount` removed.
    ///
    /// - Parameters:
    ///   - field: Where it is; `nil` if it is new.
    ///   - entry: The hash.
    ///   - byteCount: What the field will take in the block.
    ///   - valueByteCount: The length of the new value.
    @inline(never) mutating func willSplice(
        _ field: FieldBlock.Field?, of entry: Entry, byteCount: Int, valueByteCount: Int?
    ) {
        guard touch(entry) else { return }
        let block = FieldBlock(entry)
        let old = field?.range ?? entry.valueByteCount..<entry.valueByteCount
        record(
            .spliced(
                offset: UInt32(old.lowerBound), byteCount: UInt32(byteCount),
                fieldCount: UInt32(block.count)),
            entry.value.extracting(old))
        guard let field, let valueByteCount else { return chargeField() }
        chargeField(
            duplicatedByteCount: block.name(of: field).count
                + min(block.value(of: field).count, valueByteCount))
    }

    // MARK: Streams

    /// Like ``touch(_:)``, and records the stream's counters and settings.
    @inline(never) mutating func touchStream(_ entry: Entry) -> Bool {
        guard touch(entry) else { return false }
        guard !hasStreamHead else { return true }
        hasStreamHead = true
        let head = entry.stream.headImage
        push(head, charge: Charge.streamHead)
        if head.hasParts { push(entry.stream.partsImage, charge: 0) }
        return true
    }

    @inline(never) mutating func willAppendEntry(byteCount: Int, at position: Int) {
        insertedByteCount &+= byteCount
        push(ElementUndo.inserted(position: position), charge: Charge.small)
    }

    @inline(never) mutating func record(_ change: StreamUndo, _ bytes: Span<UInt8> = Span()) {
        // Group numbers may have shifted.
        currentGroup = -1
        push(change, bytes, charge: Charge.small + bytes.count)
    }

    /// Records the removal of a group or of all producer IDs; `nil` if this replica had allocated nothing for them.
    mutating func didRemovePart(_ change: StreamUndo?) {
        (currentGroup, retainsMemory) = (-1, true)
        charged += Charge.removedPart
        if let change { push(change, charge: 0) }
    }

    /// Records the counters and settings of a group, to which the next group records belong.
    @inline(never) mutating func touchGroup(_ group: borrowing StreamGroup, number: Int) {
        guard number != currentGroup else { return }
        currentGroup = number
        record(
            GroupUndo.Change.head(
                lastID: group.lastID, entriesRead: group.entriesRead, isQueue: group.isQueue))
        guard group.isQueue else { return }
        queues.append(WorkQueueImage(of: group.queue.value))
        charged +=
            Charge.workQueue + (group.queue.value.settings.rate > 0 ? Charge.workQueueRate : 0)
    }

    @inline(never) mutating func record(_ change: GroupUndo.Change, _ bytes: Span<UInt8> = Span()) {
        push(
            GroupUndo(group: currentGroup, change: change), bytes,
            charge: Charge.medium + bytes.count)
    }

    @inline(never) mutating func willRemovePending(_ id: StreamID, _ stored: StoredPendingEntry) {
        push(PendingUndo(group: currentGroup, id: id, stored: stored), charge: Charge.medium)
    }

    // MARK: Reading, newest first

    var last: RecordStack.Record? { records.last }
    var lastHeader: RecordStack.Record? { records.last { $0.value(as: KeyHeader.self) != nil } }
    /// The oldest first.
    var allFlushes: [FlushedKeys] { flushes }

    mutating func removeLast() { records.removeLast() }
    mutating func takeFlush() -> FlushedKeys { flushes.removeLast() }
    mutating func takeQueue() -> WorkQueueImage { queues.removeLast() }

    /// Forgets all records. What they own must have been released or restored.
    mutating func reset() {
        records.removeAll()
        if flushes.capacity > 0 { flushes = [] }
        if queues.capacity > 0 { queues.removeAll(keepingCapacity: queues.capacity <= 16) }
        (current, retainsMemory, hasPinnedLeaves) = (nil, false, false)
        (charged, poppedByteCount, insertedByteCount) = (0, 0, 0)
    }
}

/// The log of a keyspace that is recording.
typealias UndoRecorder = BoxReference<UndoLog>
