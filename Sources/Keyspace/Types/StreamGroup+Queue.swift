/// A group as a work queue: whoever asks gets what is due again, and then new entries, as far as its limits allow.
extension StreamGroup {
    /// `nil` where the group is just Redis's.
    package var queueSettings: WorkQueueSettings? {
        queue.isEmpty ? nil : queue.value.settings
    }

    package var isQueue: Bool { !queue.isEmpty }

    /// Makes the group a work queue, or changes its settings.
    package mutating func setQueue(_ settings: WorkQueueSettings) {
        if queue.isEmpty { queue = Box(WorkQueue()) }
        let former = queue.value.settings
        queue.value.settings = settings
        // Whoever waits may go on by the new limits.
        queue.value.resumption = Entry.noDeadline
        if settings.rate == 0 || settings.ratePeriod != former.ratePeriod {
            queue.value.deliveries = RateValue()
        }
        if pendingEntries.count > 0,
            (former.mostOfKey, former.keyField) != (settings.mostOfKey, settings.keyField)
        {
            queue.value.recheck = WorkQueue.Recheck()
        }
    }

    /// Entries that wait to be given out again, and those that wait until another one with the same value is done.
    package var waitingCount: Int {
        queue.isEmpty ? 0 : queue.value.waiting.count + queue.value.rotation.retries.count
    }
    package var passedOverCount: Int { queue.isEmpty ? 0 : queue.value.passedOver.count }

    /// See ``WorkQueue/missedCount``.
    package var missedCount: Int64 { queue.isEmpty ? 0 : queue.value.missedCount }

    package mutating func noteMissed(_ count: Int) {
        if isQueue, count > 0 { queue.value.missedCount += Int64(count) }
    }

    /// Whether a consumer may get something at `now`, as far as that can be told without looking at new entries.
    package func mayDeliver(hasNewEntries: Bool, now: Int64) -> Bool {
        room(now: now) > 0
            && (hasNewEntries || hasLeavingConsumers || !queue.value.rotation.isEmpty
                || firstWaiting(upTo: max(now, queue.value.present)) != nil)
    }

    /// How many entries may be given out at `now`.
    package func room(now: Int64) -> Int {
        if queue.value.settings.isPaused { return 0 }
        let most = queue.value.settings.mostPending
        let room = most == 0 ? Int.max : max(Int(most) - heldCount, 0)
        return min(room, queue.value.room(now: now))
    }

    func firstWaiting(after start: Int64? = nil, upTo end: Int64) -> (Int64, StreamID)? {
        if queue.value.waiting.count == 0 { return nil }
        var first: (Int64, StreamID)?
        let start = start.map { BlockTreeKey(Self.key(ofTime: $0), .max) } ?? .first
        let end = BlockTreeKey(Self.key(ofTime: end), .max)
        guard start <= end else { return nil }
        queue.value.waiting.forEach(in: start...end) { key, payload in
            let time = Self.time(ofKey: key.high)
            first = (time, PendingReference(trusted: payload, time).id)
            return false
        }
        return first
    }

    // MARK: Give out

    /// What the group reads: the stream's entries.
    struct Source: ~Escapable {
        let names: Span<UInt8>
        let progress: StreamProgress
        /// Entries may be given out whose time is not later, or not later than ``WorkQueue/present``.
        var now = Int64.min
        /// How many entries may still be passed over, or be found to be gone.
        var rest = 1000
        /// How many more due retries a fair queue may move into its rotation; `nil`: they are delivered ahead of it.
        var retryAllowance: Int?
        /// Whether timeouts set ``PendingEntry/hasLateWorker``.
        var marksLateWorkers = false
        /// The first entry that was skipped since it is for another group.
        var firstOfOthers: StreamID?
        /// The group's position before it read the last new entry.
        var formerPosition: (lastID: StreamID, entriesRead: Int64?) = (.smallest, nil)

        @_lifetime(copy names)
        init(names: Span<UInt8>, _ progress: StreamProgress) {
            self.names = names
            self.progress = progress
        }
    }

