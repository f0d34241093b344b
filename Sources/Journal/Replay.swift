import Primitives

/// The end of the last segment as it was read at start-up: perhaps from the page cache alone.
///
/// After a sync that failed, a page may count as clean though the disk never got it; a further sync
/// then succeeds and writes nothing. Only writing the bytes again makes sure of them.
struct UnprovenTail: Sendable {
    var offset = 0
    var bytes: [UInt8] = []
    /// Whether some of the bytes come from an overlap slot, and are not in their place on disk.
    var hasCopy = false
}

/// Reads a WAL's segments, oldest first, and keeps what they say.
///
/// Corruption that may have held records of a group leaves it in doubt. The next checkpoint repeats the group's
/// state, but not its entries: the group is sound if all that are live come later.
struct Replay {
    struct Group {
        var state: GroupState
        var log: ReplayedLog
        /// Corruption that may have held records of the group, with no checkpoint since.
        var doubt: Quarantine?
        /// Why entries of the log may be missing.
        var gap: Quarantine?
        /// Whether corruption may have held the end of this replica and the beginning of another one.
        var mayBeAnother = false

        /// Whether what is read of the group can be trusted.
        var isSound: Bool { doubt == nil && state.quarantine == nil }
    }

    let settings: WALSettings
    private let deferral: PayloadDeferral?
    /// Why the segment before the first one is missing. It may simply have been removed.
    let gap: Quarantine?
    var groups = SortedMap<GroupID, Group>()
    private(set) var report = RecoveryReport()
    /// The last batch that counts.
    private(set) var lastHeader: BatchHeader?
    private(set) var endsWithCleanStop = false
    /// Whether an invalid write follows that batch. It may be torn, or corrupt and acknowledged.
    private(set) var mayLackLastWrite = false
    /// Where the last segment that was read ends.
    private(set) var end = 0
    /// What was read of that segment and no later batch proves to be on disk.
    private(set) var unproven = UnprovenTail()

    /// What was found to be corrupt.
    var corruptions: [Quarantine] = []
    var hasCheckpoint = false
    /// Corruption since the last checkpoint that may have held records of any group.
    var unnamedCorruption: Quarantine?
    /// Whether the checkpoints may have missed groups that were here.
    var lostGroups = false
    /// What the next batch must be numbered, if that is known.
    private var nextNumber: UInt64?
    /// Where the first batch belongs that was read from an overlap slot. Only the last segment has any.
    private var firstCopy: Int?

    /// - Parameters:
    ///   - settings: Of the WAL.
    ///   - gap: Why the segment before the first one is missing.
    ///   - deferral: Which payloads stay on disk.
    init(settings: WALSettings, gap: Quarantine?, deferral: PayloadDeferral?) {
        self.deferral = deferral
        self.settings = settings
        self.gap = gap
    }

    /// Whether the WAL may have lost groups without a trace.
    var mayHaveLostGroups: Bool {
        lostGroups || unnamedCorruption != nil
            || groups.values.contains {
                $0.doubt != nil && ($0.state.replica == .unknown || $0.mayBeAnother)
            }
    }

    // MARK: Segments

    /// Reads one segment.
    ///
    /// - Parameters:
    ///   - link: Which, and where it is known to end.
    ///   - bytes: The whole file.
    /// - Throws: ``WALError/inconsistent(file:offset:group:what:)``.
    mutating func read(_ link: SegmentSurvey.Link, bytes: [UInt8]) throws(WALError) {
        var reader = BatchReader(
            bytes: bytes, sequence: link.sequence, segmentID: link.header.id)
        let limit = min(link.end ?? bytes.count, bytes.count)
        var offset = SegmentHeader.byteCount
        report.segmentCount += 1
        while offset < limit {
            var corruption: BatchReader.Corruption?
            var batch: BatchReader.Batch?
            do throws(BatchReader.Corruption) {
                batch = try reader.readableBatch(at: offset, limit: limit, number: nextNumber)
                corruption = batch?.corruption
            } catch {
                corruption = error
            }
            if let corruption, link.end == nil,
                let later = headersBehindTornWrite(at: offset, reader, isProven: link.isProven)
            {
                guard let next = restoreCopy(at: offset, &reader) else {
                    noteCut(at: offset, corruption, reader, hasLaterBatches: !later.isEmpty)
                    break
                }
                (offset, firstCopy) = (next, firstCopy ?? next)
                continue
            }
            guard let batch else {
                offset = skipCorruption(at: offset, limit: limit, corruption, reader, link)
                continue
            }
            try apply(batch, bytes: reader.bytes, isFirst: offset == SegmentHeader.byteCount)
            offset = batch.header.end
        }
        noteLength(link, bytes)
        end = offset
        let proven = min(
            firstCopy ?? end, end,
            lastHeader.map { $0.sequence == link.sequence ? $0.syncedThrough : 0 } ?? 0)
        unproven = UnprovenTail(
            offset: proven,
            bytes: Array(reader.bytes[min(proven, bytes.count)..<min(end, bytes.count)]),
            hasCopy: firstCopy != nil)
    }

