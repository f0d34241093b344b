import EventLoop
import Expectations
import Glibc
import Journal
import Primitives
import Testing

@testable import Runtime

@Suite struct SnapshotDirectoryTests {
    private static let group = GroupID(3)
    private static let snapshot = WALFile.snapshot(group, LogIndex(40))
    private static let partial = WALFile.partialSnapshot(group, LogIndex(40))

    private static func append(_ bytes: [UInt8]) -> SnapshotRequest {
        .append(group, LogIndex(40), bytes: bytes)
    }

    @Test("a file has its name once it is whole") func writing() throws {
        let temporary = try TemporaryDirectory()
        let directory = SnapshotDirectory(path: temporary.path)
        let wal = WALDirectory(path: temporary.path)
        let index = LogIndex(40)
        expect(directory.perform(.begin(Self.group, index)), equals: .done)
        expect(directory.perform(Self.append([1, 2])), equals: .done)
        expect(directory.perform(.begin(Self.group, index)), equals: .done)
        let large = (0..<1_500_000).map { UInt8(truncatingIfNeeded: $0 / 1000) }
        expect(directory.perform(Self.append([9, 8])), equals: .done)
        expect(directory.perform(Self.append(large)), equals: .done)
        try expect(wal.files(), equals: [Self.partial])
        expect(directory.perform(.finish(Self.group, index)), equals: .done)
        try expect(wal.files(), equals: [Self.snapshot])
        try expect(wal.read(Self.snapshot), equals: [9, 8] + large)
        expect(
            directory.perform(.read(Self.group, index, offset: 1, byteCount: 3)),
            equals: .bytes([8, 0, 0]))
        expect(
            directory.perform(.read(Self.group, index, offset: 1_500_001, byteCount: 30)),
            equals: .bytes([UInt8(truncatingIfNeeded: 1499)]))
    }

    @Test("one that is given up leaves nothing") func givingUp() throws {
        let temporary = try TemporaryDirectory()
        let directory = SnapshotDirectory(path: temporary.path)
        let index = LogIndex(40)
        for request in [
            .begin(Self.group, index), Self.append([1]), .discard(Self.group, index),
            Self.append([2]), .finish(Self.group, index), .discard(Self.group, index),
        ] { expect(directory.perform(request), equals: .done) }
        expect(try FileSystem.names(in: temporary.path).isEmpty)
    }

    @Test("one that is being read is read to its end though it is removed") func reading() throws {
        let temporary = try TemporaryDirectory()
        let directory = SnapshotDirectory(path: temporary.path)
        let index = LogIndex(40)
        for request in [
            .begin(Self.group, index), Self.append([1, 2, 3, 4, 5]), .finish(Self.group, index),
        ] { expect(directory.perform(request), equals: .done) }
        let read = { (offset: Int) in
            directory.perform(.read(Self.group, index, offset: offset, byteCount: 2))
        }
        expect(read(0), equals: .bytes([1, 2]))
        expect(WALDirectory(path: temporary.path).perform(.remove(Self.snapshot)), equals: .done)
        expect(read(2), equals: .bytes([3, 4]))
        expect(read(4), equals: .bytes([5]))
        expect(read(4), equals: .bytes(nil))
    }

    @Test("any number is written at a time, with few files open") func many() throws {
        let temporary = try TemporaryDirectory()
        let directory = SnapshotDirectory(path: temporary.path)
        let index = LogIndex(1)
        let groups = (1...9).map { GroupID($0) }
        var mostOpen = 0
        for group in groups { expect(directory.perform(.begin(group, index)), equals: .done) }
        for part: UInt8 in 1...3 {
            for group in groups {
                let bytes = [part, UInt8(group.rawValue)]
                expect(directory.perform(.append(group, index, bytes: bytes)), equals: .done)
                mostOpen = max(mostOpen, try openFileCount(in: temporary.path))
            }
        }
        for group in groups { expect(directory.perform(.finish(group, index)), equals: .done) }
        expect((1...4).contains(mostOpen))
        for group in groups {
            let number = UInt8(group.rawValue)
            try expect(
                FileSystem.read(
                    temporary.path + "/" + WALFile.snapshot(group, index).name),
                equals: [1, number, 2, number, 3, number])
        }
    }

    /// How many files in a directory this process has open.
    private func openFileCount(in path: String) throws -> Int {
        try FileSystem.names(in: "/proc/self/fd").count { name in
            var target = [CChar](repeating: 0, count: 4096)
            let byteCount = unsafe readlink("/proc/self/fd/" + name, &target, target.count)
            let bytes = target.prefix(max(0, byteCount)).map { UInt8(truncatingIfNeeded: $0) }
            return String(decoding: bytes, as: UTF8.self).hasPrefix(path + "/")
        }
    }

    @Test("a failure is for good") func failure() throws {
        let temporary = try TemporaryDirectory()
        let directory = SnapshotDirectory(path: temporary.path + "/absent")
        let outcome = directory.perform(.begin(Self.group, LogIndex(1)))
        let name = WALFile.partialSnapshot(Self.group, LogIndex(1)).name
        expect(
            outcome,
            equals: .failed(code: ENOENT, operation: "open \(temporary.path)/absent/\(name)"))
        expect(directory.perform(.discard(Self.group, LogIndex(1))), equals: outcome)
    }

    @Test("room is kept on the disk, more or less of it, and is no file of the journal")
    func reserve() throws {
        let temporary = try TemporaryDirectory()
        let directory = SnapshotDirectory(path: temporary.path)
        for byteCount in [3 << 20, 5 << 20, 1 << 20, 0, 2 << 20] {
            let outcome = directory.perform(.reserve(byteCount: byteCount))
            expect(outcome, equals: .reserved(byteCount: byteCount))
            var status = stat()
            unsafe expect(stat(temporary.path + "/snapshot.reserve", &status), equals: 0)
            expect(Int(status.st_blocks) * 512, atLeast: byteCount)
            expect(Int(status.st_blocks) * 512, below: byteCount + 1 << 16)
        }
        // There is room for it as it is; and then not by far.
        expect(
            directory.perform(.giveReserve(byteCount: 1 << 20)),
            equals: .reserved(byteCount: 2 << 20))
        expect(
            directory.perform(.giveReserve(byteCount: 1 << 60)),
            equals: .reserved(byteCount: 2 << 20))
        // More than any disk has.
        expect(
            directory.perform(.reserve(byteCount: 1 << 60)), equals: .reserved(byteCount: 2 << 20))
        expect(try WALDirectory(path: temporary.path).files().isEmpty)
        let reserve = SnapshotReserveFile(path: temporary.path + "/snapshot.reserve")
        expect(reserve.change(to: 10 << 20), equals: 10 << 20)
        expect(reserve.give(5 << 20))
        try expect(FileSystem.read(reserve.path).count, equals: 5 << 20)
        expect(reserve.give(1))
        try expect(FileSystem.read(reserve.path).count, equals: (5 << 20) - (256 << 10))
        expect(reserve.give(5 << 20))
        expect(!reserve.give(1), "there is nothing left")
        // Others write meanwhile: no more than a little of this.
        let large = 512 << 20
        expect(reserve.change(to: large), equals: large)
        let lacking = try FileSystem.freeByteCount(at: temporary.path) + large / 2
        expect((1..<large).contains(reserve.makeRoom(for: lacking)))
    }
}