    /// Gives a consumer up to `limit` entries.
    ///
    /// - Parameters:
    ///   - consumer: The consumer's number.
    ///   - limit: The most entries.
    ///   - byteLimit: When these have so many bytes, no more are given.
    ///   - budget: Is charged for the entries.
    ///   - mayWait: Whether the consumer waits if there is nothing.
    ///   - now: The time.
    ///   - entries: The stream's.
    ///   - source: What else is known of the stream.
    /// - Returns: The IDs of the entries, in the order in which they are to be answered.
    @inline(__always)
    mutating func deliver(
        to consumer: Int, limit: Int, byteLimit: Int, _ budget: inout StreamReadBudget,
        mayWait: Bool, now: Int64, entries: borrowing BlockTree, _ source: inout Source
    ) -> SmallArray<StreamID> {
        let room = min(min(limit, budget.count), room(now: now))
        guard room > 0 else {
            let settings = queue.value.settings
            if mayWait, settings.rate > 0, queue.value.room(now: now) == 0 {
                queue.value.resumption = queue.value.deliveries.time(
                    whenFree: 1, ofPeriod: settings.ratePeriod, after: now)
            }
            return SmallArray()
        }
        removeLeft()
        source.now = now
        var ids = SmallArray<StreamID>()
        var byteCount = 0
        while ids.count < room, byteCount < byteLimit, let next = next(entries, &source) {
            var pending = next.pending
            guard budget.admit(next.id, among: entries, names: source.names) else {
                // An entry that was just read from the stream is unread again.
                if stored(next.id) == nil { (lastID, entriesRead) = source.formerPosition }
                break
            }
            if pending.lane != 0 { queue.value.rotation.noteTurn(of: pending.lane) }
            pending.lane = 0
            pending.consumer = consumer
            pending.deliveryTime = now
            pending.deliveryCount += pending.deliveryCount < .max ? 1 : 0
            pending.isNew = false
            replace(next.id, with: pending)
            ids.append(next.id)
            byteCount += next.byteCount
        }
        queue.value.noteDeliveries(ids.count, now: now)
        if ids.isEmpty, source.rest == 0 { queue.value.looksOn = true }
        return ids
    }

    /// The next entry that may be given out; a new one isn't pending yet.
    private mutating func next(
        _ entries: borrowing BlockTree, _ source: inout Source
    ) -> (id: StreamID, pending: PendingEntry, byteCount: Int)? {
        guard queue.value.recheck == nil else { return nil }
        let present = max(queue.value.present, source.now)
        if isFair, source.retryAllowance != nil {
            rotateRetries(upTo: present, entries, &source)
            if let next = nextInRotation(entries, &source) { return next }
        }
        while source.rest > 0, let (_, id) = firstWaiting(upTo: present) {
            if let payload = entries.find(BlockTreeKey(id)), let stored = stored(id) {
                return (id, stored.entry, payload.count)
            }
            remove(id)
            source.rest -= 1
        }
        if !queue.value.rotation.isEmpty, let next = nextInRotation(entries, &source) {
            return next
        }
        while source.rest > 0, queue.value.newCount < WorkQueue.mostPassedOver,
            case let position = (lastID, entriesRead), let new = takeNew(entries, source)
        {
            source.formerPosition = position
            removeIfLeft(new.id)
            if new.isForGroup, stored(new.id) == nil {
                var pending = PendingEntry(consumer: nil, deliveryTime: 0, deliveryCount: 0)
                pending.keyHash = new.keyHash
                if queue.value.isFree(new.keyHash) { return (new.id, pending, new.byteCount) }
                pending.isNew = true
                replace(new.id, with: pending)
            }
            if !new.isForGroup { source.firstOfOthers = source.firstOfOthers ?? new.id }
            source.rest -= 1
        }
        return nil
    }

    /// Keeps an entry that `next` has returned for the next delivery.
    private mutating func putAside(_ id: StreamID, _ pending: PendingEntry) {
        guard stored(id) == nil else { return }
        var pending = pending
        (pending.isNew, pending.deliveryTime) = (true, queue.value.present)
        replace(id, with: pending)
    }

    /// Removes what a consumer had that was removed before the group was a work queue.
    mutating func removeIfLeft(_ id: StreamID) {
        guard hasLeavingConsumers, let consumer = stored(id)?.entry.consumer,
            consumers[consumer].value.isLeaving, !consumers[consumer].value.givesBack
        else { return }
        remove(id)
    }

    /// Reads the next entry of the stream.
    @inline(__always)
    mutating func takeNew(
        _ entries: borrowing BlockTree, _ source: borrowing Source
    ) -> (id: StreamID, keyHash: UInt64, lane: UInt64, byteCount: Int, isForGroup: Bool)? {
        guard let first = lastID.next else { return nil }
        var found: (id: StreamID, keyHash: UInt64, lane: UInt64, byteCount: Int, isForGroup: Bool)?
        entries.forEach(in: BlockTreeKey(first)...(.last)) { key, payload in
            let entry = StreamEntry(payload, table: source.names)
            found = (
                StreamID(key), queue.value.settings.keyHash(of: entry),
                queue.value.settings.lane(of: entry), entry.byteCount, entry.isFor(name.span)
            )
            return false
        }
        guard let found else { return nil }
        entriesRead = source.progress.entriesRead(entriesRead, last: lastID, next: found.id)
        lastID = found.id
        return found
    }

