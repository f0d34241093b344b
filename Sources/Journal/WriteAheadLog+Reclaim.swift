package import Primitives

extension WriteAheadLog {
    /// Groups that should be snapshotted soon: their entries keep the oldest segment from being reused
    /// while there is no room for another one; or while the segments hold far more than what is live,
    /// and they are too many to copy.
    package var groupsToSnapshot: [GroupID] {
        guard let oldest = older.first?.sequence else { return [] }
        guard isFull || isOverBudget else { return [] }
        return groups.compactMap { group, live in
            let isInTheWay =
                isFull ? live.log.hasEntries(in: oldest) : live.log.isPinning(oldest)
            return isInTheWay ? group : nil
        }
    }

    /// How many segments are in use, with the next one.
    package var segmentCount: Int {
        older.count + (active == nil ? 0 : 1) + (spare == nil && making == nil ? 0 : 1)
    }

    /// How many segment files there are, with one that is being made.
    package var fileCount: Int {
        segmentCount + furtherSpares.count + (spare == nil || making == nil ? 0 : 1)
    }

    /// Whether the segments take more room than live entries account for.
    private var isOverBudget: Bool {
        older.count > allowedOlderCount(factor: WALLimits.liveFactor)
    }

    private func allowedOlderCount(factor: Int) -> Int {
        let live = groups.reduce(0) { $0 + $1.1.log.byteCount }
        return WALLimits.slackSegmentCount
            + live * factor / settings.segmentByteCount
    }

    /// At most how many bytes ``carriedEntries(to:)`` takes once the present segment is an older one.
    var carriedByteCountLimit: Int {
        older.count + (active == nil ? 0 : 1) > allowedOlderCount(factor: 1)
            ? settings.carriedByteCount : 0
    }

    /// Live entries of the oldest segments, to be written into the next one, so that those get free.
    ///
    /// Called when a segment is begun that has room for `byteCount` more bytes.
    mutating func carriedEntries(to target: UInt64, byteCount: Int) -> [StoredRecord] {
        // Copying is far cheaper than a snapshot, so it begins earlier.
        guard older.count > allowedOlderCount(factor: 1) else { return [] }
        var records: [StoredRecord] = []
        var budget = min(settings.carriedByteCount, byteCount)
        for file in older {
            for place in groups.keys.indices {
                let entries = groups[valueAt: place].log.carry(
                    from: file.sequence, to: target, budget: &budget)
                records += entries.map { .carried(groups.keys[place], $0) }
            }
            guard !hasEntries(in: file.sequence) else { break }
        }
        return records
    }

    /// Removes or reuses the files that durable records have made useless. Everything emitted must be
    /// durable.
    mutating func reclaim(into requests: inout [DiskRequest]) {
        mayReclaim = false
        for file in takeSupersededFiles() { request(.remove(file), into: &requests) }
        for file in leftoverSegments { retire(file, into: &requests) }
        leftoverSegments.removeAll()
        while let oldest = older.first, !hasEntries(in: oldest.sequence) {
            retained.append(older.removeFirst())
        }
        while let file = takeUnneededSegment() { retire(file, into: &requests) }
    }

    private func hasEntries(in segment: UInt64) -> Bool {
        groups.values.contains { $0.log.hasEntries(in: segment) }
    }

    /// Keeps a segment's file as a spare one if it is sound and there are few, and removes it otherwise.
    private mutating func retire(_ file: SegmentFile, into requests: inout [DiskRequest]) {
        guard file.byteCount == settings.segmentByteCount, file.isReusable,
            !settings.isArchived || lacksSegment,
            spare == nil && (cancelMaking() || lacksSegment)
                || fileCount < WALLimits.keptSegmentCount
        else {
            request(.remove(.segment(file.sequence)), into: &requests)
            return
        }
        guard spare == nil else {
            furtherSpares.append(renumber(file, into: &requests))
            return
        }
        recycle(file, into: &requests)
        awaitsFile = false
        lacksSegment = false
    }

    /// Removes the retained segments, and the spare ones but the next, when the disk is short of room for something else.
    package mutating func giveBackSpares(into requests: inout [DiskRequest]) {
        for file in furtherSpares { request(.remove(.segment(file.sequence)), into: &requests) }
        furtherSpares.removeAll()
        retention = LogRetention()
        while let file = takeUnneededSegment() {
            request(.remove(.segment(file.sequence)), into: &requests)
        }
    }

    /// Gives a file that is not needed the next sequence number; it becomes the spare.
    mutating func recycle(_ file: SegmentFile, into requests: inout [DiskRequest]) {
        spare = renumber(file, into: &requests)
    }

    mutating func renumber(
        _ file: SegmentFile, into requests: inout [DiskRequest]
    ) -> SegmentFile {
        let next = SegmentFile(sequence: takeSequence(), byteCount: file.byteCount)
        request(.recycleSegment(from: file.sequence, to: next.sequence), into: &requests)
        return next
    }

    /// At the start, uses a file that recovery found to hold nothing that counts: a whole one, or a makeshift one that has
    /// room for `byteCount` bytes. On a full disk there may be no other.
    mutating func takeLeftoverAsSpare(byteCount: Int, into requests: inout [DiskRequest]) {
        let index =
            leftoverSegments.lastIndex {
                $0.isReusable && $0.byteCount == settings.segmentByteCount
            } ?? leftoverSegments.lastIndex { $0.isReusable && $0.byteCount >= byteCount }
        guard let index else { return }
        recycle(leftoverSegments.remove(at: index), into: &requests)
    }
}
