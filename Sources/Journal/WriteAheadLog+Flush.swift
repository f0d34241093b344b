package import Primitives

extension WriteAheadLog {
    // MARK: Hot path

    /// Closes the open batch and emits its write; a new segment is begun when the present one is full.
    ///
    /// ``canFlush`` must hold.
    ///
    /// - Parameters:
    ///   - now: Written with the batch.
    ///   - requests: Receives what the disk must do.
    /// - Returns: The batch's number, counted from 1 in this run, or `nil` when there is nothing to
    ///   write, or it has to wait for a file or for the end of the present segment: then the batch stays
    ///   open, and ``canFlush`` is false until then. It is durable once ``durableBatch`` has reached it.
    package mutating func flush(now: Moment, into requests: inout [DiskRequest]) -> UInt64? {
        precondition(canFlush, "a batch is being written, or there is no file to write it to")
        guard hasOpenRecords else { return nil }
        let recordByteCount = openRecordByteCount

        var bytes: [UInt8] = []
        // Files are reclaimed only when everything is synced, which background fsyncs may never achieve.
        var mustSync =
            settings.durability == .sync && (!background.isActive || mayReclaim)
            || mustSyncOpenBatch
        var front: [StoredRecord] = []
        var segment: Segment
        var isBeginning = false
        if let active, active.hasRoom(recordByteCount: recordByteCount),
            !isOutOfSegments || fitted == nil || overlap.hasWaitingBatch
        {
            segment = active
            if overlap.hasWaitingBatch { (bytes, mustSync) = (overlap.takeWaitingBatch(), true) }
        } else if overlap.hasWaitingBatch {
            appendWaitingBatch(now: now, into: &requests)
            return nil
        } else {
            guard let file = nextFile(recordByteCount: recordByteCount, into: &requests) else {
                return nil
            }
            (segment, front) = beginSegment(
                file, recordByteCount: recordByteCount, bytes: &bytes, requests: &requests)
            mustSync = true
            isBeginning = true
        }
        var records = takeOpenRecords()
        mustSyncOpenBatch = false
        let start = segment.tail - bytes.count
        append(
            front, records, recordByteCount: recordByteCount, to: &segment, now: now,
            bytes: &bytes, mustSync: &mustSync)
        // The next batch gets this memory. `removeAll(keepingCapacity:)` costs more for a few records.
        while !records.isEmpty { records.removeLast() }
        swap(&records, &openRecords)

        lastFlush += 1
        isWriting = true
        requests.append(
            .write(segment: segment.sequence, offset: start, bytes: bytes, sync: mustSync))
        if isBeginning {
            // The batch counts only when the head names its segment: otherwise it could be lost unnoticed.
            outstanding.append(.file)
            let head = WALHead(walID: walID, sequence: segment.sequence)
            requests.append(.writeHead(head.encode()))
        }
        outstanding.append(
            .write(
                flush: lastFlush, segment: segment.sequence, end: segment.tail, sync: mustSync))
        if mustSync {
            syncRequestedFlush = lastFlush
            lastSync = now.boot
        }
        active = segment
        if segment.tail > segment.byteCount / 4 || lacksSegment, spare == nil, making == nil {
            make(byteCount: settings.segmentByteCount, into: &requests)
        }
        return lastFlush
    }

    /// Appends a batch of `front`, which repeats what is known, and `records`, which are applied.
    mutating func append(
        _ front: [StoredRecord], _ records: [WALRecord], recordByteCount: Int,
        to segment: inout Segment, now: Moment, bytes: inout [UInt8], mustSync: inout Bool
    ) {
        let frontByteCount = front.reduce(0) { $0 + $1.byteCount }
        let header = BatchHeader(
            batchByteCount: BatchHeader.batchByteCount(
                recordByteCount: frontByteCount + recordByteCount),
            sequence: segment.sequence, segmentID: segment.id, offset: segment.tail,
            number: nextBatchNumber, syncedThrough: segment.syncedThrough, moment: now,
            bootID: bootID, recordCount: front.count + records.count)
        nextBatchNumber += 1
        let start = bytes.count
        bytes.reserveCapacity(start + header.batchByteCount)
        let seed = header.checksumSeed
        header.encode(into: &bytes)
        for record in front {
            record.encode(into: &bytes, seed: seed)
            if case .carried(let group, let entry) = record, let place = groups.index(of: group) {
                groups[valueAt: place].pages.move(entry.index, to: header.range)
            }
        }
        for record in records {
            if record.needsSync { mustSync = true }
            let keepsLog = apply(record, in: header.range, now: now, &mustSync)
            StoredRecord.logged(record, keepsLog: keepsLog).encode(into: &bytes, seed: seed)
        }
        let padding = header.batchByteCount - (bytes.count - start)
        precondition(
            (0..<8).contains(padding),
            "a batch of \(header.batchByteCount) bytes came out as \(bytes.count - start)")
        bytes.append(addingCapacity: padding) { $0.append(repeating: 0, count: padding) }
        segment.tail = header.end
        lastBatch = header.range
    }

