import BasicContainers
import Primitives

/// What few streams have, or only now and then.
struct StreamParts: ~Copyable {
    /// In the order of their names.
    private(set) var groups = UniqueArray<Box<StreamGroup>>()
    /// For accounting, of all groups.
    private var groupByteCount = 0
    var idempotence = StreamIdempotence()
    private(set) var producers = Box<StreamProducers>()
    var schedule = Box<StreamSchedule>()
    var retention = StreamRetention()
    /// See ``Stream/clock(under:)``.
    var clock = ClockCorrection.none
    /// Set through ``Keyspace/setCapture(_:of:)``, which keeps the keyspace's index.
    var capture: CaptureRule?
    /// Set if its events are relayed from the shards' outboxes.
    var inbox: CaptureInbox?
    /// The `seq` of the last captured event.
    var capturedCount: Int64 = 0
    /// Whether the stream may have a fair queue or a capture rule. It only saves work, and is never cleared.
    var watchesEntries = false
    /// From where on entries are looked for that no group needs; `nil`: all were looked at.
    var sweepStart: StreamID?
    /// When that was done last; 0 when it has yet to begin.
    var sweepTime: Int64 = 0
    /// No group has anything to do before; see ``findGroupsDue()``.
    private(set) var groupsDue = Entry.noDeadline
    /// What was removed and is to be freed, each part as a stream that has nothing else.
    private(set) var loose = UniqueArray<Stream>()
    private let addressOnly = OwnedAddressOnly()

    /// The tree that the snapshot under way is writing, `nil` if it doesn't write this stream in parts. It writes
    /// the stream's entries, 0, then the IDs of producers, 1, then the pending entries of each group that was
    /// there when it came to the stream, from 2 on, and the schedule.
    private var walk: Int?
    private var walksProducers = false
    /// Where the last group was that was written.
    private var latestGroup = 0
    /// What was removed before that snapshot has written it.
    private var unwrittenGroups = UniqueArray<Box<StreamGroup>>()
    private var unwrittenProducers = Box<StreamProducers>()

    private static let producersWalk = 1
    private static let firstGroupWalk = 2

    init() {}

    // MARK: Groups

