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

    @Test("have the last configuration that was not truncated") func configuration() throws {
        func voters(_ count: UInt64) -> Configuration {
            Configuration(
                voters: (1...count).map { Member(replica: ReplicaID($0), node: NodeID($0)) })
        }
        func change(at index: UInt64, to count: UInt64) -> WALRecord {
            var payload: [UInt8] = []
            voters(count).encode(into: &payload)
            let entry = LogEntry(
                term: Term(1), index: LogIndex(index), kind: .configuration, stamp: 7,
                payload: payload)
            return .entry(GroupID(1), entry)
        }
        let now = Moment(boot: .zero, wallMilliseconds: 1)
        var wal = try WriteAheadLog.recover(
            from: MemoryDisk(seed: 1), settings: WALSettings(segmentByteCount: 4096), bootID: 1,
            seed: 1, now: now
        ).wal
        for record: WALRecord in [
            .groupCreated(GroupID(1), ReplicaID(1), voters(1)), change(at: 1, to: 3),
            change(at: 2, to: 5), .truncation(GroupID(1), after: LogIndex(1)),
        ] { wal.append(record) }
        var (requests, scan) = ([DiskRequest](), HistoryScan())
        _ = wal.flushMakingFiles(now: now, into: &requests)
        for case .write(let sequence, 0, let bytes, _) in requests {
            try scan.read(sequence, bytes: bytes)
        }
        expect(scan.ends.map(\.end.configuration), equals: [voters(3)])
    }
}
