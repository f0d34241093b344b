import Primitives

/// Appends a live stream to its restored predecessor.
///
/// Entries keep their IDs. Each group gets the old entries that it had not read, and no live entry a second time. A setting that
/// the live stream has replaces the old one.
enum StreamMerge {
    /// Returns ``RestoreResult/merged`` or ``RestoreResult/mergedIntoQueue``. After any other result, `old` must be discarded.
    static func append(
        _ live: borrowing Stream, to old: inout Stream, now: Int64,
        under shard: ClockCorrection = .none
    ) -> RestoreResult {
        guard old.partition == nil, live.partition == nil else { return .conflicts }
        guard !overlaps(live, upTo: old.lastID) else { return .overlaps }
        let clock = live.clock(under: old.clock(under: shard))
        let time = ScheduleTime(stamp: now, clock: clock, shard: shard)
        old.keep(clock)
        addSettings(of: live, to: &old)
        let scheduledFrom = old.addedCount
        guard mergeSchedule(of: live, into: &old, at: time) else { return .conflicts }
        let readOffset = old.addedCount == scheduledFrom ? Int64(clamping: old.addedCount) : nil
        var result = RestoreResult.merged
        for number in 0..<live.groupCount {
            switch mergeGroup(number, of: live, into: &old, readOffset: readOffset) {
            case .conflicts: return .conflicts
            case .mergedIntoQueue: result = .mergedIntoQueue
            default: break
            }
        }
        addEntries(of: live, to: &old)
        live.forEachProducerID(now: now) { old.keep($2, from: $0, $1, now: now) }
        return old.capture == nil || old.canCapture ? result : .conflicts
    }

    /// Whether the live stream has used an ID up to `lastID`.
    private static func overlaps(_ live: borrowing Stream, upTo lastID: StreamID) -> Bool {
        if live.addedCount > 0, live.firstEntryID ?? live.lastID <= lastID { return true }
        if live.greatestDeletedID != .smallest, live.greatestDeletedID <= lastID { return true }
        for number in 0..<live.groupCount
        where live[group: number].keptCount(in: StreamID.smallest...lastID) > 0 {
            return true
        }
        return false
    }

    /// Also adds the groups that only the live stream has.
    private static func addSettings(of live: borrowing Stream, to old: inout Stream) {
        guard !live.parts.isEmpty else { return }
        if live.retention != StreamRetention() { old.parts.value.retention = live.retention }
        if live.idempotence != StreamIdempotence() {
            old.parts.value.idempotence = live.idempotence
        }
        if live.isCapturing {
            (old.parts.value.capture, old.parts.value.inbox) = (live.capture, live.inbox)
            old.parts.value.watchesEntries = true
        }
        let capturedCount = max(old.parts.value.capturedCount, live.parts.value.capturedCount)
        old.parts.value.capturedCount = capturedCount
        let hadGroups = old.groupCount > 0
        for number in 0..<live.groupCount {
            let name = live[group: number].name
            if old.findGroup(name.span) == nil {
                // The old entries were for the old groups, if there were any.
                let skipsOld = hadGroups && live[group: number].lastID != .smallest
                let start = skipsOld ? old.lastID : .smallest
                old.addGroup(name.span, lastID: start, entriesRead: nil)
            }
            guard let settings = live[group: number].queueSettings,
                let group = old.findGroup(name.span)
            else { continue }
            old.setQueue(settings, of: group)
            old[group: group].queue.value.deliveries = live[group: number].queue.value.deliveries
            old[group: group].noteMissed(Int(live[group: number].missedCount))
        }
    }

    private static func addEntries(of live: borrowing Stream, to old: inout Stream) {
        live.forEachEntry(in: StreamID.smallest...StreamID.largest) { id, entry in
            let payload = old.payload(copying: entry)
            old.entries.set(BlockTreeKey(id), to: payload.span)
            return true
        }
        old.lastID = max(old.lastID, live.lastID)
        old.addedCount = min(old.addedCount + live.addedCount, UInt64(Int64.max))
        old.greatestDeletedID = max(old.greatestDeletedID, live.greatestDeletedID)
        // Entries that were trimmed from the live stream are now missing in the middle.
        if live.addedCount > live.count {
            let trimmed = live.firstEntryID?.previous ?? live.lastID
            old.greatestDeletedID = max(old.greatestDeletedID, trimmed)
        }
    }

    // MARK: Scheduled entries

    /// Returns false if a scheduled entry would come before the last ID.
    private static func mergeSchedule(
        of live: borrowing Stream, into old: inout Stream, at time: ScheduleTime
    ) -> Bool {
        live.forEachScheduled(in: StreamID.smallest...StreamID.largest) { id, _ in
            if let name = live.recurrence(of: id)?.name, let replaced = old.findRecurring(name.span)
            {
                old.stop(replaced, now: .min)
            }
            return true
        }
        while old.scheduledCount > 0, old.scheduledTime <= live.lastID.milliseconds {
            guard old.scheduledTime <= time.now else { return false }
            addDueEntries(of: &old, among: live, at: time)
        }
        guard live.scheduledCount > 0 else { return true }
        guard live.scheduledTime > old.lastID.milliseconds else { return false }
        if old.parts.value.schedule.isEmpty { old.restoreSchedule(addedCount: 0) }
        let addedCount = max(
            old.parts.value.schedule.value.addedCount, live.parts.value.schedule.value.addedCount)
        old.parts.value.schedule.value.addedCount = addedCount
        live.forEachScheduled(in: StreamID.smallest...StreamID.largest) { id, entry in
            let payload = old.payload(copying: entry)
            let recurrence = live.recurrence(of: id)
            if old.isScheduled(id) {
                _ = old.parts.value.schedule.value.add(
                    payload.span, at: Int64(id.milliseconds), recurrence)
            } else {
                let bytes = ScheduledEntry.bytes(of: payload.span, recurrence)
                old.parts.value.schedule.value.insert(id, bytes.span, recurrence)
            }
            return true
        }
        return true
    }

