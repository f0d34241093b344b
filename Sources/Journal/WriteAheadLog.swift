import DequeModule
package import Primitives

/// One loop's append-only log: what the host appends is cut into batches, batches go into segments.
///
/// It does no I/O. The host executes the ``DiskRequest``s strictly in the order in which they were
/// emitted, and calls ``completed(into:)`` for each. A failed request ends the process; what the disk
/// has no room for is asked for again (`WriteAheadLog+Files.swift`).
/// `docs/internals/storage.md` describes the format.
package struct WriteAheadLog: Sendable {
    /// The segment that is written to.
    struct Segment: Sendable {
        let sequence: UInt64
        let id: UInt64
        let byteCount: Int
        /// Where its batches must end: before the ``OverlapSlots``, once they have been used.
        var limit: Int
        /// Where the next batch goes.
        var tail: Int
        /// How far it is known to be on disk.
        var syncedThrough = 0

        /// Whether a batch of such records fits after the tail.
        func hasRoom(recordByteCount: Int) -> Bool {
            tail + BatchHeader.batchByteCount(recordByteCount: recordByteCount) <= limit
        }
    }

    /// A segment that is not written to: an older one, or one that waits for its turn.
    struct SegmentFile: Equatable, Sendable {
        let sequence: UInt64
        let byteCount: Int
        /// Whether it may be written to again: the disk has lost none of it, and it has all its blocks.
        var isReusable = true
    }

    struct LiveGroup: Sendable {
        var state: GroupState
        var log: LiveLog
        var pages: PageIndex
    }

    /// A request that has been emitted and not yet completed.
    enum Outstanding: Equatable, Sendable {
        /// `end` is where the batches end in `segment`.
        case write(flush: UInt64, segment: UInt64, end: Int, sync: Bool)
        /// Makes everything up to `flush` durable; that of `segment` up to `end`.
        case sync(flush: UInt64, segment: UInt64, end: Int)
        case file
    }

    package let settings: WALSettings
    let bootID: UInt64
    let walID: UInt64
    var generator: SeededGenerator

    var groups = SortedMap<GroupID, LiveGroup>()
    /// Whether the WAL may have lost groups without a trace. A replica that should be here and is not
    /// known must then not begin with an empty log: it may have voted or acknowledged something. Stays set,
    /// through restarts too, until ``WALRecord/lostGroupsSettled``.
    package internal(set) var mayHaveLostGroups: Bool

    var active: Segment?
    /// Oldest first; each may hold live entries.
    var older: Deque<SegmentFile>
    /// Those before ``older``, oldest first: only followers need their entries.
    var retained: Deque<SegmentFile> = []
    var retention = LogRetention()
    /// The next segment, made ahead of need.
    var spare: SegmentFile?
    /// Those after it: several segments may get free at once.
    var furtherSpares: Deque<SegmentFile> = []
    /// A file made for a batch that the spare has no room for.
    var fitted: SegmentFile?
    /// The segment file that is being made, or waits for room.
    var making: SegmentMaking?
    /// Whether the open batch waits for a file to go into.
    var awaitsFile = false
    /// How much room the last segment has given back for the one that is being made.
    var trimmedByteCount = 0
    /// Whether the disk had no room for a segment, and there has been no spare one since.
    var lacksSegment = false
    /// Whether the disk has no room for the batch that is being written. The host tries again until it has.
    package var isWriteRefused = false
    /// The head that the disk had no room for.
    var refusedHead: RefusedHead?
    /// The place that the next segment's header names as proven.
    var previous: SegmentLink?
    /// What is written once more before that header is.
    var unproven: UnprovenTail
    var nextSequence: UInt64
    var nextBatchNumber: UInt64

    /// What recovery left to clear away once the first segment is begun.
    var leftoverSegments: [SegmentFile]
    /// Files that nothing refers to any more; removed once that is durable.
    var supersededFiles: [WALFile]
    private var heldFiles: [WALFile] = []
    /// Snapshot files that were written and whose record has not come yet.
    private var unrecordedFiles: [WALFile] = []
    /// Whether a segment may have become free since the last ``reclaim(into:)``.
    var mayReclaim = false

    var openRecords: [WALRecord] = []
    private(set) var openRecordByteCount = 0
    /// See ``syncOpenBatch()``.
    var mustSyncOpenBatch = false

    var background = BackgroundSync()
    var overlap = WriteOverlap()
    /// Whether every release that may open this WAL reads the ``OverlapSlots``.
    package var allowsOverlap = false
    var outstanding: Deque<Outstanding> = []
    /// Flushes are numbered from 1 on.
    var lastFlush: UInt64 = 0
    var isWriting = false
    /// Where the last flush went.
    var lastBatch: SegmentRange?
    var syncRequestedFlush: UInt64 = 0
    var lastSync: Instant
    private var writtenFlush: UInt64 = 0
    private var syncedFlush: UInt64 = 0
    private let startedAt: Instant
    /// Whether the WAL held something when it was opened, and ``tick(now:into:)`` has not asked for a
    /// spare segment yet.
    private var isAfterStart: Bool

    // MARK: Records

    /// Adds a record to the open batch.
    package mutating func append(_ record: WALRecord) {
        if background.isActive { background.noteRecord(of: record.group, in: lastFlush + 1) }
        add(record)
    }

    /// Adds an entry that counts once it is written, if ``awaitedBatch(of:)`` is durable.
    @inline(never)
    package mutating func append(periodic entry: LogEntry, of group: GroupID) {
        guard settings.durability == .sync else { return append(.entry(group, entry)) }
        // The records before it were not noted.
        if !background.isActive { syncOpenBatch() }
        background.notePeriodicEntry()
        if groups[group]?.state.hasPeriodicEntries != true,
            !openRecords.contains(.periodicEntriesFollow(group))
        {
            append(.periodicEntriesFollow(group))
        }
        add(.entry(group, entry))
    }

    @inline(__always)
    private mutating func add(_ record: WALRecord) {
        let byteCount = StoredRecord.byteCount(of: record)
        precondition(
            byteCount <= WALLimits.recordByteCount, "a record of \(byteCount) bytes")
        openRecords.append(record)
        openRecordByteCount += byteCount
    }

    /// Has the open batch synced before it counts, in periodic mode too.
    package mutating func syncOpenBatch() { mustSyncOpenBatch = true }

    /// Whether ``flush(now:into:)`` has something to write. True from the start: what recovery found is
    /// made durable by the first flush.
    package var hasOpenRecords: Bool {
        !openRecords.isEmpty || active == nil || isOutOfSegments && fitted != nil
    }

    /// How many bytes the open batch will take.
    package var openByteCount: Int {
        openRecords.isEmpty
            ? 0 : BatchHeader.batchByteCount(recordByteCount: openRecordByteCount)
    }

    /// Whether no batch is being written, and the open one waits neither for a file to go into nor for an overdue fsync.
    package var canFlush: Bool { !isWriting && !awaitsFile && !background.isOverdue }

    /// Whether the open batch may take entries that could wait for ``canFlush`` instead. The limit bounds their memory, and keeps
    /// the batch within a segment's reserve.
    package var mayQueueEntries: Bool {
        !isFull
            && openRecordByteCount < min(WALLimits.queuedByteCount, settings.reserveByteCount / 2)
    }

    /// Whether what recovery found is durable. Until then no promise may rest on it: a process that was
    /// killed may have left it in the page cache only.
    package var isOpen: Bool { durableBatch >= 1 }

    /// The highest batch that counts as durable: in sync mode when it is on disk; in periodic mode when
    /// it is written, and on disk if it holds anything but plain entries.
    package var durableBatch: UInt64 {
        switch settings.durability {
        case .sync: overlap.isSettled ? syncedFlush : overlap.durableFlush(after: syncedFlush)
        case .periodic: writtenFlush
        }
    }

    /// The highest batch that is on disk, in either mode.
    package var syncedBatch: UInt64 { syncedFlush }

    /// The highest batch that survives a crash of the process.
    package var writtenBatch: UInt64 { writtenFlush }

    /// Makes the next periodic fsync due.
    package mutating func syncAtNextTick() { lastSync = .zero }

    /// About how many bytes of segments hold live entries of `group`: those since its last snapshot.
    package func logByteCount(of group: GroupID) -> Int {
        groups.index(of: group).map { groups[valueAt: $0].log.byteCount } ?? 0
    }

    /// Whether the WAL takes a log to be as long as it is. A checkpoint says what it takes it for.
    package func knowsEndOfLog(of group: GroupID) -> Bool {
        guard let live = groups[group], live.state.quarantine == nil else { return true }
        return live.state.lastIndex == live.log.runs.last?.last ?? live.state.baseIndex
    }

    /// The end of the group's log without the open batch; `nil` if the group isn't here.
    package func lastFlushedIndex(of group: GroupID) -> LogIndex? { groups[group]?.state.lastIndex }

    /// Why the replica of `group` can't be trusted, if it is here and can't.
    package func quarantine(of group: GroupID) -> Quarantine? { groups[group]?.state.quarantine }

    // MARK: Disk

    /// Tells the WAL that the host writes a snapshot's file, beside the WAL's requests. Once it is
    /// durable the host appends ``WALRecord/snapshot(_:_:)``.
    package mutating func expectSnapshot(_ group: GroupID, _ index: LogIndex) {
        let file = WALFile.snapshot(group, index)
        if !unrecordedFiles.contains(file) { unrecordedFiles.append(file) }
    }

    /// The host has given up a snapshot that was not finished.
    package mutating func abandonSnapshot(_ group: GroupID, _ index: LogIndex) {
        noteRecorded(.snapshot(group, index))
    }

    /// Has a finished snapshot file removed that will never be recorded.
    package mutating func removeSnapshot(_ group: GroupID, _ index: LogIndex) {
        abandonSnapshot(group, index)
        supersededFiles.append(.snapshot(group, index))
        mayReclaim = true
    }

    /// Keeps these snapshot files even if they are superseded, until a later call omits them.
    package mutating func hold(_ files: [WALFile], into requests: inout [DiskRequest]) {
        guard exchange(&heldFiles, with: files) != files, !supersededFiles.isEmpty else { return }
        mayReclaim = true
        reclaimIfSynced(into: &requests)
    }

    /// Called when a snapshot's record is being written.
    mutating func noteRecorded(_ file: WALFile) {
        unrecordedFiles.removeAll { $0 == file }
    }

    /// The superseded files, except those that were written again since: a group may have been removed and
    /// created again, with a snapshot at the same index.
    mutating func takeSupersededFiles() -> [WALFile] {
        defer { supersededFiles = supersededFiles.filter(heldFiles.contains) }
        return supersededFiles.filter { file in
            switch file {
            case .snapshot(let group, let index):
                !heldFiles.contains(file) && !unrecordedFiles.contains(file)
                    && groups[group]?.state.keptSnapshotIndex != index
            case .partialSnapshot(let group, let index):
                !unrecordedFiles.contains(.snapshot(group, index))
            // It is no longer needed: the amnesia that follows from it is on record.
            case .suspect: true
            case .segment, .head: false
            }
        }
    }

    /// Syncs what was only written, after a second or when it is much. Asks again for what the disk
    /// had no room for. Asks for a spare segment once the WAL has been open for a while: the next
    /// start begins a segment and would wait for it, and this one is no longer busy.
    package mutating func tick(now: Moment, into requests: inout [DiskRequest]) {
        retryRefused(now: now, into: &requests)
        if !isWriting, overlap.isWaitingBatchDue(now: now.boot) {
            appendWaitingBatch(now: now, into: &requests)
        }
        if isAfterStart, isOpen,
            now.boot.milliseconds(since: startedAt) >= WALLimits.spareDelayMilliseconds
        {
            isAfterStart = false
            if spare == nil, making == nil {
                make(byteCount: settings.segmentByteCount, into: &requests)
            }
        }
        if background.isActive {
            background.tick(
                isSynced: syncedFlush == lastFlush && !hasOpenRecords,
                copyingSince: overlap.copying?.since, now: now.boot)
        }
        guard syncRequestedFlush < lastFlush, let active,
            now.boot.milliseconds(since: lastSync) >= WALLimits.syncIntervalMilliseconds
                || syncedFlush == syncRequestedFlush
                    && active.tail - active.syncedThrough >= WALLimits.unsyncedByteCount
        else { return }
        if background.isActive { return background.request(through: lastFlush) }
        lastSync = now.boot
        syncRequestedFlush = lastFlush
        requests.append(.sync(segment: active.sequence))
        outstanding.append(
            .sync(flush: lastFlush, segment: active.sequence, end: active.tail))
    }

    /// Called when the oldest request that was emitted and not completed is done.
    package mutating func completed(into requests: inout [DiskRequest]) {
        guard let finished = outstanding.popFirst() else {
            preconditionFailure("a disk request was completed that was not emitted")
        }
        switch finished {
        case .write(let flush, let segment, let end, let sync):
            isWriting = false
            refusedHead = nil
            writtenFlush = flush
            if sync {
                noteSynced(flush: flush, segment: segment, end: end)
            } else if background.isActive {
                background.noteWritten(.init(flush: flush, segment: segment, end: end))
            }
        case .sync(let flush, let segment, let end):
            noteSynced(flush: flush, segment: segment, end: end)
        case .file: break
        }
        reclaimIfSynced(into: &requests)
    }

    mutating func reclaimIfSynced(into requests: inout [DiskRequest]) {
        // A segment sync needs its file.
        if mayReclaim, syncedFlush == lastFlush, lastFlush > 0, syncingSegment == nil {
            reclaim(into: &requests)
        }
    }

    private mutating func noteSynced(flush: UInt64, segment: UInt64, end: Int) {
        guard flush >= syncedFlush else { return }
        syncedFlush = flush
        if !overlap.isSettled { overlap.noteSynced(through: flush) }
        if active?.sequence == segment { active?.syncedThrough = end }
    }

    /// Emits a request whose completion needs nothing done.
    mutating func request(_ request: DiskRequest, into requests: inout [DiskRequest]) {
        requests.append(request)
        outstanding.append(.file)
    }

    /// Hands out the open batch's records and begins an empty one.
    mutating func takeOpenRecords() -> [WALRecord] {
        var records: [WALRecord] = []
        swap(&records, &openRecords)
        openRecordByteCount = 0
        return records
    }

    // MARK: Background fsyncs

    /// Whether the WAL has had periodic entries lately. The host must then call ``beginBackgroundSync(now:)`` after each tick and
    /// each completion.
    package var syncsInBackground: Bool { background.isActive }

    /// The segment whose ``SegmentSync`` is under way. There is at most one.
    package var syncingSegment: UInt64? {
        background.running?.position.segment ?? overlap.copying?.segment
    }

    /// The last batch that must be durable before the group's periodic entries count.
    package func awaitedBatch(of group: GroupID) -> UInt64 { background.awaitedBatch(of: group) }

    /// Returns the fsync that the host must now start.
    package mutating func beginBackgroundSync(now: Instant) -> SegmentSync? {
        guard overlap.copying == nil,
            let position = background.begin(after: syncRequestedFlush, now: now)
        else { return nil }
        (syncRequestedFlush, lastSync) = (position.flush, now)
        return SegmentSync(segment: position.segment)
    }

    /// The ``SegmentSync`` has succeeded, or the disk had no room for its bytes. Returns its duration in nanoseconds.
    package mutating func endSegmentSync(
        isWritten: Bool, now: Instant, into requests: inout [DiskRequest]
    ) -> UInt64 {
        defer { reclaimIfSynced(into: &requests) }
        guard let since = background.running?.since else {
            return overlap.endCopy(isWritten: isWritten, now: now)
        }
        precondition(isWritten, "an fsync without bytes was refused")
        let position = background.end()
        noteSynced(flush: position.flush, segment: position.segment, end: position.end)
        return now.nanoseconds(since: since)
    }

    // MARK: Start

    /// What recovery knows when it ends.
    struct Start {
        var walID: UInt64
        var groups: SortedMap<GroupID, LiveGroup>
        var mayHaveLostGroups: Bool
        var older: [SegmentFile]
        var previous: SegmentLink?
        var unproven: UnprovenTail
        var nextSequence: UInt64
        var nextBatchNumber: UInt64
        var leftoverSegments: [SegmentFile]
        var supersededFiles: [WALFile]
    }

    init(
        _ start: Start, settings: WALSettings, bootID: UInt64, generator: SeededGenerator,
        now: Moment
    ) {
        self.settings = settings
        self.bootID = bootID
        self.generator = generator
        walID = start.walID
        groups = start.groups
        mayHaveLostGroups = start.mayHaveLostGroups
        older = Deque(start.older)
        previous = start.previous
        unproven = start.unproven
        nextSequence = start.nextSequence
        nextBatchNumber = start.nextBatchNumber
        leftoverSegments = start.leftoverSegments
        supersededFiles = start.supersededFiles
        lastSync = now.boot
        startedAt = now.boot
        isAfterStart = start.previous != nil
    }
}