    // MARK: Come back

    /// Whether an entry is given up that comes back after so many deliveries.
    package func givesUp(after deliveryCount: Int) -> Bool {
        let most = queue.value.settings.mostDeliveries
        return most > 0 && deliveryCount >= most
    }

    /// Takes an entry from its consumer. It waits, and may then be given out again.
    ///
    /// - Parameters:
    ///   - id: The entry's.
    ///   - deliveryCount: What it counts for from now on.
    ///   - delay: How long it waits; `nil`: as the settings say.
    ///   - now: The time.
    package mutating func giveBack(
        _ id: StreamID, deliveryCount: Int, delay: Int64? = nil, now: Int64
    ) {
        guard var pending = stored(id)?.entry else { return }
        (pending.consumer, pending.lane) = (nil, 0)
        pending.returnCount += 1
        pending.deliveryCount = deliveryCount
        // Not the same for all that come back at once, but on all replicas.
        let seed = mixed(mixed(id.milliseconds ^ id.sequence << 32) ^ UInt64(pending.returnCount))
        let wait =
            delay
            ?? queue.value.settings.backoff(returnCount: pending.returnCount, seed: seed)
        pending.deliveryTime = max(now, 1) + wait
        replace(id, with: pending)
    }

    /// Records that an entry is being taken from a consumer that has not given it back.
    package mutating func noteLateWorker(of id: StreamID) {
        guard isQueue, var pending = stored(id)?.entry, pending.consumer != nil,
            !pending.hasLateWorker
        else { return }
        pending.hasLateWorker = true
        replace(id, with: pending)
    }

    /// Whether a request that names no owner may come from a former one. It can be ignored, because the entry will time out.
    package func isOwnerInDoubt(of pending: PendingEntry) -> Bool {
        pending.hasLateWorker && queue.value.settings.acknowledgementTime > 0
    }

    /// Has an entry given out as soon as somebody asks.
    mutating func release(_ id: StreamID) {
        guard var pending = stored(id)?.entry else { return }
        pending.consumer = nil
        pending.deliveryTime = queue.value.present
        replace(id, with: pending)
    }

    /// Lets the next entry through that has this value, if it may be given out now.
    mutating func letThrough(_ keyHash: UInt64) {
        // While values are looked at again, the second pass lets through what may go.
        if let recheck = queue.value.recheck, !recheck.isOfPassedOver { return }
        guard queue.value.isFree(keyHash) else { return }
        var first: StreamID?
        queue.value.passedOver.forEach(
            in: BlockTreeKey(keyHash, 0)...BlockTreeKey(keyHash, .max)
        ) { _, payload in
            first = PendingReference(trusted: payload, 0).id
            return false
        }
        if let first { release(first) }
    }

    // MARK: Time passes

    /// How many entries come back at once that nobody has acknowledged.
    private static let takenBackAtOnce = 100
    /// How many pending entries are looked at again at once.
    private static let recheckedAtOnce = 1000

    /// When the work queue has something to do.
    var due: Int64 {
        guard !queue.isEmpty else { return Entry.noDeadline }
        // What takes many steps lets others go first.
        if hasLeavingConsumers || queue.value.looksOn || queue.value.recheck != nil
            || queue.value.trimmedFrom != nil
        {
            return queue.value.present
        }
        var due = queue.value.resumption
        let limit = queue.value.settings.acknowledgementTime
        deliveries.forEachFromFirst { key, payload in
            let time = Self.time(ofKey: key.high)
            if !PendingReference.hasConsumer(payload) {
                due = min(due, queue.value.present)
            } else if limit > 0 {
                due = min(due, min(max(time, 0), .max - limit) + limit)
            }
            return false
        }
        if let (time, _) = firstWaiting(after: queue.value.present, upTo: .max) {
            due = min(due, time)
        }
        return due
    }

    /// Does what is due at `now`.
    ///
    /// - Parameters:
    ///   - now: The time.
    ///   - entries: The stream's.
    ///   - source: What else is known of the stream.
    ///   - failed: Gets the entries that the queue gives up; they stay where they are.
    /// - Returns: What that has cost, where 1 is a small entry.
    mutating func advance(
        now: Int64, entries: borrowing BlockTree, _ source: inout Source,
        failed: inout [StreamID]
    ) -> Int {
        if hasLeavingConsumers {
            removeLeft()
            queue.value.present = max(queue.value.present, now)
            return Self.takenBackAtOnce
        }
        var cost = takeBackOverdue(
            now: now, marksLateWorkers: source.marksLateWorkers, failed: &failed)
        queue.value.present = max(queue.value.present, now)
        if queue.value.resumption <= now { queue.value.resumption = Entry.noDeadline }
        cost += removeTrimmed(before: entries.firstKey.map { StreamID($0) }, limit: 1000)
        if queue.value.recheck != nil {
            cost += checkAgain(entries, names: source.names)
        } else if queue.value.looksOn {
            let limit = source.rest
            if let next = next(entries, &source) {
                queue.value.looksOn = false
                putAside(next.id, next.pending)
            } else if source.rest > 0 {
                queue.value.looksOn = false
            }
            cost += limit - source.rest
        }
        return cost + 1
    }

