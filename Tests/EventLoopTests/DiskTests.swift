import EventLoop
import Expectations
import Glibc
import Testing

@Suite struct DiskTests {
    private enum Request: Sendable {
        case create(String, zeroCount: Int)
        case write(String, at: Int, [UInt8])
        case rename(String, to: String)
        case remove(String)
    }

    private static func perform(_ request: Request, in directory: String) -> String {
        do throws(SystemError) {
            switch request {
            case .create(let name, let zeroCount):
                let file = try File(directory + "/" + name, O_RDWR | O_CREAT | O_EXCL)
                try file.fillWithZeros(zeroCount)
                try file.sync()
                return "created \(name)"
            case .write(let name, let offset, let bytes):
                let file = try File(directory + "/" + name, O_RDWR)
                try file.write(bytes, at: offset)
                try file.syncData()
                return "wrote \(name)"
            case .rename(let name, let newName):
                try FileSystem.renameDurably(directory + "/" + name, to: directory + "/" + newName)
                return "renamed \(name)"
            case .remove(let name):
                try FileSystem.remove(directory + "/" + name)
                return "removed \(name)"
            }
        } catch {
            return error.reason
        }
    }

    @Test("requests are performed in order and reported in that order")
    func order() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path
        var outcomes: [String] = []
        try runLoop { loop in
            let disk = try DiskThread<Request, String>(
                name: "disk", loop: loop, perform: { Self.perform($0, in: path) },
                completed: { batch in
                    outcomes += batch
                    if outcomes.count == 6 { loop.stop() }
                })
            disk.submit(.create("a", zeroCount: 3_000_000))
            disk.submit(.write("a", at: 10, [1, 2, 3]))
            disk.submit(.rename("a", to: "b"))
            disk.submit(.write("a", at: 0, [4]))
            disk.submit(.write("b", at: 2_999_999, [5, 6]))
            disk.submit(.remove("absent"))
            expect(disk.outstandingCount, equals: 6)
        }
        expect(
            outcomes,
            equals: [
                "created a", "wrote a", "renamed a", "no such file or directory", "wrote b",
                "removed absent",
            ])
        let bytes = try FileSystem.read(path + "/b")
        expect(bytes.count, equals: 3_000_001)
        expect(bytes[9..<14], equals: [0, 1, 2, 3, 0])
        expect(bytes.suffix(2), equals: [5, 6])
    }

    @Test(
        "a file is read over what was read before, whatever their lengths",
        arguments: [0, 1, 5000])
    func readOver(byteCount: Int) throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/a"
        let contents = (0..<byteCount).map { UInt8(truncatingIfNeeded: $0) }
        try FileSystem.replace(path, with: contents)
        for before in [0, 1, 4999, 5000, 5001] {
            var bytes = [UInt8](repeating: 0xFF, count: before)
            try FileSystem.read(path, into: &bytes)
            expect(bytes, equals: contents)
        }
        var status: [UInt8] = []
        try FileSystem.read("/proc/self/status", into: &status)
        expect(status.starts(with: Array("Name:".utf8)))
    }

    @Test("finishing performs what was submitted and reports no more")
    func finish() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path
        var outcomes: [String] = []
        try runLoop { loop in
            let disk = try DiskThread<Request, String>(
                name: "disk", loop: loop, perform: { Self.perform($0, in: path) },
                completed: { outcomes += $0 })
            for number in 0..<20 { disk.submit(.create("\(number)", zeroCount: 10)) }
            disk.finish()
            loop.stop()
        }
        expect(outcomes.isEmpty)
        try expect(FileSystem.names(in: path).count, equals: 20)
    }

    @Test("a replaced file holds the new bytes and leaves nothing else behind")
    func replace() throws {
        let directory = try TemporaryDirectory()
        let file = directory.path + "/identity"
        try FileSystem.replace(file, with: [1, 2, 3])
        try FileSystem.replace(file, with: [4])
        try expect(FileSystem.read(file), equals: [4])
        try expect(FileSystem.names(in: directory.path), equals: ["identity"])
    }

    @Test("a lock is held by one and free again when its file is closed")
    func lock() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/LOCK"
        do {
            let first = try File(path, O_RDWR | O_CREAT)
            let second = try File(path, O_RDWR | O_CREAT)
            expect(try first.lock())
            expect(try !second.lock())
        }
        let third = try File(path, O_RDWR | O_CREAT)
        // While another test starts a process, that has the lock too, for a moment.
        var isLocked = false
        for _ in 0..<60_000 where !isLocked {
            isLocked = try third.lock()
            if !isLocked { usleep(1000) }
        }
        expect(isLocked)
    }

    @Test("folders are made with those above them")
    func directories() throws {
        let directory = try TemporaryDirectory()
        try FileSystem.makeDirectory(directory.path + "/a/b")
        try FileSystem.makeDirectory(directory.path + "/a/b")
        expect(try FileSystem.exists(directory.path + "/a/b"))
        try FileSystem.removeDirectory(directory.path + "/a/b")
        try FileSystem.removeDirectory(directory.path + "/a")
        try expect(FileSystem.names(in: directory.path), equals: [])
    }

    @Test("what the system refuses says what was tried and why")
    func errors() {
        let error = #expect(throws: SystemError.self) { try FileSystem.read("/proc/absent") }
        expect(error?.description, equals: "open /proc/absent: no such file or directory")
    }
}
