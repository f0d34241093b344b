import Expectations
import Journal
import Primitives
import Testing

@Suite("Journal on a full disk")
struct FullDiskTests {
    private let group = GroupID(1)
    private var now = Moment(boot: .zero, wallMilliseconds: 1_000_000)
    private var requests: [DiskRequest] = []
    private var lastIndex: UInt64 = 0
    private var wal: WriteAheadLog

    /// A WAL that is open, has one group, and segments of 8 KiB.
    init() throws {
        wal = try WriteAheadLog.recover(
            from: MemoryDisk(seed: 1), settings: WALSettings(segmentByteCount: 8192),
            bootID: 1, seed: 2, now: now
        ).wal
        wal.append(.groupCreated(group, ReplicaID(1), Configuration(voters: [])))
        _ = wal.flushMakingFiles(now: now, into: &requests)
        complete()
        expect(wal.isOpen)
    }

    private mutating func complete() {
        while !requests.isEmpty {
            requests.removeFirst()
            wal.completed(into: &requests)
        }
    }

    private mutating func append(byteCount: Int) {
        lastIndex += 1
        wal.append(
            .entry(
                group,
                LogEntry(
                    term: Term(1), index: LogIndex(lastIndex), kind: .command, stamp: 0,
                    payload: [UInt8](repeating: 0, count: byteCount))))
    }

    /// The record of a snapshot of all that there is.
    private func snapshot() -> WALRecord {
        .snapshot(
            group,
            SnapshotMetadata(
                index: LogIndex(lastIndex), term: Term(1),
                configuration: Configuration(voters: []), stamp: 0))
    }

    private mutating func advance(milliseconds: Int) {
        now.boot = now.boot.advanced(milliseconds: milliseconds)
        wal.tick(now: now, into: &requests)
    }

    /// Fills more than half of the segment, and has no room for the next.
    private mutating func fillHalf() { fill(byteCount: 4000) }

    /// Fills more than a quarter of the segment, and has no room for the next.
    private mutating func fill(byteCount: Int = 2500) {
        append(byteCount: byteCount)
        expect(wal.flush(now: now, into: &requests) != nil)
        expect(requests.last, equals: .createSegment(2, byteCount: 8192))
        complete()
        wal.segmentRefused(now: now)
    }

    @Test("is full until the file that it asks for again is there")
    mutating func asksAgain() {
        fill()
        expect(wal.isFull)
        advance(milliseconds: 199)
        expect(requests.isEmpty)
        advance(milliseconds: 1)
        expect(requests, equals: [.createSegment(2, byteCount: 8192)])
        advance(milliseconds: 1000)
        expect(requests.count, equals: 1, "one at a time")
        complete()
        expect(wal.isFull)
        wal.segmentMade()
        expect(!wal.isFull)
    }

    @Test("writes on into its reserve, and keeps what doesn't fit until there is a file")
    mutating func reserve() {
        fillHalf()
        expect(wal.hasRoomForEntries)
        append(byteCount: 1700)
        expect(wal.flush(now: now, into: &requests), equals: 3)
        complete()
        expect(!wal.hasRoomForEntries, "a quarter is left to votes")
        wal.append(.hardState(group, HardState(term: Term(2), vote: ReplicaID(1))))
        expect(wal.flush(now: now, into: &requests), equals: 4)
        complete()

        append(byteCount: 3000)
        expectNil(wal.flush(now: now, into: &requests))
        expect(wal.awaitsRoom)
        expect(!wal.canFlush)
        expect(requests.isEmpty, "nothing is written to a file that isn't there")
        advance(milliseconds: 200)
        complete()
        wal.segmentMade()
        expect(wal.canFlush)
        expect(wal.flush(now: now, into: &requests), equals: 5)
        expect(requests.contains { if case .write = $0 { true } else { false } })
    }

    @Test("asks for no more than what waits needs, and then for a whole segment again")
    mutating func makeshift() {
        fillHalf()
        append(byteCount: 2000)
        expect(wal.flush(now: now, into: &requests), equals: 3)
        complete()
        append(byteCount: 2500)
        expectNil(wal.flush(now: now, into: &requests))
        expect(!wal.hasRoomForEntries)
        advance(milliseconds: 200)
        let byteCount = wal.makeshiftByteCount
        expect((2500..<8192).contains(byteCount))
        expect(requests, equals: [.createSegment(2, byteCount: byteCount)])
        // What comes meanwhile must fit as well.
        wal.append(.hardState(group, HardState(term: Term(2), vote: ReplicaID(1))))
        complete()
        wal.segmentMade()
        expect(wal.isFull, "there is no whole one")
        expect(wal.flush(now: now, into: &requests), equals: 4)
        expect(requests.contains(.createSegment(3, byteCount: 8192)))
        complete()
        expect(wal.durableBatch, equals: 4)
        expect(wal.lacksRoom)
        wal.segmentMade()
        expect(!wal.isFull && !wal.lacksRoom)
    }

    @Test(
        "uses files in the order of their numbers, whenever they come",
        arguments: 0..<300 as Range<UInt64>)
    mutating func order(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        var (isMaking, last) = (false, UInt64(1))
        for _ in 0..<200 {
            if wal.hasRoomForEntries {
                append(byteCount: [100, 1000, 3000, 7000, 9000][Int(generator.next() % 5)])
            }
            if generator.next() % 3 == 0 { wal.append(snapshot()) }
            if wal.canFlush { _ = wal.flush(now: now, into: &requests) }
            advance(milliseconds: 100)
            while let request = requests.first {
                if case .createSegment = request { isMaking = true }
                if case .write(let segment, _, _, _) = request {
                    expect(segment, atLeast: last)
                    last = segment
                }
                requests.removeFirst()
                wal.completed(into: &requests)
            }
            guard isMaking, generator.next() % 5 < 2 else { continue }
            isMaking = false
            if generator.next() % 2 == 0 {
                wal.segmentMade()
            } else {
                wal.segmentRefused(now: now)
            }
        }
        expect(last, above: 5)
    }

