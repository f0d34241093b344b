package import Primitives

/// A segment file that the host has been asked to make, and has not made yet.
struct SegmentMaking: Sendable {
    var file: WriteAheadLog.SegmentFile
    /// When to ask for it again; `nil` while it is being made.
    var retryAt: Instant?
    var isMakeshift = false
    /// Whether there was no room on the disk, and older segments may give some back.
    var mayTrim = false
    /// How often a makeshift segment was refused; each time the next asks for less.
    var halvingCount = 0
}

/// A head that is to be written once the disk has room for it.
struct RefusedHead: Sendable {
    /// `nil` while it is being written once more.
    var retryAt: Instant?
    /// What completes with it.
    var outstanding: WriteAheadLog.Outstanding
}

/// The files that batches are written to, and what happens when the disk has no room for them.
///
/// A batch is only written to a file that exists, so that a full disk never breaks one. The next file is
/// asked for when a quarter of the present segment is used. If there is no room for it, snapshots may free
/// an older one. When half is left, the host reports that there is no room. When a quarter is left, it
/// gives the WAL no more entries of clients: the rest is for votes, terms and truncations.
///
/// A batch that was begun before the disk was known to be full may be larger than that rest. It must not
/// wait for a whole segment, because votes wait behind it, and so do the records of snapshots that would
/// make room. It goes into a makeshift segment, as small as possible. So does the next batch when the
/// present segment is the only one, so that snapshots can free that one.
///
/// Each start begins a segment. When there is no room for it, the last one gives back what it has not used: so a
/// server can be started on a full disk again and again.
extension WriteAheadLog {
    // MARK: For the host

    /// Whether the disk has had no room for a file that the WAL needs, and still has none.
    package var isFull: Bool { lacksSegment || refusedHead != nil || isWriteRefused }

    /// Whether there is room for entries that can wait elsewhere: more than the reserve is left.
    package var hasRoomForEntries: Bool { !isShort(of: settings.reserveByteCount) }

    /// Whether to report that there is no room. Twice the reserve is left then, so that those who hear of
    /// it late may go on for a while.
    package var lacksRoom: Bool {
        refusedHead != nil || isShort(of: 2 * settings.reserveByteCount)
    }

    /// Whether there is no next segment, and at most `byteCount` bytes are left of the present one.
    private func isShort(of byteCount: Int) -> Bool {
        if awaitsRoom || isWriteRefused { return true }
        guard isFull, spare == nil, let active else { return false }
        return active.limit - active.tail - openByteCount <= byteCount
    }

    /// Whether the open batch waits for a file to go into, for which the disk has no room.
    package var awaitsRoom: Bool { awaitsFile && isFull }

    /// Whether a segment is needed at once, however small.
    package var needsMakeshift: Bool { awaitsRoom || isOutOfSegments }

    /// Whether it needs room that is kept for snapshots: there is none that ``DiskRequest/trim(segment:from:)`` gives back.
    package var needsReserve: Bool { needsMakeshift && unusedEnd == nil }

    /// At a start, what was not used of the last segment, until it is given back.
    private var unusedEnd: SegmentLink? {
        guard active == nil, let previous, let last = older.last,
            last.sequence == previous.sequence, last.isReusable, previous.end < last.byteCount
        else { return nil }
        return previous
    }

    /// Whether entries have no room, and there is no older segment that could be freed.
    var isOutOfSegments: Bool { lacksSegment && older.isEmpty && active != nil && lacksRoom }

    /// How large a makeshift segment is to be, in bytes.
    package var makeshiftByteCount: Int {
        let needed = firstByteCount(recordByteCount: openRecordByteCount)
        let rest = max(
            settings.segmentByteCount / WALLimits.makeshiftShare,
            min(trimmedByteCount, settings.segmentByteCount) - roundedUp(needed))
        let halvingCount = min(making?.halvingCount ?? 0, WALLimits.halvingCount)
        return roundedUp(needed + rest >> halvingCount)
    }

    /// Called when the segment that ``DiskRequest/createSegment(_:byteCount:)`` asked for was made.
    package mutating func segmentMade() {
        guard let made = making?.file else {
            preconditionFailure("a segment was made that was not asked for")
        }
        making = nil
        awaitsFile = false
        trimmedByteCount = 0
        if made.byteCount == settings.segmentByteCount {
            // Older ones may have got free meanwhile; their numbers are later.
            if let spare { furtherSpares.prepend(spare) }
            spare = made
            lacksSegment = false
        } else {
            fitted = made
        }
    }

    /// Called when the disk has no room for the segment; nothing of it is left on the disk.
    ///
    /// `isDiskFull`: it may also be that the process has no file descriptor.
    package mutating func segmentRefused(now: Moment, isDiskFull: Bool = true) {
        precondition(making != nil, "a segment was refused that was not asked for")
        // An older one was freed meanwhile.
        if spare != nil, !awaitsFile { return making = nil }
        lacksSegment = true
        making?.retryAt = now.boot.advanced(milliseconds: WALLimits.retryMilliseconds)
        making?.mayTrim = isDiskFull
        if making?.isMakeshift == true {
            making?.halvingCount += 1
            // Others were faster.
            trimmedByteCount = 0
        }
    }

