import EventLoop
import Expectations
import Foundation
import Glibc
import Journal
import Primitives
import Testing

@testable import Runtime

@Suite struct WALDirectoryTests {
    @Test(
        "requests change the files as their contract says",
        arguments: [SegmentZeros.written, .setAside])
    func requests(zeros: SegmentZeros) throws {
        let temporary = try TemporaryDirectory()
        let directory = WALDirectory(path: temporary.path, zeros: zeros)
        let requests: [DiskRequest] = [
            .createSegment(1, byteCount: 5000),
            .write(segment: 1, offset: 100, bytes: [1, 2, 3], sync: true),
            .createSegment(2, byteCount: 4096),
            .write(segment: 2, offset: 0, bytes: [9], sync: false), .sync(segment: 2),
            .recycleSegment(from: 1, to: 3),
            .write(segment: 3, offset: 101, bytes: [7], sync: true),
            .remove(.segment(2)), .remove(.segment(77)),
        ]
        for request in requests {
            expect(directory.perform(request), equals: .done)
            // What needs a segment is only asked for when the segment is there.
            directory.finish()
        }
        try expect(directory.files().sorted(), equals: [.segment(3)])
        let segment = try directory.read(.segment(3))
        expect(segment.count, equals: 5000)
        expect(segment[99..<104], equals: [0, 1, 7, 3, 0])
        try expect(FileSystem.names(in: temporary.path).count, equals: 1)
    }

    @Test("a write to a segment of an earlier process leaves what is behind it") func evidence()
        throws
    {
        let temporary = try TemporaryDirectory()
        try File(temporary.path + "/" + WALFile.segment(1).name, O_RDWR | O_CREAT)
            .write([UInt8](repeating: 7, count: 8192), at: 0)
        let directory = WALDirectory(path: temporary.path)
        expect(directory.perform(.createSegment(2, byteCount: 8192)), equals: .done)
        directory.finish()
        expect(
            directory.perform(.write(segment: 1, offset: 0, bytes: [1], sync: true)), equals: .done)
        try expect(directory.read(.segment(1))[..<3], equals: [1, 7, 7])
    }

    @Test(
        "a new segment has all its blocks and reads as zeros",
        arguments: [SegmentZeros.written, .setAside])
    func zeros(zeros: SegmentZeros) throws {
        let temporary = try TemporaryDirectory()
        let directory = WALDirectory(path: temporary.path, zeros: zeros)
        expect(directory.perform(.createSegment(1, byteCount: 1 << 20)), equals: .done)
        directory.finish()
        try expect(directory.read(.segment(1)), equals: Array(repeating: 0, count: 1 << 20))
        var status = stat()
        let failure = unsafe stat(temporary.path + "/" + WALFile.segment(1).name, &status)
        expect(failure, equals: 0)
        expect(status.st_size == 1 << 20 && status.st_blocks * 512 >= 1 << 20)
    }

    @Test("what is removed gives its room back soon, though nobody waits for it") func removal()
        throws
    {
        let temporary = try TemporaryDirectory()
        let directory = WALDirectory(path: temporary.path)
        for number in 1...5 as ClosedRange<UInt64> {
            expect(directory.perform(.createSegment(number, byteCount: 1 << 20)), equals: .done)
            directory.finish()
        }
        for number in 1...5 as ClosedRange<UInt64> {
            expect(directory.perform(.remove(.segment(number))), equals: .done)
        }
        expect(try directory.files().isEmpty)
        // A file without a name has its room as long as it is open.
        func openCount() throws -> Int {
            try FileSystem.names(in: "/proc/self/fd").count { name in
                let path = try? FileManager.default.destinationOfSymbolicLink(
                    atPath: "/proc/self/fd/" + name)
                return path?.hasPrefix(temporary.path + "/") == true
            }
        }
        for _ in 0..<1000 where try openCount() > 0 { usleep(10_000) }
        try expect(openCount(), equals: 0)
    }

    @Test("a write to a segment that isn't there fails for good")
    func failure() throws {
        let temporary = try TemporaryDirectory()
        let directory = WALDirectory(path: temporary.path)
        let outcome = directory.perform(.write(segment: 5, offset: 0, bytes: [1], sync: true))
        let path = temporary.path + "/" + WALFile.segment(5).name
        expect(outcome, equals: .failed(code: ENOENT, operation: "open \(path)"))
        expect(directory.perform(.createSegment(5, byteCount: 4096)), equals: outcome)
        try expect(directory.files(), equals: [.suspect], "the next start must know")
    }

    @Test("files that are not the journal's are not listed")
    func foreign() throws {
        let temporary = try TemporaryDirectory()
        try FileSystem.replace(temporary.path + "/notes.txt", with: [1])
        expect(try WALDirectory(path: temporary.path).files().isEmpty)
        let missing = WALDirectory(path: temporary.path + "/absent")
        #expect(throws: DiskFailure.self) { try missing.files() }
    }
}
