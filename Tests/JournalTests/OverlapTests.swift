@testable import Journal
import Expectations
import Primitives
import Testing

/// A WAL on a slow disk that gets entries of two groups, overlaps its writes, and crashes.
private struct OverlapRig {
    static let groups = [GroupID(1), GroupID(2)]

    var disk: MemoryDisk
    var wal: WriteAheadLog
    var generator: SeededGenerator
    var copy: SegmentSync?
    var requests: [DiskRequest] = []
    var now = Moment(boot: Instant(nanoseconds: 1_000_000_000), wallMilliseconds: 1_000_000)
    private(set) var overlapCount = 0
    private(set) var restoredCount = 0
    private let settings: WALSettings
    private var copyBegan = Instant.zero
    /// All entries in the order of the WAL, and how many of them each flush of this run covers.
    private var entries: [(group: GroupID, entry: LogEntry)] = []
    private var flushedCounts = [0]

    init(seed: UInt64, fault: WALFault? = nil) throws {
        generator = SeededGenerator(seed: seed)
        disk = MemoryDisk(seed: seed)
        settings = WALSettings(segmentByteCount: 32 << 10, heldByteCount: 0, fault: fault)
        wal = try WriteAheadLog.recover(
            from: disk, settings: settings, bootID: 1, seed: seed, now: now
        ).wal
        for group in Self.groups {
            wal.append(.groupCreated(group, ReplicaID(1), Configuration(voters: [])))
        }
        open()
    }

    var durableCount: Int { flushedCounts[Int(wal.durableBatch)] }

    /// Writes the first batch, and lets the WAL find the disk slow.
    mutating func open() {
        while !wal.isOpen || !disk.queue.isEmpty {
            flush()
            finishRequest()
        }
        wal.allowsOverlap = true
        for _ in 0..<20 { wal.noteSyncDuration(nanoseconds: 1_000_000) }
    }

    mutating func add(byteCount: Int) {
        let group = Self.groups[generator.below(2)]
        let last = entries.last { $0.group == group }?.entry.index ?? .zero
        let payload = (0..<byteCount).map { _ in UInt8(truncatingIfNeeded: generator.next()) }
        let entry = LogEntry(
            term: Term(1), index: last.next, kind: .command, stamp: 0, payload: payload)
        entries.append((group, entry))
        wal.append(.entry(group, entry))
    }

    mutating func flush() {
        var batch: UInt64?
        if wal.canFlush {
            batch = wal.flush(now: now, into: &requests)
        } else if let overlapping = wal.flushOverlapping(now: now) {
            (batch, copy, copyBegan) = (overlapping.batch, overlapping.copy, now.boot)
            overlapCount += 1
        }
        if batch != nil { flushedCounts.append(entries.count) }
        disk.accept(&requests)
    }

    mutating func finishRequest(isFull: Bool = false) {
        guard !disk.queue.isEmpty else { return }
        switch disk.step() {
        case .createSegment(let sequence, _) where isFull:
            disk.replace(.segment(sequence), with: nil)
            wal.segmentRefused(now: now)
        case .createSegment: wal.segmentMade()
        default: break
        }
        wal.completed(into: &requests)
        disk.accept(&requests)
    }

    mutating func finishCopy(isWritten: Bool = true) {
        guard let copy = copy.take() else { return }
        if isWritten { disk.overwrite(.segment(copy.segment), at: copy.offset, with: copy.bytes) }
        _ = wal.endSegmentSync(
            isWritten: isWritten, now: copyBegan.advanced(milliseconds: 1), into: &requests)
        disk.accept(&requests)
    }

    mutating func tick(milliseconds: Int) {
        now.boot = now.boot.advanced(milliseconds: milliseconds)
        wal.tick(now: now, into: &requests)
        disk.accept(&requests)
    }