    /// The disk had no room for the oldest request that was emitted and not completed, which must be a
    /// ``DiskRequest/writeHead(_:)``. It is emitted again later.
    package mutating func headRefused(now: Moment) {
        guard let outstanding = outstanding.popFirst(), case .write = outstanding, isWriting else {
            preconditionFailure("a request was refused that is no head")
        }
        refusedHead = RefusedHead(
            retryAt: now.boot.advanced(milliseconds: WALLimits.retryMilliseconds),
            outstanding: outstanding)
    }

    // MARK: Asking

    mutating func retryRefused(now: Moment, into requests: inout [DiskRequest]) {
        if var making, let retryAt = making.retryAt, now.boot >= retryAt {
            trimLast(into: &requests)
            making.isMakeshift = needsMakeshift
            making.file = SegmentFile(
                sequence: making.file.sequence,
                byteCount: making.isMakeshift ? makeshiftByteCount : settings.segmentByteCount)
            making.retryAt = nil
            self.making = making
            request(
                .createSegment(making.file.sequence, byteCount: making.file.byteCount),
                into: &requests)
        }
        if let refused = refusedHead, let retryAt = refused.retryAt, let active,
            now.boot >= retryAt
        {
            refusedHead?.retryAt = nil
            let head = WALHead(walID: walID, sequence: active.sequence)
            requests.append(.writeHead(head.encode()))
            outstanding.append(refused.outstanding)
        }
    }

    private mutating func trimLast(into requests: inout [DiskRequest]) {
        guard awaitsRoom, making?.mayTrim == true, let unusedEnd else { return }
        // The trim would erase the only copy of a batch.
        if unproven.hasCopy { writeUnproven(to: unusedEnd.sequence, into: &requests) }
        // Up to there it is written once more.
        let offset = roundedUp(unusedEnd.end)
        request(.trim(segment: unusedEnd.sequence, from: offset), into: &requests)
        let last = older.count - 1
        // A new file takes a little more than its bytes.
        trimmedByteCount = max(0, older[last].byteCount - offset - 8192)
        older[last].isReusable = false
    }

    /// Asks for a segment file; ``segmentMade()`` says that it is there.
    mutating func make(byteCount: Int, into requests: inout [DiskRequest]) {
        let file = SegmentFile(sequence: takeSequence(), byteCount: byteCount)
        making = SegmentMaking(file: file)
        request(.createSegment(file.sequence, byteCount: byteCount), into: &requests)
    }

    /// Gives up the file that the disk had no room for.
    ///
    /// - Returns: `false` when it is being made.
    mutating func cancelMaking() -> Bool {
        guard let making else { return true }
        guard making.retryAt != nil else { return false }
        self.making = nil
        return true
    }

    // MARK: Choosing a file

    /// The file for a segment whose first batch has these records: the spare, or one made for it if
    /// they don't fit. `nil` when it has to be made first.
    mutating func nextFile(
        recordByteCount: Int, into requests: inout [DiskRequest]
    ) -> SegmentFile? {
        let needed = firstByteCount(recordByteCount: recordByteCount)
        if spare == nil, active == nil {
            takeLeftoverAsSpare(byteCount: needed, into: &requests)
        }
        if let spare, spare.byteCount >= needed {
            self.spare = furtherSpares.popFirst()
            return inOrder(spare, into: &requests)
        }
        if let fitted {
            self.fitted = nil
            guard fitted.byteCount < needed else { return inOrder(fitted, into: &requests) }
            // It is too small: more records have arrived meanwhile.
            request(.remove(.segment(fitted.sequence)), into: &requests)
        }
        awaitsFile = true
        if making == nil {
            make(
                byteCount: max(
                    settings.segmentByteCount, roundedUp(needed + carriedByteCountLimit)),
                into: &requests)
        }
        return nil
    }

    /// Segments are read in the order of their numbers. So a file gets a later one when it was asked for before the
    /// present segment, and came after that was begun.
    private mutating func inOrder(
        _ file: SegmentFile, into requests: inout [DiskRequest]
    ) -> SegmentFile {
        guard let active, file.sequence < active.sequence else { return file }
        return renumber(file, into: &requests)
    }

    /// How many bytes a segment takes whose first batch has these records, without what is copied into it.
    func firstByteCount(recordByteCount: Int) -> Int {
        SegmentHeader.byteCount
            + BatchHeader.batchByteCount(
                recordByteCount: checkpoints().reduce(recordByteCount) { $0 + $1.byteCount })
    }

    /// The records that a segment begins with.
    func checkpoints() -> [StoredRecord] {
        (mayHaveLostGroups ? [.lostGroups] : [])
            + groups.map { group, live in
                .checkpoint(group, live.state.checkpoint(fault: settings.fault))
            }
    }

    mutating func takeSequence() -> UInt64 {
        defer { nextSequence += 1 }
        return nextSequence
    }
}

/// To whole blocks of a disk.
private func roundedUp(_ byteCount: Int) -> Int { (byteCount + 4095) & ~4095 }