    /// Lets the next scheduled entries enter at their times, which the live stream has passed. One whose ID is taken gets the next.
    private static func addDueEntries(
        of old: inout Stream, among live: borrowing Stream, at time: ScheduleTime
    ) {
        var due: [(id: StreamID, payload: [UInt8])] = []
        _ = old.parts.value.schedule.value.takeDue(at: time, isMemoryFull: false) {
            due.append(($0, [UInt8](copying: $1)))
        }
        for (scheduledID, payload) in due {
            var id = scheduledID
            while id <= old.lastID || uses(id, live) { id.sequence += 1 }
            old.entries.set(BlockTreeKey(id), to: payload.span)
            old.lastID = id
            old.addedCount = min(old.addedCount + 1, UInt64(Int64.max))
        }
    }

    private static func uses(_ id: StreamID, _ live: borrowing Stream) -> Bool {
        for number in 0..<live.groupCount where live[group: number].keeps(id) { return true }
        return live.hasEntry(id)
    }

    // MARK: Groups

    /// `old` must not have the live entries yet. `readOffset` is the number of entries that precede them, if that is known.
    private static func mergeGroup(
        _ number: Int, of live: borrowing Stream, into old: inout Stream, readOffset: Int64?
    ) -> RestoreResult {
        let (name, cursor) = (live[group: number].name, live[group: number].lastID)
        guard let group = old.findGroup(name.span) else {
            preconditionFailure("a live group was not added")
        }
        var isActive = false
        live[group: number].forEachConsumer {
            if live[group: number][consumer: $0].activeTime != nil { isActive = true }
        }
        let hasRead = isActive || live[group: number].entriesRead != nil
        let wouldRepeat = hasRead && live.firstEntryID.map { $0 <= cursor } == true
        var result = RestoreResult.merged
        if wouldRepeat || live[group: number].pendingEntries.count > 0,
            cursor > old[group: group].lastID
        {
            let unread = unreadIDs(of: group, in: old, upTo: cursor)
            if !unread.isEmpty, !old[group: group].isQueue {
                // Consumers that have only read with `NOACK` would get errors from a work queue.
                guard isActive || live[group: number].consumerCount == 0 else { return .conflicts }
                old[group: group].setQueue(.withoutLimits)
                result = .mergedIntoQueue
            }
            enqueue(unread, for: group, in: &old)
            old[group: group].lastID = cursor
            old[group: group].entriesRead = readOffset.flatMap { offset in
                live[group: number].entriesRead.map { min($0, .max - offset) + offset }
            }
        }
        addConsumers(of: live[group: number], to: &old[group: group])
        return result
    }

    private static func unreadIDs(of group: Int, in old: borrowing Stream, upTo last: StreamID)
        -> [StreamID]
    {
        guard let first = old[group: group].lastID.next else { return [] }
        let name = old[group: group].name
        var ids: [StreamID] = []
        old.forEachEntry(in: first...last) { id, entry in
            if entry.isFor(name.span), !old[group: group].keeps(id) { ids.append(id) }
            return true
        }
        return ids
    }

    /// One position can't describe unread entries before read ones. A work queue's backlog can, and is delivered first.
    private static func enqueue(_ ids: [StreamID], for group: Int, in old: inout Stream) {
        guard let settings = old[group: group].queueSettings else { return }
        for id in ids {
            var pending = PendingEntry(consumer: nil, deliveryTime: 0, deliveryCount: 0)
            pending.isNew = true
            old.withEntry(id) { pending.lane = max(settings.lane(of: $0), Rotation.commonLane) }
            old[group: group].replace(id, with: pending)
        }
    }

    /// Adds the live consumers with their pending entries, and a work queue's waiting ones.
    private static func addConsumers(of live: borrowing StreamGroup, to old: inout StreamGroup) {
        var numbers = [Int?](repeating: nil, count: live.consumers.count)
        live.forEachConsumer { consumer in
            let name = [UInt8](copying: live.consumerName(consumer))
            let number = old.findConsumer(name.span) ?? old.addConsumer(name.span, now: 0)
            old[consumer: number] = live[consumer: consumer]
            numbers[consumer] = number
        }
        live.pendingEntries.forEach(in: .first ... .last) { key, payload in
            let id = StreamID(key)
            var pending = StoredPendingEntry(trusted: payload, id).entry
            if let consumer = pending.consumer {
                pending.consumer = numbers[consumer]
                // The consumer was removed. Only a work queue delivers its entries again.
                if pending.consumer == nil {
                    guard live.consumers[consumer].value.givesBack else { return true }
                    pending.deliveryTime = live.queue.value.present
                }
            }
            old.replace(id, with: pending)
            return true
        }
        // The two sides counted their `PERKEY` values separately.
        if old.isQueue, old.queue.value.settings.mostOfKey > 0 || live.isRechecking {
            old.queue.value.recheck = WorkQueue.Recheck()
        }
    }
}

extension StreamGroup {
    fileprivate var isRechecking: Bool { isQueue && queue.value.recheck != nil }
}

extension WorkQueueSettings {
    /// As close to a plain group as a work queue comes: no entry times out or is given up.
    fileprivate static var withoutLimits: Self {
        var settings = Self()
        (settings.acknowledgementTime, settings.firstBackoff, settings.mostDeliveries) = (0, 0, 0)
        return settings
    }
}