    mutating func step() throws {
        switch generator.below(100) {
        case 0..<40:
            add(byteCount: generator.below(generator.chance(percent: 3) ? 4000 : 300))
            flush()
        case 40..<62: finishRequest()
        case 62..<84: finishCopy(isWritten: generator.chance(percent: 95))
        case 84..<92: flush()
        case 92..<95: tick(milliseconds: generator.below(150))
        case 95..<99: try checkReads()
        default:
            try crash(powerCut: generator.chance(percent: 60))
            open()
        }
    }

    /// A follower gets its durable entries from the WAL intact, or has to ask again.
    private func checkReads() throws {
        for group in Self.groups {
            let durable = entries.prefix(durableCount).filter { $0.group == group }.map(\.entry)
            for entry in durable.suffix(6) {
                guard var page = wal.page(of: group, holding: entry.index) else { continue }
                (page.first, page.last) = (
                    entry.index, min(page.last, (durable.last ?? entry).index)
                )
                let bytes = Array(try disk.read(.segment(page.range.segment))[page.range.bytes])
                try check(
                    page.entries(of: group, in: bytes)?.first == entry,
                    "entry \(entry.index) can't be read back")
            }
        }
    }

    /// Recovery must find a prefix of the entries that includes the durable ones, and so must a scan for point-in-time recovery.
    mutating func crash(powerCut: Bool) throws {
        let promised = wal.isOpen ? durableCount : flushedCounts[0]
        if let copy = copy.take() {
            let count = generator.below(2 * copy.bytes.count)
            disk.overwrite(
                .segment(copy.segment), at: copy.offset, with: Array(copy.bytes.prefix(count)))
        }
        disk.crash(powerCut: powerCut)
        let deferral = PayloadDeferral(appliesTo: { _ in true }, isInspected: { _ in false })
        let recovery = try WriteAheadLog.recover(
            from: disk, settings: settings, deferral: deferral, bootID: 1, seed: generator.next(),
            now: now)
        let count = recovery.report.entryCount
        try check(recovery.report.corruptions.isEmpty, "\(recovery.report.corruptionLines)")
        try check(count >= promised, "\(count) of \(promised) durable entries were found")
        entries.removeLast(entries.count - count)
        for found in recovery.groups {
            let expected = entries.filter { $0.group == found.group }.map(\.entry)
            try check(try loadedEntries(found) == expected, "group \(found.group) is no prefix")
            try check(try scannedLastEntry(of: found.group) == expected.last, "the scan differs")
        }
        if recovery.wal.unproven.hasCopy { restoredCount += 1 }
        (wal, flushedCounts) = (recovery.wal, [count])
    }

    /// Reads the payloads that recovery has left on disk, as the host does before the WAL is open.
    private func loadedEntries(_ found: RecoveredGroup) throws -> [LogEntry] {
        try found.entries.map { entry in
            guard let read = found.deferred.read(from: entry.index, byteCount: 1),
                case .load(let file, let ranges) = read.request
            else { return entry }
            var loaded = entry
            loaded.payload =
                read.payloads(in: Array(try disk.read(file)[ranges[0]]))?.first ?? SharedBytes([])
            return loaded
        }
    }

    private func scannedLastEntry(of group: GroupID) throws -> LogEntry? {
        var scan = HistoryScan()
        for case .segment(let sequence) in try disk.files() {
            try scan.read(sequence, bytes: try disk.read(.segment(sequence)))
        }
        let pages = scan.logs.filter { $0.group == group }.flatMap(\.pages)
        guard let page = pages.max(by: { $0.last < $1.last }) else { return nil }
        return page.entries(of: group, inSegment: try disk.read(.segment(page.range.segment)))?.last
    }

    private func check(_ condition: Bool, _ what: String) throws {
        guard condition else { throw WALLife.Failure(description: what) }
    }
}

@Suite("Journal with two writes in flight")
struct OverlapTests {
    /// One write is in flight, and so is the copy of a second one.
    private func overlapping(seed: UInt64 = 1) throws -> OverlapRig {
        var rig = try OverlapRig(seed: seed)
        for _ in 0..<2 {
            rig.add(byteCount: 100)
            rig.flush()
        }
        expect(rig.overlapCount, equals: 1)
        return rig
    }