    /// Takes entries from consumers that have had them for too long.
    private mutating func takeBackOverdue(
        now: Int64, marksLateWorkers: Bool, failed: inout [StreamID]
    ) -> Int {
        let limit = queue.value.settings.acknowledgementTime
        var overdue: [(id: StreamID, pending: PendingEntry)] = []
        forEachPending(deliveredUpTo: limit > 0 ? max(now - limit, 0) : 0) { id, pending in
            if pending.consumer == nil || limit > 0 && pending.deliveryTime <= now - limit {
                overdue.append((id, pending))
            }
            return overdue.count < Self.takenBackAtOnce
        }
        for (id, pending) in overdue {
            if pending.consumer == nil {
                // `XNACK` has given it back before the group was a work queue.
                release(id)
            } else if givesUp(after: pending.deliveryCount) {
                failed.append(id)
            } else {
                if marksLateWorkers { noteLateWorker(of: id) }
                giveBack(id, deliveryCount: pending.deliveryCount, now: now)
            }
        }
        return overdue.count
    }

    /// Finds out again what stands for the values of pending entries, since `PERKEY` was changed.
    private mutating func checkAgain(_ entries: borrowing BlockTree, names: Span<UInt8>) -> Int {
        guard var recheck = queue.value.recheck else { return 0 }
        var found: [(id: StreamID, pending: PendingEntry)] = []
        pendingEntries.forEach(in: BlockTreeKey(recheck.next)...(.last)) { key, payload in
            let id = StreamID(key)
            found.append((id, StoredPendingEntry(trusted: payload, id).entry))
            return found.count < Self.recheckedAtOnce
        }
        for (id, former) in found
        where former.isPassedOver == recheck.isOfPassedOver && !former.isQueued {
            var pending = former
            pending.keyHash = 0
            if let payload = entries.find(BlockTreeKey(id)) {
                pending.keyHash = queue.value.settings.keyHash(
                    of: StreamEntry(payload, table: names))
            }
            if former.isPassedOver, queue.value.isFree(pending.keyHash) {
                pending.deliveryTime = queue.value.present
            }
            // Those that stay as they are keep their order.
            if pending != former { replace(id, with: pending) }
        }
        if found.count == Self.recheckedAtOnce, let next = found.last?.id.next {
            recheck.next = next
            queue.value.recheck = recheck
        } else {
            queue.value.recheck =
                recheck.isOfPassedOver ? nil : WorkQueue.Recheck(isOfPassedOver: true)
        }
        return found.count
    }
}

extension Stream {
    /// Gives a consumer entries of a work queue: what is due again, then new ones.
    ///
    /// - Parameters:
    ///   - group: The group's number.
    ///   - consumer: The consumer's.
    ///   - limit: The most entries.
    ///   - byteLimit: When these have so many bytes, no more are given.
    ///   - budget: Is charged for the entries.
    ///   - mayWait: Whether the consumer waits if there is nothing.
    ///   - rotatesRetries: Whether a fair queue's retries wait for their lane's turn (``FeatureVersion/fairRetries``).
    ///   - now: The time.
    ///   - work: Is raised by what was looked at besides, in bytes.
    /// - Returns: The entries, in the order in which they are to be answered.
    package mutating func deliver(
        from group: Int, to consumer: Int, limit: Int, byteLimit: Int,
        _ budget: inout StreamReadBudget, mayWait: Bool, rotatesRetries: Bool, now: Int64,
        work: inout Int
    ) -> SmallArray<StreamID> {
        let table = names.bytes
        var source = StreamGroup.Source(names: table.span, StreamProgress(of: self))
        let rest = source.rest
        if rotatesRetries { source.retryAllowance = rest }
        if let undo { beginRecording(group: group, in: undo) }
        defer { if undo != nil { parts.value.setRecorder(nil, ofGroup: group) } }
        let ids = parts.value[group: group].deliver(
            to: consumer, limit: limit, byteLimit: byteLimit, &budget, mayWait: mayWait, now: now,
            entries: entries, &source)
        work += (2 * rest - source.rest - (source.retryAllowance ?? rest)) * 256
        if let first = source.firstOfOthers { lookForDone(from: first) }
        return ids
    }
}
