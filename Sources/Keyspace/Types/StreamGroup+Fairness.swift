/// A fair work queue reads each entry as soon as it is added, and keeps it as a hidden pending entry in its ``Rotation``. Snapshots,
/// rollback and retention then treat the backlog like the entries that `PERKEY` holds back.
extension StreamGroup {
    /// What an entry takes in the backlog, roughly. Writes are refused by it, so a change needs a feature version.
    package static var queuedEntryByteCount: Int { 80 }

    package var isFair: Bool { !queue.isEmpty && queue.value.settings.isFair }

    /// How many entries wait for their lane's turn.
    package var queuedCount: Int { queue.isEmpty ? 0 : queue.value.rotation.entries.count }

    /// How many entries up to ``lastID`` a fair queue has not delivered yet.
    package var fairBacklogCount: Int { isFair || queuedCount > 0 ? untakenCount : 0 }

    /// The first entry of the next lane that `PERKEY` lets through. A lane whose first entry can't be delivered loses its turn.
    @inline(never)
    mutating func nextInRotation(
        _ entries: borrowing BlockTree, _ source: inout Source
    ) -> (id: StreamID, pending: PendingEntry, byteCount: Int)? {
        while source.rest > 0, let id = queue.value.rotation.next {
            guard var pending = stored(id)?.entry else {
                preconditionFailure("\(id) is in the rotation, but not pending")
            }
            if let payload = entries.find(BlockTreeKey(id)) {
                guard pending.isQueued else { return (id, pending, payload.count) }
                pending.keyHash = queue.value.settings.keyHash(
                    of: StreamEntry(payload, table: source.names))
                if queue.value.isFree(pending.keyHash) { return (id, pending, payload.count) }
                replace(id, with: pending)
            } else {
                remove(id)
            }
            queue.value.rotation.noteTurn(of: pending.lane)
            source.rest -= 1
        }
        return nil
    }

    /// Moves due retries into their lanes, as many as `source` allows. The others follow with later reads.
    @inline(never)
    mutating func rotateRetries(
        upTo present: Int64, _ entries: borrowing BlockTree, _ source: inout Source
    ) {
        while let allowance = source.retryAllowance, allowance > 0,
            let (time, id) = firstWaiting(upTo: present), var pending = stored(id)?.entry
        {
            source.retryAllowance = allowance - 1
            // Blocked consumers are yet to be woken for it.
            if time > queue.value.present {
                queue.value.resumption = min(queue.value.resumption, time)
            }
            guard let payload = entries.find(BlockTreeKey(id)) else {
                remove(id)
                continue
            }
            pending.lane = queue.value.settings.lane(of: StreamEntry(payload, table: source.names))
            replace(id, with: pending)
        }
    }

    /// Puts all unread entries into their lanes.
    fileprivate mutating func enqueueUnread(_ entries: borrowing BlockTree, _ source: inout Source)
    {
        while let new = takeNew(entries, source) {
            removeIfLeft(new.id)
            if !new.isForGroup {
                source.firstOfOthers = source.firstOfOthers ?? new.id
            } else if stored(new.id) == nil {
                var pending = PendingEntry(consumer: nil, deliveryTime: 0, deliveryCount: 0)
                (pending.isNew, pending.lane) = (true, new.lane)
                replace(new.id, with: pending)
            }
        }
    }

    /// Sorts the undelivered entries into lanes by the present settings, in the order of their IDs. Retries leave the rotation, and
    /// the next read sorts them.
    fileprivate mutating func reassignLanes(_ entries: borrowing BlockTree, names: Span<UInt8>) {
        for id in queue.value.rotation.retryIDs {
            guard var pending = stored(id)?.entry else { continue }
            pending.lane = 0
            replace(id, with: pending)
        }
        for id in undeliveredIDs() {
            guard var pending = stored(id)?.entry else { continue }
            pending.lane = Rotation.commonLane
            if isFair, let payload = entries.find(BlockTreeKey(id)) {
                pending.lane = queue.value.settings.lane(of: StreamEntry(payload, table: names))
            }
            replace(id, with: pending)
        }
    }

    fileprivate func undeliveredIDs() -> [StreamID] {
        var ids: [StreamID] = []
        guard untakenCount > 0 else { return ids }
        pendingEntries.forEach(in: .first ... .last) { key, payload in
            let id = StreamID(key)
            if StoredPendingEntry(trusted: payload, id).entry.isNew { ids.append(id) }
            return true
        }
        return ids
    }

