import EventLoop
import Glibc

/// An RDB file, an AOF or an AOF directory that Redis may have written.
struct RedisFile {
    /// Covers the auxiliary fields, which include the time of the save, and the checksum.
    private static let sampleByteCount = 4096
    private static let headerByteCount = 9
    private static let auxiliaryOpcode: UInt8 = 0xFA

    let path: String
    /// Identifies the contents, and survives copying.
    let fingerprint: String
    /// In seconds since 1970, by the file's own field `ctime`.
    private let savedSecond: Int?
    private let modifiedNanoseconds: Int

    /// Returns `nil` for a file that Martlet has saved or exported, and for one that a mistaken `dbfilename` names.
    init?(rdb path: String) {
        let head = Self.sample(of: path).head
        if head.starts(with: "REDIS".utf8) || head.starts(with: "VALKEY".utf8) {
            // Redis has begun with auxiliary fields since 3.2. An export has none, and a later format version.
            let isExport =
                head.dropFirst(Self.headerByteCount).first != Self.auxiliaryOpcode
                && !head.starts(with: "REDIS000".utf8)
            if isExport || RDBSaver.hasSaved(path) { return nil }
        } else if !path.hasSuffix(".rdb") || Self.facts(of: path).st_size == 0 {
            return nil
        }
        // The name's length, the name, and the encoding of a 32-bit integer.
        let field = [Self.auxiliaryOpcode, 5] + Array("ctime".utf8) + [0xC2]
        let second = head.firstRange(of: field).map { range in
            head[range.upperBound...].prefix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
        }
        self.init(path, parts: [path], savedSecond: second)
    }

    init(aof path: String) {
        let parts = (try? FileSystem.names(in: path))?.map { path + "/" + $0 }
        self.init(path, parts: parts ?? [path], savedSecond: nil)
    }

    private init(_ path: String, parts: [String], savedSecond: Int?) {
        self.path = path
        self.savedSecond = savedSecond
        modifiedNanoseconds = parts.compactMap(Self.modificationTime).max() ?? 0
        // FNV-1a. A CRC-64 would cancel against the file's own, and be equal for all small files of one size.
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for part in parts {
            let (head, tail) = Self.sample(of: part)
            let bytes = Array("\(Self.facts(of: part).st_size) ".utf8) + head + tail
            for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        }
        fingerprint = String(hash, radix: 16)
    }

    /// Copying resets the modification time, so that decides only where the contents can't.
    func wasWritten(after nanoseconds: Int) -> Bool {
        let second = nanoseconds / 1_000_000_000
        if let savedSecond, savedSecond != second { return savedSecond > second }
        return modifiedNanoseconds > nanoseconds
    }

    /// In nanoseconds since 1970; `nil` without a file.
    static func modificationTime(of path: String) -> Int? {
        let time = facts(of: path).st_mtim
        let (whole, overflows) = time.tv_sec.multipliedReportingOverflow(by: 1_000_000_000)
        return time.tv_sec == 0 ? nil : overflows ? .max : whole &+ time.tv_nsec
    }

    /// All zero without a file.
    private static func facts(of path: String) -> stat {
        var facts = stat()
        _ = unsafe stat(path, &facts)
        return facts
    }

    /// Empty for an unreadable file, which is then known by its size alone.
    private static func sample(of path: String) -> (head: [UInt8], tail: [UInt8]) {
        do throws(SystemError) {
            let file = try File(path, O_RDONLY | O_NONBLOCK)
            let start = max(0, try file.byteCount() - sampleByteCount)
            return (
                try file.read(sampleByteCount, at: 0), try file.read(sampleByteCount, at: start)
            )
        } catch {
            return ([], [])
        }
    }
}