    @Test("a copy counts once the write before it does, without waiting for its own append")
    func completesInOrder() throws {
        var rig = try overlapping()
        rig.finishCopy()
        expect(rig.durableCount, equals: 0)
        rig.finishRequest()
        expect(rig.durableCount, equals: 2)
        expect(rig.disk.queue.isEmpty)
    }

    @Test("a batch whose copy is refused or hangs is appended", arguments: [false, true])
    func withoutCopy(isRefused: Bool) throws {
        var rig = try overlapping()
        rig.finishRequest()
        if isRefused { rig.finishCopy(isWritten: false) }
        expect(rig.durableCount, equals: 1)
        rig.tick(milliseconds: isRefused ? 1 : 100)
        rig.finishRequest()
        expect(rig.durableCount, equals: 2)
    }

    @Test("nothing overlaps before the feature version allows it")
    func olderReleases() throws {
        var rig = try OverlapRig(seed: 1)
        rig.wal.allowsOverlap = false
        for _ in 0..<2 {
            rig.add(byteCount: 100)
            rig.flush()
        }
        expect(rig.overlapCount, equals: 0)
    }

    @Test("a start on a full disk keeps a copy although it trims the segment")
    func trimming() throws {
        var rig = try overlapping()
        rig.finishCopy()
        rig.finishRequest()
        try rig.crash(powerCut: true)
        expect(rig.restoredCount, equals: 1)
        expect(rig.wal.flush(now: rig.now, into: &rig.requests) == nil)
        rig.requests.removeAll()
        rig.wal.segmentRefused(now: rig.now)
        rig.tick(milliseconds: 200)
        while true { if case .trim = rig.disk.step() { break } }
        try rig.crash(powerCut: true)
    }

    @Test("nothing overlaps in a makeshift segment, even when the disk has room again")
    func makeshift() throws {
        var rig = try OverlapRig(seed: 1)
        try rig.crash(powerCut: false)
        expect(rig.wal.flush(now: rig.now, into: &rig.requests) == nil)
        rig.disk.accept(&rig.requests)
        while !rig.disk.queue.isEmpty { rig.finishRequest(isFull: true) }
        rig.tick(milliseconds: 200)
        rig.open()
        for _ in 0..<10 {
            rig.tick(milliseconds: 1000)
            while !rig.disk.queue.isEmpty { rig.finishRequest() }
        }
        expect(!rig.wal.isFull)
        expect(try require(rig.wal.active).byteCount < 32 << 10)
        for _ in 0..<2 {
            rig.add(byteCount: 10)
            rig.flush()
        }
        expect(rig.overlapCount, equals: 0)
    }

    @Test("a copy that hangs stops periodic writes, as a hung fsync does")
    func overdueCopy() {
        var background = BackgroundSync()
        background.notePeriodicEntry()
        let late = Instant.zero.advanced(milliseconds: WALLimits.syncIntervalMilliseconds)
        background.tick(isSynced: false, copyingSince: .zero, now: late)
        expect(background.isOverdue)
        background.tick(isSynced: false, copyingSince: nil, now: late)
        expect(!background.isOverdue)
    }

    @Test("keeps what is durable, through crashes and segments")
    func randomLives() throws {
        var (overlapCount, restoredCount) = (0, 0)
        for seed in 0..<40 as Range<UInt64> {
            var rig = try OverlapRig(seed: seed)
            for _ in 0..<1000 { try rig.step() }
            overlapCount += rig.overlapCount
            restoredCount += rig.restoredCount
        }
        expect(overlapCount, above: 1000)
        expect(restoredCount, above: 30)
    }

    @Test(
        "finds a planted bug", arguments: [WALFault.batchKeptBehindTornOne, .overlapSlotsIgnored])
    func plantedBug(fault: WALFault) throws {
        var found = 0
        for seed in 0..<10 as Range<UInt64> {
            var rig = try OverlapRig(seed: seed, fault: fault)
            do { for _ in 0..<1000 { try rig.step() } } catch { found += 1 }
        }
        expect(found, above: 5)
    }
}
