import EventLoop
import Expectations
import Glibc
import Primitives
import Testing

@Suite struct DirectAppenderTests {
    @Test("a file has all that was appended, and never grows", arguments: 0..<12)
    func appends(seed: Int) throws {
        var generator = SeededGenerator(seed: UInt64(seed))
        let directory = try TemporaryDirectory()
        let path = directory.path + "/file"
        let byteCount = [4096, 5000, 1 << 16, 5 << 20 + 8][seed % 4]
        try File(path, O_RDWR | O_CREAT).fillWithZeros(byteCount)
        let file = try File(path, O_RDWR)
        var appender = DirectAppender()
        var expected: [UInt8] = []
        while expected.count < byteCount {
            let wanted = [
                0, 8, 4096, 4096 - expected.count % 4096, generator.below(byteCount / 2),
            ][generator.below(5)]
            let bytes = [UInt8](
                repeating: UInt8(1 + generator.below(255)),
                count: min(wanted, byteCount - expected.count))
            try appender.write(bytes.span, at: expected.count, to: file)
            expected += bytes
            let isRight =
                try FileSystem.read(path) == expected
                + [UInt8](repeating: 0, count: byteCount - expected.count)
            try require(isRight)
        }
    }

    @Test("zeros take the place of all that a file had", arguments: [8, 4096, 128 << 10, 300_000])
    func zeros(byteCount: Int) throws {
        let directory = try TemporaryDirectory()
        let file = try File(directory.path + "/file", O_RDWR | O_CREAT)
        try file.write([UInt8](repeating: 9, count: byteCount + 5000), at: 0)
        try file.fillWithZeros(byteCount)
        let isRight =
            try FileSystem.read(directory.path + "/file") == [UInt8](repeating: 0, count: byteCount)
        expect(isRight)
    }

    @Test("a write that is no append changes only its own bytes, and so do those behind it")
    func elsewhere() throws {
        let directory = try TemporaryDirectory()
        let file = try File(directory.path + "/file", O_RDWR | O_CREAT)
        try file.write([UInt8](repeating: 9, count: 8192), at: 0)
        var appender = DirectAppender()
        for (offset, byte) in [(0, 1), (5000, 2), (5001, 3), (1, 4)] as [(Int, UInt8)] {
            let bytes = [byte]
            try appender.write(bytes.span, at: offset, to: file)
        }
        let found = try FileSystem.read(directory.path + "/file")
        expect(found[..<2] == [1, 4] && found[4999..<5003] == [9, 2, 3, 9])
    }
}
