/// A stream: entries in the order of their IDs, and groups of consumers that share them.
///
/// Commands reach one through ``Keyspace/subscript(stream:)``.
package struct Stream: ~Copyable {
    /// The greatest ID that was ever given; the next one must be greater. `XSETID` changes it.
    package var lastID = StreamID.smallest
    /// The greatest ID of an entry that was deleted.
    package var greatestDeletedID = StreamID.smallest
    /// Entries that were ever added.
    package var addedCount: UInt64 = 0
    /// Which partition of a sharded stream it is, if it is one: the last three digits of each ID that it gives.
    package var partition: Int? {
        get { numbering.partition }
        set {
            guard newValue != partition else { return }
            numbering = StreamNumbering(partition: newValue)
            makeParts()
            if hasSchedule { parts.value.schedule.value.numbering = numbering }
        }
    }
    private var numbering = StreamNumbering()

    /// What ``StreamNames`` makes of each entry.
    var entries: BlockTree
    private(set) var names = StreamNames()
    /// Something may have been removed that the keyspace is to free.
    var mayHaveLooseParts = false
    var parts = Box<StreamParts>()
    /// Set during a change that is recorded.
    var undo: UndoRecorder?

    package init() { entries = BlockTree() }

    /// For freeing only.
    init(cutOff: consuming BlockTree) { entries = cutOff }

    /// The same.
    init(parts: consuming StreamParts) {
        entries = BlockTree()
        self.parts = Box(parts)
    }

    // MARK: Entries

    package var count: Int { entries.count }
    /// `nil` of an empty stream.
    package var firstEntryID: StreamID? { entries.firstKey.map { StreamID($0) } }
    package var lastEntryID: StreamID? { entries.lastKey.map { StreamID($0) } }

    package func hasEntry(_ id: StreamID) -> Bool { entries.has(BlockTreeKey(id)) }

    /// How many entries come before `id`.
    package func position(of id: StreamID) -> Int { entries.position(of: BlockTreeKey(id)) }

    /// The ID of the entry with `position` others before it.
    package func entryID(at position: Int) -> StreamID { StreamID(entries.key(at: position)) }

    /// Calls `visit` with the entry that has `id`, if there is one.
    package func withEntry(_ id: StreamID, _ visit: (borrowing StreamEntry) -> Void) {
        guard let payload = entries.find(BlockTreeKey(id)) else { return }
        visit(StreamEntry(payload, table: names.bytes.span))
    }

    /// Calls `visit` with the entries of `range` in their order, or from the last to the first, until it
    /// returns false.
    package func forEachEntry(
        in range: ClosedRange<StreamID>, isReversed: Bool = false,
        _ visit: (StreamID, borrowing StreamEntry) -> Bool
    ) {
        entries.forEach(
            in: BlockTreeKey(range.lowerBound)...BlockTreeKey(range.upperBound),
            isReversed: isReversed
        ) { key, payload in
            visit(StreamID(key), StreamEntry(payload, table: names.bytes.span))
        }
    }

    /// The ID of an entry that is added at `now` on the stream's clock; `nil` when there are no more, or none before the next scheduled
    /// entry. If that is due and isn't in the stream yet, the clock stands still until it is.
    package func nextID(now: Int64) -> StreamID? {
        let time = UInt64(max(min(now, scheduledTime - 1), 0))
        if time > lastID.milliseconds { return StreamID(time, numbering.first) }
        guard let following = numbering.next(after: lastID) else { return nil }
        let isFree = scheduledTime == Entry.noDeadline || following.milliseconds < scheduledTime
        return isFree ? following : nil
    }

    /// Makes sure that every ID which the stream gives from now on is greater than `id`, or, if entries are scheduled
    /// before, than all before these.
    ///
    /// - Returns: The ID that all later ones exceed.
    package mutating func raiseLastID(to id: StreamID) -> StreamID {
        lastID = max(lastID, lastIDRaised(to: id))
        return lastID
    }

    /// What ``raiseLastID(to:)`` would make of ``lastID``.
    package func lastIDRaised(to id: StreamID) -> StreamID {
        // A millisecond is left for those that are added until then.
        let limit =
            hasSchedule ? StreamID(UInt64(max(scheduledTime, 2)) - 2, .max) : StreamID.largest
        return max(lastID, min(id, limit))
    }

    /// Adds an entry with an ID that is greater than ``lastID``.
    ///
    /// - Parameters:
    ///   - id: The ID.
    ///   - fields: The entry's.
    ///   - group: The name of the only group that the entry is for; empty: it is for all.
    package mutating func append(
        _ id: StreamID, _ fields: consuming StreamFields, for group: Span<UInt8> = Span()
    ) {
        precondition(id > lastID, "an entry \(id) after \(lastID)")
        // A variable for the payload would be allocated on the heap.
        Self.append(
            names.payload(of: fields, for: group).span, as: id, to: &entries, recordingIn: undo)
        lastID = id
        countAdded()
        didAddEntries()
    }

    @inline(__always)
    private mutating func didAddEntries() {
        if parts.isEmpty { return }
        removeTooMany()
        if parts.value.watchesEntries { enqueueAdded() }
    }

    /// `XSETID` may have set the highest number that clients can be told.
    private mutating func countAdded() { if addedCount < Int64.max { addedCount += 1 } }

    @inline(__always)
    private static func append(
        _ payload: Span<UInt8>, as id: StreamID, to entries: inout BlockTree,
        recordingIn undo: UndoRecorder?
    ) {
        if let undo { undo.value.willAppendEntry(byteCount: payload.count, at: entries.count) }
        entries.set(BlockTreeKey(id), to: payload)
    }

    /// Removes an entry, but nothing that consumers have of it; returns whether there was one.
    /// Raises ``greatestDeletedID``.
    package mutating func removeEntry(_ id: StreamID) -> Bool {
        if let undo, hasEntry(id) {
            let position = position(of: id)
            undo.value.willRemove(position..<position + 1, from: entries)
        }
        guard entries.remove(BlockTreeKey(id)) else { return false }
        greatestDeletedID = max(greatestDeletedID, id)
        if !parts.isEmpty, parts.value.watchesEntries { dequeueDeleted(id) }
        return true
    }

    /// Removes the first `count` entries, but nothing that consumers have of them.
    ///
    /// - Complexity: O(log n).
    package mutating func removeFirstEntries(_ count: Int) {
        if !parts.isEmpty, parts.value.watchesEntries { willTrim(count) }
        if let undo, count > 0 { undo.value.willRemove(0..<min(count, self.count), from: entries) }
        entries.removeFirst(count)
        mayHaveLooseParts = true
    }

    /// What this stream would keep of another one's entry.
    mutating func payload(copying entry: borrowing StreamEntry) -> PackedBytes {
        names.payload(copying: entry)
    }

    mutating func truncateNames(to byteCount: Int) { names.truncate(to: byteCount) }

    // MARK: Groups, in the order of their names

    package var groupCount: Int { parts.isEmpty ? 0 : parts.value.groups.count }

    /// The number of the group with `name`; good until a group is added or removed.
    package func findGroup(_ name: Span<UInt8>) -> Int? {
        guard !parts.isEmpty else { return nil }
        let place = parts.value.findGroup(name)
        return place.isPresent ? place.index : nil
    }

    /// The group with a number below ``groupCount``, to be read or changed in place.
    package subscript(group number: Int) -> StreamGroup {
        _read { yield parts.value[group: number] }
        _modify {
            if let undo { beginRecording(group: number, in: undo) }
            defer { if undo != nil { parts.value.setRecorder(nil, ofGroup: number) } }
            yield &parts.value[group: number]
        }
    }

    /// Adds a group that is not there.
    package mutating func addGroup(_ name: Span<UInt8>, lastID: StreamID, entriesRead: Int64?) {
        makeParts()
        parts.value.add(StreamGroup(name, lastID: lastID, entriesRead: entriesRead))
        if let undo { undo.value.record(.addedGroup(parts.value.findGroup(name).index)) }
    }

    package mutating func removeGroup(_ number: Int) {
        let looseCount = parts.value.loose.count
        parts.value.removeGroup(number)
        if let undo {
            undo.value.didRemovePart(.removedGroup(holder: takeRemovedPart(looseCount: looseCount)))
        }
        mayHaveLooseParts = true
    }

    mutating func makeParts() {
        if parts.isEmpty { parts = Box(StreamParts()) }
    }

    // MARK: Entries that are added once (`XADD … IDMP`)

    /// How long IDs of producers are kept, and how many for each; `XCFGSET` changes it.
    package var idempotence: StreamIdempotence {
        parts.isEmpty ? StreamIdempotence() : parts.value.idempotence
    }

    /// Sets them, and forgets all IDs of producers.
    package mutating func setIdempotence(_ idempotence: StreamIdempotence) {
        makeParts()
        parts.value.idempotence = idempotence
        let looseCount = parts.value.loose.count
        parts.value.removeProducers()
        if let undo {
            let holder = takeRemovedPart(looseCount: looseCount)
            undo.value.didRemovePart(
                parts.value.producers.isEmpty ? nil : .removedProducers(holder: holder))
        }
        mayHaveLooseParts = true
    }

    /// The entry that `producer` has added with `idempotentID`, while that is kept.
    package mutating func entryID(
        from producer: Span<UInt8>, _ idempotentID: Span<UInt8>, now: Int64
    ) -> StreamID? {
        guard !parts.isEmpty, !parts.value.producers.isEmpty else { return nil }
        return parts.value.changeProducers { producers, limits in
            producers.entryID(from: producer, idempotentID, now: now, limits)
        }
    }

    /// Keeps which entry `producer` has added with `idempotentID`.
    package mutating func keep(
        _ id: StreamID, from producer: Span<UInt8>, _ idempotentID: Span<UInt8>, now: Int64
    ) {
        makeParts()
        parts.value.changeProducers { [undo] producers, limits in
            producers.keep(id, from: producer, idempotentID, now: now, limits, undo: undo)
        }
    }

    /// What `XINFO STREAM` tells of them.
    package var producerCounts: StreamProducerCounts {
        guard !parts.isEmpty, !parts.value.producers.isEmpty else { return StreamProducerCounts() }
        return parts.value.producers.value.counts
    }

    /// Calls `visit` with each producer, ID of it and entry that are kept at `now`: a producer's together, the oldest first.
    package func forEachProducerID(
        now: Int64, _ visit: (Span<UInt8>, Span<UInt8>, StreamID) -> Void
    ) {
        guard !parts.isEmpty, !parts.value.producers.isEmpty else { return }
        parts.value.producers.value.forEach(now: now, idempotence, visit)
    }

    /// Sets what ``producerCounts`` go on from, in a stream that keeps no ID yet.
    package mutating func setProducerCounts(added: UInt64, duplicates: UInt64) {
        precondition(producerCounts.kept == 0, "the counts of producers are set too late")
        makeParts()
        parts.value.restore(StreamProducers(nextNumber: added, duplicateCount: duplicates))
    }

    // MARK: Entries that come later

    package var scheduledCount: Int { hasSchedule ? parts.value.schedule.value.entries.count : 0 }

    private var hasSchedule: Bool { !parts.isEmpty && !parts.value.schedule.isEmpty }

    /// When the next scheduled entry is due, the highest number without any. Every ID in the stream has an earlier
    /// time.
    package var scheduledTime: Int64 {
        hasSchedule ? parts.value.schedule.value.due : Entry.noDeadline
    }

    /// Has an entry enter the stream at its time, or soon after.
    ///
    /// - Parameters:
    ///   - fields: The entry's.
    ///   - time: Later than that of ``lastID``.
    ///   - recurrence: How it comes again; what comes under the same name must be stopped before.
    /// - Returns: Its ID.
    package mutating func schedule(
        _ fields: consuming StreamFields, at time: Int64, _ recurrence: StreamRecurrence? = nil
    ) -> StreamID {
        precondition(UInt64(time) > lastID.milliseconds, "an entry at \(time) after \(lastID)")
        makeParts()
        if parts.value.schedule.isEmpty {
            parts.value.schedule = Box(StreamSchedule(numbering: numbering))
        }
        // A variable for the payload would be allocated on the heap.
        return parts.value.schedule.value.add(
            names.payload(of: fields).span, at: time, recurrence, undo: undo)
    }

    package func isScheduled(_ id: StreamID) -> Bool {
        hasSchedule && parts.value.schedule.value.entries.has(BlockTreeKey(id))
    }

    /// Takes an entry out of the schedule; one that comes again then comes the next time.
    ///
    /// - Returns: Whether it was there.
    package mutating func cancel(
        _ id: StreamID, now: Int64, under shard: ClockCorrection = .none
    ) -> Bool {
        guard hasSchedule else { return false }
        let time = scheduleTime(at: now, under: shard)
        return parts.value.schedule.value.cancel(id, time: time, undo: undo)
    }

    /// The next of the entries that come again under this name.
    package func findRecurring(_ name: Span<UInt8>) -> StreamID? {
        hasSchedule ? parts.value.schedule.value.findRecurring(name) : nil
    }

    package func recurrence(of id: StreamID) -> StreamRecurrence? {
        hasSchedule ? parts.value.schedule.value.recurrence(of: id) : nil
    }

    /// Has an entry come no more, but once more if it's due already.
    package mutating func stop(_ id: StreamID, now: Int64) {
        parts.value.schedule.value.stop(id, now: now, undo: undo)
    }

    package func scheduledCount(before id: StreamID) -> Int {
        hasSchedule ? parts.value.schedule.value.entries.position(of: BlockTreeKey(id)) : 0
    }

    /// Calls `visit` with the scheduled entries of `range` in their order, until it returns false.
    package func forEachScheduled(
        in range: ClosedRange<StreamID>, _ visit: (StreamID, borrowing StreamEntry) -> Bool
    ) {
        guard hasSchedule else { return }
        parts.value.schedule.value.entries.forEach(
            in: BlockTreeKey(range.lowerBound)...BlockTreeKey(range.upperBound)
        ) { key, bytes in
            let entry = ScheduledEntry(trusted: bytes)
            return visit(StreamID(key), StreamEntry(entry.payload, table: names.bytes.span))
        }
    }

    /// Has the entries enter the stream that are due first, at ``scheduledTime``.
    ///
    /// - Returns: What that has cost, where 1 is a small entry.
    mutating func takeDue(at time: ScheduleTime, isMemoryFull: Bool) -> Int {
        var schedule = Box<StreamSchedule>()
        swap(&schedule, &parts.value.schedule)
        let cost = schedule.value.takeDue(at: time, isMemoryFull: isMemoryFull) { id, payload in
            precondition(id > lastID, "a scheduled entry \(id) after \(lastID)")
            entries.set(BlockTreeKey(id), to: payload)
            lastID = id
            countAdded()
        }
        swap(&schedule, &parts.value.schedule)
        didAddEntries()
        return cost
    }

    // MARK: Write and read snapshots

    /// Calls `visit` with the entries as they are kept, the IDs of producers, the pending entries of each
    /// group and the scheduled entries.
    func forEachElement(_ visit: (BlockTreeKey, Span<UInt8>) -> Void) {
        forEachElement(fromTree: 0, key: .first) { _, key, payload in
            visit(key, payload)
            return true
        }
    }

    /// The same from an element on, with the number of its tree, until `visit` returns false.
    func forEachElement(
        fromTree firstTree: Int, key firstKey: BlockTreeKey,
        while visit: (Int, BlockTreeKey, Span<UInt8>) -> Bool
    ) {
        var (number, continues) = (-1, true)
        func visitAll(_ tree: borrowing BlockTree) {
            number += 1
            guard continues, number >= firstTree else { return }
            tree.forEach(in: (number == firstTree ? firstKey : .first) ... .last) { key, payload in
                continues = visit(number, key, payload)
                return continues
            }
        }
        visitAll(entries)
        guard !parts.isEmpty else { return }
        if !parts.value.producers.isEmpty { visitAll(parts.value.producers.value.kept) }
        for number in 0..<groupCount { visitAll(parts.value[group: number].pendingEntries) }
        if hasSchedule { visitAll(parts.value.schedule.value.entries) }
    }

    /// Begins a walk through the same elements as they are now; returns how many trees have them.
    mutating func beginWalk() -> Int {
        entries.beginWalk()
        return parts.isEmpty ? 1 : parts.value.beginWalk()
    }

    /// Visits the next elements of a tree; see ``BlockTree/continueWalk(byteBudget:_:)``.
    mutating func continueWalk(
        of tree: Int, byteBudget: Int, _ visit: (BlockTreeKey, Int, Span<UInt8>) -> Void
    ) -> Bool {
        tree == 0
            ? entries.continueWalk(byteBudget: byteBudget, visit)
            : parts.value.continueWalk(of: tree, byteBudget: byteBudget, visit)
    }

    mutating func endWalk() { if !parts.isEmpty { parts.value.endWalk() } }

    /// Takes what a ``StreamHead`` has of the names of fields; returns whether that can be.
    mutating func restoreNames(_ bytes: Span<UInt8>) -> Bool {
        guard let names = StreamNames(checking: bytes) else { return false }
        self.names = names
        return true
    }

    /// The same for the counts of producers' IDs.
    mutating func restoreProducers(
        _ idempotence: StreamIdempotence, added: UInt64, duplicates: UInt64
    ) -> Bool {
        if idempotence != StreamIdempotence() {
            makeParts()
            parts.value.idempotence = idempotence
        }
        guard added > 0 else { return duplicates == 0 }
        setProducerCounts(added: added, duplicates: duplicates)
        return true
    }

    /// The same for what the stream removes by itself.
    mutating func restoreRetention(
        _ retention: StreamRetention, sweepStart: StreamID?, sweepTime: Int64
    ) {
        guard retention != StreamRetention() || sweepStart != nil else { return }
        makeParts()
        parts.value.retention = retention
        parts.value.sweepStart = sweepStart
        parts.value.sweepTime = sweepTime
    }

    /// The same for a group that is a work queue.
    mutating func restoreQueue(of group: Int, _ queue: consuming WorkQueue) {
        parts.value[group: group].queue = Box(queue)
    }

    /// The same for the number of entries that were ever scheduled.
    mutating func restoreSchedule(addedCount: UInt64) {
        makeParts()
        parts.value.schedule = Box(StreamSchedule(addedCount: addedCount))
    }

    /// Adds an element that ``forEachElement(_:)`` has visited; returns whether the tree can have it.
    mutating func restore(
        _ key: BlockTreeKey, _ payload: Span<UInt8>, tree: Int, isFromClient: Bool,
        featureVersion: UInt16
    ) -> Bool {
        switch tree {
        case 0:
            return StreamID(key) <= lastID && names.admit(payload) && entries.set(key, to: payload)
        case 1: return parts.isEmpty ? false : parts.value.restoreProducersID(key, payload)
        case 2..<2 + groupCount:
            return parts.value[group: tree - 2].restorePending(
                StreamID(key), payload, isFromClient: isFromClient, featureVersion: featureVersion)
        default:
            return key.high > lastID.milliseconds
                && parts.value.schedule.value.restore(StreamID(key), payload, names)
        }
    }

    // MARK: All of it

    /// For accounting.
    var byteCount: Int {
        entries.byteCount + names.bytes.count + (parts.isEmpty ? 0 : parts.value.byteCount)
    }

    var memoryByteCount: Int {
        MemoryLayout<Stream>.size + entries.memoryByteCount + names.memoryByteCount
            + (parts.isEmpty ? 0 : parts.value.memoryByteCount)
    }

    /// Gives away what was removed and no snapshot needs, one part at a time, as a stream that is only good for
    /// ``freeSome(limit:)``.
    mutating func takeLoosePart() -> Stream? {
        if let cutOff = entries.takeCutOff() { return Stream(cutOff: cutOff) }
        mayHaveLooseParts = false
        return parts.isEmpty ? nil : parts.value.takeLoose()
    }

    /// Frees up to `limit` blocks and consumers of a stream that is used no more.
    ///
    /// - Returns: How many were freed; fewer than `limit` when none are left.
    mutating func freeSome(limit: Int) -> Int {
        let freed = entries.freeSome(limit: limit)
        guard freed < limit, !parts.isEmpty else { return freed }
        return freed + parts.value.freeSome(limit: limit - freed)
    }
}
