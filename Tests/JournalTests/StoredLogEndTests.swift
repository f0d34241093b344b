import Expectations
import Primitives
import Testing

@testable import Journal

@Suite("The ends of stored logs") struct StoredLogEndTests {
    @Test("are those of the replicas, through truncations, copies and crashes", arguments: 1...8)
    func ends(seed: UInt64) throws {
        var life = try WALLife(seed: seed, options: .init(favouritePercent: 80))
        var endCount = 0
        for _ in 0..<20 {
            try life.run(stepCount: 50)
            var scan = HistoryScan()
            for case .segment(let sequence) in try life.disk.files() {
                try scan.read(sequence, bytes: try life.disk.read(.segment(sequence)))
            }
            let sound = life.head.groups.filter { !$0.1.isAmnesiac && $0.1.quarantine == nil }
            expect(scan.ends.map(\.group), equals: sound.map(\.0))
            for (group, end) in scan.ends {
                let model = try require(life.head.groups[group])
                expect(end.replica, equals: model.replica)
                expect(end.index, equals: LogIndex(model.last))
                expect(end.term, equals: model.entries.last?.term ?? model.snapshot?.term ?? .zero)
                endCount += 1
            }
        }
        expect(endCount, above: 10)
    }

    private let group = GroupID(1)

    private func voters(_ count: UInt64) -> Configuration {
        Configuration(voters: (1...count).map { Member(replica: ReplicaID($0), node: NodeID($0)) })
    }

    private func change(at index: UInt64, to count: UInt64) -> WALRecord {
        var payload: [UInt8] = []
        voters(count).encode(into: &payload)
        let entry = LogEntry(
            term: Term(1), index: LogIndex(index), kind: .configuration, stamp: 7, payload: payload)
        return .entry(group, entry)
    }

    /// Scans a segment with the group's creation and a batch for each record, after flipping a bit in the batch of record `corrupt`.
    private func ends(_ records: [WALRecord], corrupt: Int? = nil) throws -> [StoredLogEnd] {
        let now = Moment(boot: .zero, wallMilliseconds: 1)
        var wal = try WriteAheadLog.recover(
            from: MemoryDisk(seed: 1), settings: WALSettings(segmentByteCount: 4096), bootID: 1,
            seed: 1, now: now
        ).wal
        var segment: [UInt8] = []
        let created = WALRecord.groupCreated(group, ReplicaID(1), voters(1))
        for (number, record) in zip((-1)..., [created] + records) {
            wal.append(record)
            var requests: [DiskRequest] = []
            _ = wal.flushMakingFiles(now: now, into: &requests)
            for case .write(_, _, let bytes, _) in requests { segment += bytes }
            if number == corrupt { segment[segment.count - 16] ^= 1 }
            while !requests.isEmpty {
                requests.removeFirst()
                wal.completed(into: &requests)
            }
        }
        var scan = HistoryScan()
        try scan.read(1, bytes: segment)
        return scan.ends.map(\.end)
    }

    @Test("have the last configuration that was not truncated") func configuration() throws {
        let found = try ends([
            change(at: 1, to: 3), change(at: 2, to: 5), .truncation(group, after: LogIndex(1)),
        ])
        expect(found.map(\.configuration), equals: [voters(3)])
    }

    @Test("survive the repeated first snapshot of a split's child") func repeated() throws {
        let birth = WALRecord.snapshot(
            group,
            SnapshotMetadata(index: LogIndex(9), term: Term(1), configuration: voters(3), stamp: 7))
        let found = try ends([birth, change(at: 10, to: 3), birth, change(at: 11, to: 3)])
        expect(found.map(\.index), equals: [LogIndex(11)])
    }

    @Test("precede a torn batch, and are unknown after a corrupt one") func damage() throws {
        let records = [change(at: 1, to: 3), change(at: 2, to: 3), change(at: 3, to: 3)]
        expect(try ends(records, corrupt: 2).map(\.index), equals: [LogIndex(2)])
        expect(try ends(records, corrupt: 1), equals: [])
    }
}