    /// The intact headers after an invalid batch; `nil` if it was once known to be on disk, and so is corrupt rather than torn.
    private func headersBehindTornWrite(at offset: Int, _ reader: BatchReader, isProven: Bool)
        -> [BatchHeader]?
    {
        let later = reader.headers(after: offset)
        // Where a segment is proven, its first batch is.
        let proven = max(
            later.map(\.syncedThrough).max() ?? 0, isProven ? SegmentHeader.byteCount + 1 : 0)
        return offset >= proven || settings.fault == .rottenTakenForTorn ? later : nil
    }

    /// Returns the offset at which the log continues with a copy, if it does. The copy of a batch behind a torn one never counted.
    private mutating func restoreCopy(at offset: Int, _ reader: inout BatchReader) -> Int? {
        if settings.fault != .overlapSlotsIgnored, reader.restoreCopy(at: offset) { return offset }
        guard settings.fault == .batchKeptBehindTornOne,
            let later = reader.copies.map(\.header.offset).first(where: { $0 > offset })
        else { return nil }
        nextNumber = nil
        return later
    }

    private mutating func noteCut(
        at offset: Int, _ corruption: BatchReader.Corruption, _ reader: BatchReader,
        hasLaterBatches: Bool
    ) {
        let slots = OverlapSlots(segmentByteCount: reader.bytes.count)
        mayLackLastWrite = [offset, slots.offset(ofSlot: 0), slots.offset(ofSlot: 1)].contains {
            reader.hasInvalidHeader(at: $0)
        }
        // The remains of an earlier use of the file are no sign of a write.
        guard reader.header(at: offset) != nil || hasLaterBatches else { return }
        mayLackLastWrite = true
        endsWithCleanStop = false
        report.cut = RecoveryReport.Cut(
            file: .segment(reader.sequence), offset: offset, what: corruption.what,
            corruptionOffset: corruption.range.lowerBound)
    }

    /// Skips a batch whose header is bad.
    ///
    /// - Returns: The offset at which to go on.
    private mutating func skipCorruption(
        at offset: Int, limit: Int, _ corruption: BatchReader.Corruption?, _ reader: BatchReader,
        _ link: SegmentSurvey.Link
    ) -> Int {
        let intact = reader.headers(after: offset).first { $0.offset < limit }
        // Without a batch after it, the length of this one is not known.
        let next =
            intact?.offset
            ?? (link.end == nil ? min(limit, offset + BatchHeader.byteCount) : limit)
        doubtAll(
            Quarantine(
                file: .segment(link.sequence), offset: offset, byteCount: next - offset,
                what: corruption?.what ?? "no batch"))
        nextNumber = nil
        endsWithCleanStop = false
        return next
    }

    /// A file has its full length before it is used, so what is missing at its end may have held anything.
    private mutating func noteLength(_ link: SegmentSurvey.Link, _ bytes: [UInt8]) {
        // Without a recorded length, only the configured one rules out a truncation.
        if link.end == nil, !link.hasIntactHeader, bytes.count != settings.segmentByteCount {
            return doubtAll(
                Quarantine(
                    file: .segment(link.sequence), offset: bytes.count,
                    what: "the file may have been truncated"))
        }
        let expected = link.end ?? link.header.segmentByteCount
        guard bytes.count < expected else { return }
        doubtAll(
            Quarantine(
                file: .segment(link.sequence), offset: bytes.count,
                byteCount: expected - bytes.count, what: "the file is too short"))
        nextNumber = nil
    }

    // MARK: Records

    private mutating func apply(
        _ batch: BatchReader.Batch, bytes: [UInt8], isFirst: Bool
    ) throws(WALError) {
        let header = batch.header
        var checkpoint = isFirst ? CheckpointSection() : nil
        for record in batch.records {
            do {
                try apply(record, header, bytes: bytes, &checkpoint)
            } catch let failure as DecodingFailure {
                throw inconsistent(header, record, "\(failure.what) can't be read")
            } catch let contradiction as Contradiction {
                throw inconsistent(header, record, contradiction.what)
            } catch {
                throw inconsistent(header, record, "\(error)")
            }
        }
        do throws(Contradiction) {
            if let rest = batch.rest {
                if let checkpoint { remember(checkpoint) }
                doubtAll(Quarantine(rest, in: header.sequence))
            } else if let checkpoint {
                try take(checkpoint)
            }
        } catch {
            throw inconsistent(header, nil, error.what)
        }
        report.batchCount += 1
        report.recordCount += batch.records.count
        endsWithCleanStop =
            batch.rest == nil
            && batch.records.last?.head.kind == RecordKind.cleanStop.rawValue
        lastHeader = header
        nextNumber = header.number + 1
    }

