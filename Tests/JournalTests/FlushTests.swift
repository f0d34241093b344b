import Expectations
import Journal
import Primitives
import Testing

@Suite("Journal's flushes")
struct FlushTests {
    private let group = GroupID(1)
    private let now = Moment(boot: .zero, wallMilliseconds: 1_000_000)

    /// A WAL that is open and has one group.
    private func open(_ durability: Durability, segmentByteCount: Int = 8192) throws
        -> WriteAheadLog
    {
        var wal = try WriteAheadLog.recover(
            from: MemoryDisk(seed: 1),
            settings: WALSettings(segmentByteCount: segmentByteCount, durability: durability),
            bootID: 1, seed: 2, now: now
        ).wal
        wal.append(.groupCreated(group, ReplicaID(1), Configuration(voters: [])))
        var requests: [DiskRequest] = []
        _ = wal.flushMakingFiles(now: now, into: &requests)
        expect(!wal.isOpen)
        while !requests.isEmpty {
            requests.removeFirst()
            wal.completed(into: &requests)
        }
        expect(wal.isOpen)
        return wal
    }

    private func entry(_ index: UInt64, _ kind: EntryKind, byteCount: Int = 10) -> WALRecord {
        .entry(
            group,
            LogEntry(
                term: Term(1), index: LogIndex(index), kind: kind, stamp: 0,
                payload: [UInt8](repeating: 0, count: byteCount)))
    }

    private func isSynced(_ request: DiskRequest?) -> Bool? {
        guard case .write(_, _, _, let sync) = request else { return nil }
        return sync
    }

    @Test("in periodic mode plain entries are written, and synced once a second")
    func periodic() throws {
        var wal = try open(.periodic)
        var requests: [DiskRequest] = []
        wal.append(entry(1, .command))
        expect(wal.flushMakingFiles(now: now, into: &requests), equals: 2)
        expect(isSynced(requests.first), equals: false)
        expect(!wal.canFlush)
        requests.removeAll()
        wal.completed(into: &requests)
        expect(wal.durableBatch, equals: 2)

        var later = now
        later.boot = now.boot.advanced(milliseconds: 999)
        wal.tick(now: later, into: &requests)
        expect(requests.isEmpty)
        later.boot = now.boot.advanced(milliseconds: 1000)
        wal.tick(now: later, into: &requests)
        wal.tick(now: later, into: &requests)
        expect(requests, equals: [.sync(segment: 1)])
    }

    @Test("in periodic mode 4 MiB are synced before the second is over")
    func periodicMuch() throws {
        var wal = try open(.periodic, segmentByteCount: 64 << 20)
        var requests: [DiskRequest] = []
        var syncedAfter: [UInt64] = []
        for index in 1...7 as ClosedRange<UInt64> {
            wal.append(entry(index, .command, byteCount: 3 << 19))
            _ = wal.flushMakingFiles(now: now, into: &requests)
            wal.tick(now: now, into: &requests)
            wal.tick(now: now, into: &requests)
            while !requests.isEmpty {
                let request = requests.removeFirst()
                if request == .sync(segment: 1) { syncedAfter.append(index) }
                wal.completed(into: &requests)
            }
        }
        expect(syncedAfter, equals: [3, 6])
    }

    @Test("in periodic mode a promise is synced at once")
    func periodicPromises() throws {
        let promises: [WALRecord] = [
            .hardState(group, HardState(term: Term(2), vote: nil)), .caughtUp(group), .cleanStop,
            .truncation(group, after: LogIndex(1)), entry(2, .configuration), entry(1, .command),
            .groupRemoved(group),
            .groupCreated(GroupID(2), ReplicaID(1), Configuration(voters: [])),
        ]
        for promise in promises {
            var wal = try open(.periodic)
            var requests: [DiskRequest] = []
            wal.append(entry(1, .command))
            _ = wal.flushMakingFiles(now: now, into: &requests)
            requests.removeAll()
            wal.completed(into: &requests)
            wal.append(promise)
            _ = wal.flushMakingFiles(now: now, into: &requests)
            expect(isSynced(requests.first), equals: true, "\(promise)")
        }
    }

