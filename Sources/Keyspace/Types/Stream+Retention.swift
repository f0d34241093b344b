/// Which entries a stream removes by itself; 0 turns a limit off.
package struct StreamRetention: Equatable, Sendable {
    package var mostEntries: Int64 = 0
    /// In milliseconds.
    package var longestAge: Int64 = 0
    /// Whether an entry goes once every group has acknowledged it.
    package var removesDone = false

    package init() {}
}

extension Stream {
    package var retention: StreamRetention {
        parts.isEmpty ? StreamRetention() : parts.value.retention
    }

    package mutating func setRetention(_ retention: StreamRetention) {
        makeParts()
        parts.value.retention = retention
        parts.value.sweepStart = nil
        parts.value.sweepTime = 0
        removeTooMany()
        lookForDone()
    }

    /// Removes the oldest entries if there are too many.
    mutating func removeTooMany() {
        guard !parts.isEmpty, parts.value.retention.mostEntries > 0 else { return }
        let excess = count - Int(parts.value.retention.mostEntries)
        if excess > 0 { removeFirstEntries(excess) }
    }

    /// Whether one more entry would make `MAXLEN` remove an entry that a group still needs.
    package var isFullOfJobs: Bool {
        guard retention.mostEntries > 0, count >= retention.mostEntries else { return false }
        return firstEntryID.map { isNeeded($0) } ?? false
    }

    // MARK: Entries that no group needs

    /// Whether a group has yet to read the entry with `id`, or has it as pending.
    package func isNeeded(_ id: StreamID) -> Bool {
        // Usually no group has anything of it, and then the entry needn't be read.
        guard mayBeNeeded(id) else { return false }
        var isNeeded = false
        forEachEntry(in: id...id) { id, entry in
            isNeeded = self.isNeeded(id, entry)
            return false
        }
        return isNeeded
    }

    /// The same by the ID alone, which need have no entry.
    @inline(always)
    package func mayBeNeeded(_ id: StreamID) -> Bool {
        (0..<groupCount).contains { self[group: $0].mayNeed(id) }
    }

    private func isNeeded(_ id: StreamID, _ entry: borrowing StreamEntry) -> Bool {
        for group in 0..<groupCount where self[group: group].needs(id, entry) { return true }
        return false
    }

    /// Removes what a group has of an entry, and the entry if no other group needs it and it isn't to be kept.
    ///
    /// - Returns: Whether the group had something of it.
    package mutating func acknowledge(_ id: StreamID, in group: Int) -> Bool {
        guard self[group: group].removePending(id) else { return false }
        guard parts.value.retention.removesDone else { return true }
        if groupCount == 1 && id <= self[group: group].lastID || !isNeeded(id) {
            _ = removeEntry(id)
        }
        return true
    }

    /// Has entries removed, from `start` on, that no group needs any longer, if they aren't to be kept: called when
    /// that may be true of many at once.
    package mutating func lookForDone(from start: StreamID = .smallest) {
        guard !parts.isEmpty, parts.value.retention.removesDone else { return }
        parts.value.sweepStart = min(parts.value.sweepStart ?? start, start)
    }

    /// How many entries are looked at, at once.
    private static let sweptAtOnce = 1000

    private mutating func sweep(from start: StreamID, now: Int64) -> Int {
        // What a group has yet to read is needed.
        var end = lastID
        for group in 0..<groupCount { end = min(end, self[group: group].lastID) }
        let limit = max(Self.sweptAtOnce / max(groupCount, 1), 1)
        var passedCount = 0
        var next: StreamID?
        var done: [StreamID] = []
        if groupCount > 0, start <= end {
            forEachEntry(in: start...end) { id, entry in
                guard passedCount < limit else {
                    next = id
                    return false
                }
                passedCount += 1
                if !isNeeded(id, entry) { done.append(id) }
                return true
            }
        }
        for id in done { _ = removeEntry(id) }
        parts.value.sweepStart = next
        parts.value.sweepTime = next == nil ? 0 : now
        return passedCount * groupCount + 1
    }

    // MARK: Time passes

    /// No later than when there is something to do: a scheduled entry is due, a group has to take an entry back, or an
    /// old one is to be removed.
    var due: Int64 {
        guard !parts.isEmpty else { return Entry.noDeadline }
        // A sweep takes many steps, and lets others go first.
        let sweepTime = parts.value.sweepStart == nil ? Entry.noDeadline : parts.value.sweepTime
        let due = min(min(sweepTime, scheduledStamp), parts.value.groupsDue)
        return parts.value.retention.longestAge > 0 ? min(due, endOfFirst) : due
    }

    private var scheduledStamp: Int64 { parts.value.clock.stamp(of: scheduledTime) }

    /// When the first entry is too old. Several go at once.
    private var endOfFirst: Int64 {
        let age = parts.value.retention.longestAge
        guard age > 0, let first = firstEntryID, first.milliseconds < 1 << 62 else {
            return Entry.noDeadline
        }
        return parts.value.clock.stamp(of: Int64(first.milliseconds)) + age + min(age / 64, 1000)
    }

    /// Finds out when there is something to do; returns whether that is later than ``due`` was.
    mutating func findDue() -> Bool {
        let former = due
        if !parts.isEmpty { parts.value.findGroupsDue() }
        return due > former
    }

    /// Does a part of what is due at `now`.
    ///
    /// - Parameters:
    ///   - now: The time, not before ``due``.
    ///   - shard: The shard's correction.
    ///   - isMemoryFull: Whether recurring entries are postponed.
    ///   - marksLateWorkers: See ``Keyspace/marksLateWorkers``.
    ///   - failed: Gets the entries that a work queue gives up.
    ///   - group: Gets the number of that queue.
    /// - Returns: What that has cost, where 1 is a small entry.
    mutating func advance(
        now: Int64, under shard: ClockCorrection, isMemoryFull: Bool, marksLateWorkers: Bool,
        failed: inout [StreamID],
        group: inout Int
    ) -> Int {
        if scheduledStamp <= now {
            return takeDue(at: scheduleTime(at: now, under: shard), isMemoryFull: isMemoryFull)
        }
        if let start = parts.value.sweepStart { return sweep(from: start, now: now) }
        if endOfFirst <= now {
            let oldest = parts.value.clock.wallTime(of: now - parts.value.retention.longestAge)
            let last = UInt64(max(oldest, 0))
            removeFirstEntries(position(of: StreamID(last + 1, 0)))
            return 1
        }
        for number in 0..<groupCount where self[group: number].due <= now {
            group = number
            let table = names.bytes
            var source = StreamGroup.Source(names: table.span, StreamProgress(of: self))
            source.marksLateWorkers = marksLateWorkers
            let cost = parts.value[group: number].advance(
                now: now, entries: entries, &source, failed: &failed)
            if let first = source.firstOfOthers { lookForDone(from: first) }
            return cost
        }
        return 1
    }
}

extension StreamGroup {
    /// Whether it has yet to read an entry, or has it as pending.
    func needs(_ id: StreamID, _ entry: borrowing StreamEntry) -> Bool {
        entry.isFor(name.span) && mayNeed(id)
    }

    /// The same for an entry that is for this group.
    func mayNeed(_ id: StreamID) -> Bool {
        lastID < id || pending(id) != nil || !queue.isEmpty && stored(id) != nil
    }
}