    /// Applies a record to the state that checkpoints are made of.
    ///
    /// - Parameters:
    ///   - record: The one that is being written.
    ///   - batch: Where it is written.
    ///   - now: The batch's moment.
    ///   - mustSync: Set when the record takes something away that was there.
    /// - Returns: Whether a snapshot keeps the entries after it: it does when it was taken of this very
    ///   log (Raft paper, figure 13, step 6).
    private mutating func apply(
        _ record: WALRecord, in batch: SegmentRange, now: Moment, _ mustSync: inout Bool
    ) -> Bool {
        guard let group = record.group else {
            if record == .lostGroupsSettled { mayHaveLostGroups = false }
            return false
        }
        switch record {
        case .groupCreated(_, let replica, let configuration):
            precondition(groups[group] == nil, "group \(group) is here already")
            groups[group] = LiveGroup(
                state: GroupState(replica: replica, initialConfiguration: configuration),
                log: LiveLog(heldByteCount: settings.heldByteCount), pages: PageIndex(settings))
            return false
        case .groupRemoved:
            guard let removed = groups[group] else {
                preconditionFailure("group \(group) is not here to be removed")
            }
            groups[group] = nil
            mayReclaim = true
            if let index = removed.state.keptSnapshotIndex {
                supersededFiles.append(.snapshot(group, index))
            }
            return false
        case .hardState, .entry, .truncation, .snapshot, .caughtUp, .cleanStop, .quarantined,
            .lostGroupsSettled, .periodicEntriesFollow:
            break
        }
        guard let place = groups.index(of: group) else {
            preconditionFailure("group \(group) is not here: \(record)")
        }
        let lastIndex = groups[valueAt: place].state.lastIndex
        // An entry never changes it, and to ask for it copies the state.
        let keptSnapshotIndex: LogIndex? =
            if case .entry = record { nil } else { groups[valueAt: place].state.keptSnapshotIndex }
        var keepsLog = false
        if case .snapshot(_, let metadata) = record {
            keepsLog = groups[valueAt: place].log.term(at: metadata.index) == metadata.term
            noteSnapshot(group, metadata.index, before: groups[valueAt: place].state)
        }
        let change: GroupState.LogChange
        do {
            change = try groups[valueAt: place].state.apply(
                record, keepsLog: keepsLog, moment: now, bootID: bootID,
                fault: settings.fault)
        } catch {
            preconditionFailure("group \(group): \(error.what)")
        }
        switch change {
        case .none: break
        case .append(let entry):
            if entry.index <= lastIndex { (mustSync, mayReclaim) = (true, true) }
        case .cut, .compact, .replace: mayReclaim = true
        }
        if let index = keptSnapshotIndex,
            groups[valueAt: place].state.keptSnapshotIndex == nil
        {
            supersededFiles.append(.snapshot(group, index))
        }
        groups[valueAt: place].log.apply(change, segment: batch.segment)
        groups[valueAt: place].pages.apply(change, in: batch)
        return keepsLog
    }

    /// Marks the file that a snapshot record makes useless: the older one, which is its own when it comes
    /// late.
    private mutating func noteSnapshot(
        _ group: GroupID, _ index: LogIndex, before state: GroupState
    ) {
        mayReclaim = true
        noteRecorded(.snapshot(group, index))
        let before = state.snapshot?.index
        guard before != index else { return }
        if state.quarantine != nil {
            supersededFiles.append(.snapshot(group, index))
        } else if let before {
            supersededFiles.append(.snapshot(group, min(before, index)))
        }
    }

    // MARK: Segments

    /// Begins a segment: appends its header, and returns what its first batch begins with.
    ///
    /// The checkpoint and the first records are one batch: a segment's beginning is all there or not.
    private mutating func beginSegment(
        _ file: SegmentFile, recordByteCount: Int, bytes: inout [UInt8],
        requests: inout [DiskRequest]
    ) -> (Segment, front: [StoredRecord]) {
        syncPrevious(into: &requests)
        let rest = file.byteCount - firstByteCount(recordByteCount: recordByteCount)
        let front = checkpoints() + carriedEntries(to: file.sequence, byteCount: rest)
        let segment = Segment(
            sequence: file.sequence, id: max(1, generator.next()), byteCount: file.byteCount,
            limit: file.byteCount, tail: SegmentHeader.byteCount)
        SegmentHeader(
            durability: settings.durability, walID: walID, sequence: segment.sequence,
            id: segment.id, segmentByteCount: segment.byteCount, previous: previous
        ).encode(into: &bytes)
        mayReclaim = true
        return (segment, front)
    }

    /// Makes sure that all of the segment before is on disk when the next header says so.
    private mutating func syncPrevious(into requests: inout [DiskRequest]) {
        if let active {
            previous = SegmentLink(sequence: active.sequence, id: active.id, end: active.tail)
            older.append(SegmentFile(sequence: active.sequence, byteCount: active.byteCount))
            guard active.syncedThrough < active.tail else { return }
            request(.sync(segment: active.sequence), into: &requests)
        } else if let previous {
            writeUnproven(to: previous.sequence, into: &requests)
        }
    }

    mutating func writeUnproven(to segment: UInt64, into requests: inout [DiskRequest]) {
        let tail = exchange(&unproven, with: UnprovenTail())
        request(
            .write(segment: segment, offset: tail.offset, bytes: tail.bytes, sync: true),
            into: &requests)
    }
}