    @Test("a journal that was there has a spare segment a while after its start, a new one hasn't")
    func makesSpareAfterStart() throws {
        var disk = MemoryDisk(seed: 1)
        let settings = WALSettings(segmentByteCount: 8192)
        for spare in [nil, 3] as [UInt64?] {
            var wal = try WriteAheadLog.recover(
                from: disk, settings: settings, bootID: 1, seed: 2, now: now
            ).wal
            if spare == nil {
                wal.append(.groupCreated(group, ReplicaID(1), Configuration(voters: [])))
                // It keeps the first segment from being the spare.
                wal.append(entry(1, .command))
            }
            var requests: [DiskRequest] = []
            _ = wal.flushMakingFiles(now: now, into: &requests)
            disk.carryOut(&requests, of: &wal)
            var later = now
            later.boot = now.boot.advanced(milliseconds: 9_999)
            wal.tick(now: later, into: &requests)
            expect(requests.isEmpty)
            later.boot = now.boot.advanced(milliseconds: 10_000)
            wal.tick(now: later, into: &requests)
            wal.tick(now: later, into: &requests)
            expect(requests, equals: (spare.map { [.createSegment($0, byteCount: 8192)] } ?? []))
        }
    }

    @Test("segments that get free at once are used again, or given back")
    func keepsFreeSegments() throws {
        for isGivenBack in [false, true] {
            var disk = MemoryDisk(seed: 1)
            var wal = try WriteAheadLog.recover(
                from: disk, settings: WALSettings(segmentByteCount: 8192), bootID: 1, seed: 2,
                now: now
            ).wal
            wal.append(.groupCreated(group, ReplicaID(1), Configuration(voters: [])))
            var requests: [DiskRequest] = []
            var made = 0
            func flush() {
                _ = wal.flushMakingFiles(now: now, into: &requests)
                for case .createSegment in requests { made += 1 }
                disk.carryOut(&requests, of: &wal)
            }
            for index in 1...10 as ClosedRange<UInt64> {
                wal.append(entry(index, .command, byteCount: 5000))
                flush()
            }
            expect(wal.fileCount, equals: 11)
            wal.append(
                .snapshot(
                    group,
                    SnapshotMetadata(
                        index: LogIndex(10), term: Term(1),
                        configuration: Configuration(voters: []),
                        stamp: 0)))
            flush()
            expect(wal.fileCount, equals: 6)
            if isGivenBack {
                wal.giveBackSpares(into: &requests)
                disk.carryOut(&requests, of: &wal)
                expect(wal.fileCount, equals: 3)
            }
            made = 0
            for index in 11...15 as ClosedRange<UInt64> {
                wal.append(entry(index, .command, byteCount: 5000))
                flush()
            }
            expect(made, equals: (isGivenBack ? 3 : 0))
            expect(disk.contents.count, equals: wal.fileCount + 1)
        }
    }

    @Test("the next segment is made when the present one is half full")
    func makesSpare() throws {
        var wal = try open(.sync)
        var requests: [DiskRequest] = []
        wal.append(entry(1, .command, byteCount: 5000))
        _ = wal.flushMakingFiles(now: now, into: &requests)
        expect(requests.last, equals: .createSegment(2, byteCount: 8192))
    }

    @Test("an entry larger than a segment gets a file of its own size")
    func largeEntry() throws {
        var wal = try open(.sync)
        var requests: [DiskRequest] = []
        wal.append(entry(1, .command, byteCount: 20_000))
        _ = wal.flushMakingFiles(now: now, into: &requests)
        expect(requests.first, equals: .createSegment(2, byteCount: 20_480))
        expect(isSynced(requests.dropFirst().first), equals: true)
    }

    @Test("log bytes of a group are counted from its last snapshot on")
    func countsLogBytes() throws {
        var wal = try open(.sync)
        var requests: [DiskRequest] = []
        for index in 1...4 as ClosedRange<UInt64> { wal.append(entry(index, .command)) }
        _ = wal.flushMakingFiles(now: now, into: &requests)
        expect(wal.logByteCount(of: group), equals: 4 * 54)
        requests.removeAll()
        wal.completed(into: &requests)
        wal.append(
            .snapshot(
                group,
                SnapshotMetadata(
                    index: LogIndex(3), term: Term(1), configuration: Configuration(voters: []),
                    stamp: 0)))
        _ = wal.flushMakingFiles(now: now, into: &requests)
        expect(wal.logByteCount(of: group), equals: 54)
    }
}