    @Test("entries that are taken in and not written count")
    mutating func openBatch() {
        fill()
        expect(wal.isFull && !wal.lacksRoom)
        append(byteCount: 1500)
        expect(wal.lacksRoom && wal.hasRoomForEntries)
        append(byteCount: 2000)
        expect(wal.lacksRoom && !wal.hasRoomForEntries)
    }

    @Test("does without a new file when an old one gets free")
    mutating func recycles() {
        fillHalf()
        // The next one does fit, and all of the first segment gives way to a snapshot.
        advance(milliseconds: 200)
        complete()
        wal.segmentMade()
        while !requests.contains(.createSegment(3, byteCount: 8192)) {
            complete()
            append(byteCount: 1000)
            expect(wal.flush(now: now, into: &requests) != nil)
        }
        complete()
        wal.segmentRefused(now: now)
        expect(wal.isFull)
        wal.append(snapshot())
        expect(wal.flush(now: now, into: &requests) != nil)
        complete()
        expect(!wal.isFull)
        advance(milliseconds: 1000)
        expect(requests.isEmpty)
    }

    @Test("a batch larger than a segment gets a file of its own, though an older one is free")
    mutating func larger() {
        fillHalf()
        append(byteCount: 2000)
        expect(wal.flush(now: now, into: &requests), equals: 3)
        complete()
        append(byteCount: 2500)
        wal.append(snapshot())
        expectNil(wal.flush(now: now, into: &requests))
        advance(milliseconds: 200)
        complete()
        wal.segmentMade()
        expect(wal.isFull)
        expect(wal.flush(now: now, into: &requests), equals: 4)
        // The first segment is free, while a new one is on its way that there is no room for.
        complete()
        expect(!wal.isFull)
        append(byteCount: 9000)
        expectNil(wal.flush(now: now, into: &requests))
        wal.segmentRefused(now: now)
        expect(wal.isFull && wal.lacksRoom)
        advance(milliseconds: 200)
        let isAskedFor = requests.contains { request in
            if case .createSegment(_, wal.makeshiftByteCount) = request { true } else { false }
        }
        expect(isAskedFor)
        complete()
        wal.segmentMade()
        expect(wal.flush(now: now, into: &requests), equals: 5)
    }

    @Test("a batch counts only once there was room for the head that names its segment")
    mutating func head() throws {
        append(byteCount: 7000)
        _ = wal.flushMakingFiles(now: now, into: &requests)
        append(byteCount: 7000)
        complete()
        let batch = try require(wal.flushMakingFiles(now: now, into: &requests))
        while let request = requests.first, !isHead(request) {
            requests.removeFirst()
            wal.completed(into: &requests)
        }
        let head = requests.removeFirst()
        wal.headRefused(now: now)
        // What was asked for behind it is done.
        complete()
        expect(wal.isFull)
        expect(wal.durableBatch, below: batch)
        expect(!wal.canFlush)
        advance(milliseconds: 200)
        expect(requests, equals: [head])
        expect(wal.isFull)
        complete()
        expect(!wal.isFull)
        expect(wal.durableBatch, equals: batch)
        expect(wal.canFlush)
    }

    @Test(
        "begins a log again and again on a disk without room, in what the last segment hasn't used")
    func starts() throws {
        var disk = MemoryDisk(seed: 3)
        for start in 0..<50 as Range<UInt64> {
            let recovery = try WriteAheadLog.recover(
                from: disk, settings: WALSettings(segmentByteCount: 1 << 20), bootID: 1,
                seed: start, now: now)
            var (wal, now, requests) = (recovery.wal, now, [DiskRequest]())
            expect(recovery.groups.map(\.group), equals: (start == 0 ? [] : [group]))
            expect(recovery.report.corruptions.isEmpty)
            if start == 0 {
                wal.append(.groupCreated(group, ReplicaID(1), Configuration(voters: [])))
            }
            // Others take whatever room is left between two starts.
            var free = start == 0 ? 1 << 20 : 0
            // Some are killed when their segment is there, and nothing is in it yet.
            let isKilled = start % 3 == 2
            var hasSegment = false
            for _ in 0..<100 where !wal.isOpen && !(isKilled && hasSegment) {
                if wal.canFlush { _ = wal.flush(now: now, into: &requests) }
                while !requests.isEmpty {
                    let request = requests.removeFirst()
                    if case .trim(let segment, let offset) = request {
                        free += try disk.read(.segment(segment)).count - offset
                    }
                    if case .createSegment(_, let byteCount) = request {
                        wal.completed(into: &requests)
                        guard byteCount <= free else {
                            wal.segmentRefused(now: now)
                            continue
                        }
                        free -= byteCount
                        disk.execute(request)
                        wal.segmentMade()
                        hasSegment = true
                    } else {
                        disk.execute(request)
                        wal.completed(into: &requests)
                    }
                }
                now.boot = now.boot.advanced(milliseconds: 200)
                wal.tick(now: now, into: &requests)
            }
            let isOpen = wal.isOpen
            expect(isOpen || isKilled && hasSegment, "start \(start)")
        }
    }

    private func isHead(_ request: DiskRequest) -> Bool {
        if case .writeHead = request { true } else { false }
    }
}