    /// - Parameters:
    ///   - record: One of the batch.
    ///   - header: The batch's.
    ///   - bytes: The file.
    ///   - checkpoint: What the first batch has begun with so far; `nil` after that.
    /// - Throws: ``DecodingFailure`` or ``Contradiction``.
    private mutating func apply(
        _ record: BatchReader.Record, _ header: BatchHeader, bytes: [UInt8],
        _ checkpoint: inout CheckpointSection?
    ) throws {
        let kind = RecordKind(rawValue: record.head.kind)
        if checkpoint != nil, kind != .checkpoint, kind != .lostGroups {
            if let section = checkpoint { try take(section) }
            checkpoint = nil
        }
        guard record.isIntact else {
            let corruption = Quarantine(record.corruption, in: header.sequence)
            guard kind?.namesGroup == true else { return doubtAll(corruption) }
            checkpoint?.corrupt[record.head.group] = corruption
            guard checkpoint == nil else { return }
            return doubt(record.head.group, corruption, mayBeAnother: kind == .groupCreated)
        }
        switch try StoredRecord(record.head, body: record.body, of: bytes) {
        case .checkpoint(let group, let state):
            guard checkpoint != nil else {
                throw Contradiction("a checkpoint behind other records")
            }
            checkpoint?.states[group] = state
        case .lostGroups:
            guard checkpoint != nil else {
                throw Contradiction("a note of lost groups behind other records")
            }
            checkpoint?.mayMissGroups = true
        case .carried(let group, let entry):
            guard let place = place(of: group) else {
                throw Contradiction("a copied entry of a group that is not here")
            }
            guard groups[valueAt: place].isSound else { return }
            try groups[valueAt: place].log.put(
                entry, in: header.range, recordEnd: record.body.upperBound)
        case .logged(let logged, let keepsLog):
            try apply(logged, keepsLog: keepsLog, header, end: record.body.upperBound)
        }
    }

    private mutating func apply(
        _ record: WALRecord, keepsLog: Bool, _ header: BatchHeader, end: Int
    ) throws(Contradiction) {
        guard let group = record.group else {
            if record == .lostGroupsSettled { lostGroups = false }
            return
        }
        switch record {
        case .groupCreated(_, let replica, let configuration):
            // The corruption may have held the group's removal.
            guard groups[group].map({ $0.doubt != nil }) ?? true else {
                throw Contradiction("the group is here already")
            }
            groups[group] = Group(
                state: GroupState(replica: replica, initialConfiguration: configuration),
                log: ReplayedLog(base: .zero, last: .zero))
            return
        case .groupRemoved:
            guard groups[group] != nil || unnamedCorruption != nil else {
                throw Contradiction("the group is not here")
            }
            groups[group] = nil
            return
        case .hardState, .entry, .truncation, .snapshot, .caughtUp, .cleanStop, .quarantined,
            .lostGroupsSettled, .periodicEntriesFollow:
            break
        }
        guard let place = place(of: group) else { throw Contradiction("the group is not here") }
        guard groups[valueAt: place].isSound else { return }
        let change = try groups[valueAt: place].state.apply(
            record, keepsLog: keepsLog, moment: header.moment, bootID: header.bootID,
            fault: settings.fault)
        groups[valueAt: place].log.apply(change, in: header.range, recordEnd: end)
        // The payloads of a copy can't be read from their places.
        if let deferral, deferral.appliesTo(group), firstCopy == nil {
            groups[valueAt: place].log.deferPayloads(beyond: settings.heldByteCount, deferral)
        }
    }

    /// Where the group is. If a record names one that is not here, it was created in the corrupt part.
    private mutating func place(of group: GroupID) -> Int? {
        if groups[group] == nil, let unnamedCorruption {
            doubt(group, unnamedCorruption, mayBeAnother: true)
        }
        return groups.index(of: group)
    }

    private func inconsistent(
        _ header: BatchHeader, _ record: BatchReader.Record?, _ what: String
    ) -> WALError {
        .inconsistent(
            file: .segment(header.sequence), offset: record?.offset ?? header.offset,
            group: record?.head.group, what: what)
    }
}

extension Quarantine {
    init(_ corruption: BatchReader.Corruption, in segment: UInt64) {
        self.init(
            file: .segment(segment), offset: corruption.range.lowerBound,
            byteCount: corruption.range.count, what: corruption.what)
    }
}
