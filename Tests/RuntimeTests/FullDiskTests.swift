import EventLoop
import Expectations
import Glibc
import Journal
import Primitives
import Synchronization
import Testing

@testable import Runtime

@Suite("A journal's files on a full disk") struct FullDiskTests {
    @Test("a head takes its room once and for all") func head() throws {
        let temporary = try TemporaryDirectory()
        let path = temporary.path + "/journal"
        try FileSystem.makeDirectory(path)
        let directory = WALDirectory(path: path)
        for number: UInt8 in 1...3 {
            expect(directory.perform(.writeHead([number, number])), equals: .done)
            try expect(directory.read(.head), equals: [number, number])
        }
        // The second file is the one before: what exchanges the two makes none.
        try expect(FileSystem.read(path + ".head.tmp"), equals: [2, 2])
        try expect(FileSystem.names(in: temporary.path).count, equals: 3)
    }

    @Test("a segment that can't be made fails what it was made for, and leaves nothing")
    func segment() throws {
        let temporary = try TemporaryDirectory()
        let directory = WALDirectory(path: temporary.path)
        let outcomes = Mutex<[DiskOutcome]>([])
        directory.whenSegmentMade { outcome in outcomes.withLock { $0.append(outcome) } }
        expect(directory.perform(.createSegment(1, byteCount: 4096)), equals: .done)
        directory.finish()
        // A directory in the place of the file: no root may write to that.
        try FileSystem.makeDirectory(temporary.path + "/segment.tmp")
        expect(directory.perform(.createSegment(2, byteCount: 4096)), equals: .done)
        directory.finish()
        let failure = DiskOutcome.failed(
            code: EISDIR, operation: "open \(temporary.path)/segment.tmp")
        expect(outcomes.withLock { $0 }, equals: [.done, failure])
        expect(
            directory.perform(.sync(segment: 1)), equals: failure, "nothing is done after a failure"
        )
    }
}
