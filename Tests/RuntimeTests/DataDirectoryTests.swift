import EventLoop
import Expectations
import Glibc
import Testing

@testable import Runtime

@Suite struct DataDirectoryTests {
    @Test("a new folder gets as many journals as asked for, and keeps that number")
    func layout() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/data"
        do {
            let first = try DataDirectory(path: path, walCount: 2)
            expect(first.walCount, equals: 2)
            expectNil(first.identity)
            expect(try FileSystem.exists(first.walPath(1)))
        }
        let again = try open(path, walCount: 5)
        expect(again.walCount, equals: 2)
        expect(try !FileSystem.exists(again.walPath(2)))
    }

    @Test("a folder in use is refused with the other process's id")
    func inUse() throws {
        let directory = try TemporaryDirectory()
        let first = try DataDirectory(path: directory.path, walCount: 1)
        let expected = StartError.directoryInUse(path: directory.path, process: getpid())
        #expect(throws: expected) { try DataDirectory(path: directory.path, walCount: 1) }
        expect(first.walCount, equals: 1)
        expect("\(expected)".contains("is in use by process \(getpid())"))
    }

    @Test("an identity without its journal is refused")
    func lostWAL() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/data"
        do {
            let first = try DataDirectory(path: path, walCount: 1)
            try FileSystem.replace(first.identityPath, with: [1])
        }
        try expect(open(path).identity, equals: [1])
        unsafe expect(rmdir(path + "/journal-0"), equals: 0)
        let error = #expect(throws: StartError.self) { try open(path) }
        expect("\(try require(error))".contains("journal-0 is missing"))
    }

    @Test("a layout that omits a journal is refused")
    func omittedWAL() throws {
        let directory = try TemporaryDirectory()
        let path = directory.path + "/data"
        do {
            let first = try DataDirectory(path: path, walCount: 3)
            try FileSystem.replace(first.identityPath, with: [1])
        }
        try FileSystem.replace(path + "/layout", with: Array("martlet-data 1\njournals 2\n".utf8))
        let error = #expect(throws: StartError.self) { try open(path) }
        expect("\(try require(error))".contains("journal-2 exists"))
    }

    @Test("a folder that can't be made is refused")
    func unusable() throws {
        let error = #expect(throws: StartError.self) {
            try DataDirectory(path: "/proc/martlet", walCount: 1)
        }
        expect("\(try require(error))".contains("can't be used: make folder /proc/martlet"))
    }

    @Test(
        "layouts that this version can't read are refused",
        arguments: [
            ("martlet-data 2\njournals 1\n", "newer version"), ("hello\n", "not one of Martlet's"),
            ("martlet-data 1\njournals 0\n", "number of journals"), ("", "not one of Martlet's"),
        ])
    func layouts(text: String, complaint: String) throws {
        let directory = try TemporaryDirectory()
        try FileSystem.replace(directory.path + "/layout", with: Array(text.utf8))
        let error = #expect(throws: StartError.self) {
            try DataDirectory(path: directory.path, walCount: 1)
        }
        expect("\(try require(error))".contains(complaint))
    }

    @Test("journals without an identity are refused")
    func lostIdentity() throws {
        let directory = try TemporaryDirectory()
        do {
            let data = try DataDirectory(path: directory.path, walCount: 1)
            try FileSystem.replace(data.walPath(0) + "/segment-x", with: [1])
        }
        let error = #expect(throws: StartError.self) { try open(directory.path) }
        expect("\(try require(error))".contains("identity is missing"))
    }

    /// Opens a directory that was closed: while another test starts a process, that has its lock too, for a moment.
    private func open(_ path: String, walCount: Int = 1) throws -> DataDirectory {
        for _ in 0..<60_000 {
            do {
                return try DataDirectory(path: path, walCount: walCount)
            } catch .directoryInUse {
                usleep(1000)
            }
        }
        return try DataDirectory(path: path, walCount: walCount)
    }
}