    func findGroup(_ name: Span<UInt8>) -> (index: Int, isPresent: Bool) {
        var (low, high) = (0, groups.count)
        while low < high {
            let middle = (low + high) / 2
            let order = groups[middle].value.name.span.order(to: name)
            if order == 0 { return (middle, true) }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }

    subscript(group number: Int) -> StreamGroup {
        _read { yield groups[number].value }
        _modify {
            let before = groups[number].value.byteCount
            yield &groups[number].value
            groupByteCount += groups[number].value.byteCount - before
            groupsDue = min(groupsDue, groups[number].value.due)
        }
    }

    /// Finds out when the first group has something to do.
    mutating func findGroupsDue() {
        groupsDue = Entry.noDeadline
        for number in 0..<groups.count { groupsDue = min(groupsDue, groups[number].value.due) }
    }

    mutating func add(_ group: consuming StreamGroup) {
        let place = findGroup(group.name.span)
        precondition(!place.isPresent, "a group is added twice")
        groupByteCount += group.byteCount
        groups.insert(Box(group), at: place.index)
    }

    mutating func removeGroup(_ number: Int) {
        groupByteCount -= groups[number].value.byteCount
        let isUnwritten = walk.map { groups[number].value.walkNumber >= $0 } ?? false
        let group = groups.remove(at: number)
        if isUnwritten { unwrittenGroups.append(group) } else { setLoose(group) }
    }

    private mutating func setLoose(_ group: consuming Box<StreamGroup>) {
        var parts = StreamParts()
        parts.groups.append(group)
        loose.append(Stream(parts: parts))
    }

    // MARK: Producers

    /// Calls `change` with the IDs of producers, which are made if there are none.
    mutating func changeProducers<Result>(
        _ change: (inout StreamProducers, StreamIdempotence) -> Result
    ) -> Result {
        if producers.isEmpty { producers = Box(StreamProducers()) }
        return change(&producers.value, idempotence)
    }

    mutating func restore(_ producers: consuming StreamProducers) {
        self.producers = Box(producers)
    }

    /// Adds what a snapshot has of a producer's ID; returns whether that can be.
    mutating func restoreProducersID(_ key: BlockTreeKey, _ payload: Span<UInt8>) -> Bool {
        guard !producers.isEmpty, key.low == 0 else { return false }
        return producers.value.restore(key.high, payload)
    }

    /// Forgets the IDs of producers, but not how many they have been.
    mutating func removeProducers() {
        guard !producers.isEmpty else { return }
        var removed = Box(producers.value.makeSuccessor())
        swap(&removed, &producers)
        if walksProducers, let walk, walk <= Self.producersWalk {
            walksProducers = false
            unwrittenProducers = removed
        } else {
            setLoose(removed)
        }
    }

    private mutating func setLoose(_ producers: consuming Box<StreamProducers>) {
        var parts = StreamParts()
        parts.producers = producers
        loose.append(Stream(parts: parts))
    }

    // MARK: Undo

    mutating func setRecorder(_ log: UndoRecorder?, ofGroup number: Int) {
        groups[number].value.undo = log
    }

    func image(partition: Int?) -> StreamPartsImage {
        StreamPartsImage(
            idempotence: idempotence, retention: retention, clock: clock, sweepStart: sweepStart,
            sweepTime: sweepTime, groupsDue: groupsDue, partition: partition,
            capturedCount: capturedCount,
            scheduledCount: schedule.isEmpty ? nil : schedule.value.addedCount,
            producerCounts: producers.isEmpty
                ? nil : (producers.value.nextNumber, producers.value.duplicateCount))
    }

    mutating func restore(_ image: StreamPartsImage) {
        (idempotence, retention, clock) = (image.idempotence, image.retention, image.clock)
        (sweepStart, sweepTime, groupsDue) = (image.sweepStart, image.sweepTime, image.groupsDue)
        capturedCount = image.capturedCount
        if let count = image.scheduledCount {
            schedule.value.addedCount = count
        } else {
            schedule = Box()
        }
        if let counts = image.producerCounts {
            producers.value.restoreCounts(added: counts.added, duplicates: counts.duplicates)
        } else {
            producers = Box()
        }
    }

    mutating func revert(_ change: StreamUndo, _ bytes: Span<UInt8>) {
        switch change {
        case .addedGroup(let number):
            groupByteCount -= groups[number].value.byteCount
            _ = groups.remove(at: number)
        case .removedGroup(let holder?):
            add(holder.stream.parts.value.groups.remove(at: 0).take())
            holder.free()
        case .removedGroup(nil): add(unwrittenGroups.remove(at: unwrittenGroups.count - 1).take())
        case .removedProducers(let holder?):
            swap(&producers, &holder.stream.parts.value.producers)
            holder.free()
        case .removedProducers(nil):
            producers = Box()
            swap(&producers, &unwrittenProducers)
            walksProducers = true
        case .addedProducerID(let number): producers.value.remove(number, undo: nil)
        case .removedProducerID(let number): producers.value.add(number, bytes)
        case .addedCapture: capture = nil
        case .replacedCapture(let eventClasses, let valueByteLimit):
            capture = CaptureRule(
                prefix: [UInt8](copying: bytes), eventClasses: eventClasses,
                valueByteLimit: valueByteLimit)
        case .scheduled(let id): schedule.value.remove(id)
        case .unscheduled(let id):
            schedule.value.insert(id, bytes, ScheduledEntry(trusted: bytes).recurrence)
        }
    }

    // MARK: Write snapshots

    /// Returns how many trees there are, with that of the stream's entries.
    mutating func beginWalk() -> Int {
        walk = 0
        latestGroup = 0
        walksProducers = !producers.isEmpty
        if walksProducers { producers.value.kept.beginWalk() }
        for index in 0..<groups.count {
            groups[index].value.walkNumber = Self.firstGroupWalk + index
            groups[index].value.pendingEntries.beginWalk()
        }
        let count = Self.firstGroupWalk + groups.count
        guard !schedule.isEmpty else { return count }
        schedule.value.walkNumber = count
        schedule.value.entries.beginWalk()
        return count + 1
    }

    /// Visits the next elements of a tree; see ``BlockTree/continueWalk(byteBudget:_:)``.
    mutating func continueWalk(
        of number: Int, byteBudget: Int, _ visit: (BlockTreeKey, Int, Span<UInt8>) -> Void
    ) -> Bool {
        walk = number
        if number == Self.producersWalk {
            return continueProducersWalk(byteBudget: byteBudget, visit)
        }
        if !schedule.isEmpty, schedule.value.walkNumber == number {
            return schedule.value.entries.continueWalk(byteBudget: byteBudget, visit)
        }
        for index in 0..<unwrittenGroups.count
        where unwrittenGroups[index].value.walkNumber == number {
            return unwrittenGroups[index].value.pendingEntries.continueWalk(
                byteBudget: byteBudget, visit)
        }
        // Groups keep their order, so it is the next one or comes soon.
        for _ in 0..<groups.count {
            if latestGroup >= groups.count { latestGroup = 0 }
            if groups[latestGroup].value.walkNumber == number {
                return groups[latestGroup].value.pendingEntries.continueWalk(
                    byteBudget: byteBudget, visit)
            }
            latestGroup += 1
        }
        preconditionFailure("a snapshot lacks a group")
    }

    private mutating func continueProducersWalk(
        byteBudget: Int, _ visit: (BlockTreeKey, Int, Span<UInt8>) -> Void
    ) -> Bool {
        if walksProducers {
            return producers.value.kept.continueWalk(byteBudget: byteBudget, visit)
        }
        guard !unwrittenProducers.isEmpty else { return false }
        return unwrittenProducers.value.kept.continueWalk(byteBudget: byteBudget, visit)
    }

    mutating func endWalk() {
        walk = nil
        releaseUnwritten()
        // Blocks that were emptied during the walk would otherwise wait for the next change.
        for index in 0..<groups.count {
            if let cutOff = groups[index].value.pendingEntries.takeCutOff() {
                loose.append(Stream(cutOff: cutOff))
            }
        }
        if !producers.isEmpty, let cutOff = producers.value.kept.takeCutOff() {
            loose.append(Stream(cutOff: cutOff))
        }
        if !schedule.isEmpty, let cutOff = schedule.value.entries.takeCutOff() {
            loose.append(Stream(cutOff: cutOff))
        }
    }

    /// Has freed what only the snapshot needed.
    private mutating func releaseUnwritten() {
        while let group = unwrittenGroups.popLast() { setLoose(group) }
        guard !unwrittenProducers.isEmpty else { return }
        var producers = Box<StreamProducers>()
        swap(&producers, &unwrittenProducers)
        setLoose(producers)
    }

    // MARK: All of it

    mutating func takeLoose() -> Stream? { loose.popLast() }

    var byteCount: Int {
        groupByteCount + (producers.isEmpty ? 0 : producers.value.byteCount)
            + (schedule.isEmpty ? 0 : schedule.value.byteCount)
    }

    var memoryByteCount: Int {
        var byteCount = MemoryLayout<StreamParts>.size + groups.memoryByteCount
        for number in 0..<groups.count { byteCount += groups[number].value.memoryByteCount }
        if !producers.isEmpty { byteCount += producers.value.memoryByteCount }
        if !schedule.isEmpty { byteCount += schedule.value.memoryByteCount }
        return byteCount
    }

    /// Frees up to `limit` blocks and consumers of what is used no more.
    ///
    /// - Returns: How many were freed; fewer than `limit` when none are left.
    mutating func freeSome(limit: Int) -> Int {
        releaseUnwritten()
        var freed = producers.isEmpty ? 0 : producers.value.freeSome(limit: limit)
        if freed < limit, !schedule.isEmpty {
            freed += schedule.value.freeSome(limit: limit - freed)
        }
        while freed < limit, !groups.isEmpty {
            freed += groups[groups.count - 1].value.freeSome(limit: limit - freed)
            if freed == limit { return freed }
            _ = groups.popLast()
            freed += 1
        }
        while freed < limit, !loose.isEmpty {
            freed += loose[loose.count - 1].freeSome(limit: limit - freed)
            if freed == limit { return freed }
            _ = loose.popLast()
            freed += 1
        }
        return freed
    }
}