    /// Removes trimmed entries from the backlog, which would otherwise grow without consumers.
    ///
    /// - Parameters:
    ///   - first: The stream's first entry, if it has one.
    ///   - limit: How many pending entries to look at.
    /// - Returns: How many were looked at.
    @discardableResult
    mutating func removeTrimmed(before first: StreamID?, limit: Int) -> Int {
        guard let start = queue.value.trimmedFrom else { return 0 }
        var (trimmed, count) = ([StreamID](), 0)
        var next: StreamID?
        pendingEntries.forEach(in: BlockTreeKey(start)...(.last)) { key, payload in
            let id = StreamID(key)
            if let first, id >= first { return false }
            guard count < limit else {
                next = id
                return false
            }
            count += 1
            if StoredPendingEntry(trusted: payload, id).entry.isNew { trimmed.append(id) }
            return true
        }
        for id in trimmed { remove(id) }
        queue.value.trimmedFrom = next
        return count
    }

    /// The IDs in `range` of the entries that were delivered, in order, without a walk through the backlog.
    func deliveredIDs(in range: ClosedRange<StreamID>) -> [StreamID] {
        var ids: [StreamID] = []
        func add(_ key: BlockTreeKey, _ payload: Span<UInt8>) -> Bool {
            let id = PendingReference(trusted: payload, Self.time(ofKey: key.high)).id
            if range.contains(id), pending(id) != nil { ids.append(id) }
            return true
        }
        deliveries.forEach(in: .first ... .last, add)
        queue.value.waiting.forEach(in: .first ... .last, add)
        return (ids + queue.value.rotation.retryIDs.filter(range.contains)).sorted()
    }
}

extension Stream {
    /// Makes a group a work queue, or changes its settings.
    ///
    /// - Complexity: O(backlog) if the field of `FAIR` changes.
    package mutating func setQueue(_ settings: WorkQueueSettings, of group: Int) {
        let formerField = self[group: group].queueSettings?.fairField ?? []
        self[group: group].setQueue(settings)
        guard settings.fairField != formerField else { return }
        parts.value.watchesEntries = true
        changeBacklog(of: group) { group, entries, source in
            group.reassignLanes(entries, names: source.names)
            if settings.isFair { group.enqueueUnread(entries, &source) }
        }
    }

    /// Makes a group read on after `id`. A fair queue's backlog then consists of the entries after it.
    package mutating func setLastID(_ id: StreamID, entriesRead: Int64?, of group: Int) {
        self[group: group].lastID = id
        self[group: group].entriesRead = entriesRead
        guard self[group: group].isFair || self[group: group].queuedCount > 0 else { return }
        changeBacklog(of: group) { group, entries, source in
            for id in group.undeliveredIDs() { group.remove(id) }
            if group.isFair { group.enqueueUnread(entries, &source) }
        }
    }

    /// Gives the entries that were just added to the fair queues.
    @inline(never)
    mutating func enqueueAdded() {
        for group in 0..<groupCount where self[group: group].isFair {
            changeBacklog(of: group) { $0.enqueueUnread($1, &$2) }
        }
    }

    /// Removes a deleted entry from the fair queues' backlogs.
    ///
    /// A queue that is no longer fair drops it when it is read. A stream that was loaded from a snapshot may not watch its entries then.
    @inline(never)
    mutating func dequeueDeleted(_ id: StreamID) {
        for group in 0..<groupCount
        where self[group: group].isFair
            && self[group: group].stored(id)?.entry.isNew == true
        {
            changeBacklog(of: group) { group, _, _ in group.remove(id) }
        }
    }

    private mutating func changeBacklog(
        of group: Int,
        _ change: (inout StreamGroup, borrowing BlockTree, inout StreamGroup.Source) -> Void
    ) {
        let table = names.bytes
        var source = StreamGroup.Source(names: table.span, StreamProgress(of: self))
        if let undo { beginRecording(group: group, in: undo) }
        change(&parts.value[group: group], entries, &source)
        if undo != nil { parts.value.setRecorder(nil, ofGroup: group) }
        if let first = source.firstOfOthers { lookForDone(from: first) }
    }

    /// Tells the work queues that the first `count` entries are about to be trimmed.
    @inline(never)
    mutating func willTrim(_ count: Int) {
        let count = min(count, self.count)
        guard count > 0, let first = firstEntryID else { return }
        let (last, next) = (entryID(at: count - 1), count < self.count ? entryID(at: count) : nil)
        for group in 0..<groupCount where self[group: group].isQueue {
            let keptCount = self[group: group].keptCount(in: first...last)
            if isCapturing {
                let readCount = self[group: group].lastID.next.map { position(of: $0) } ?? count
                let missedCount = keptCount + max(0, count - readCount)
                if missedCount > 0 { self[group: group].noteMissed(missedCount) }
            }
            guard keptCount > 0, self[group: group].isFair else { continue }
            let start = min(first, self[group: group].queue.value.trimmedFrom ?? first)
            self[group: group].queue.value.trimmedFrom = start
            self[group: group].removeTrimmed(before: next, limit: 100)
        }
    }
}
