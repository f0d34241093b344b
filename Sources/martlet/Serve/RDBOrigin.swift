import EventLoop
import Glibc

/// Tells the RDB file that the node last saved or imported from one that was put in its place, which may be the only copy of its data.
struct RDBOrigin {
    private let path: String
    private let recordPath: String
    /// The fingerprint of the file at startup; `nil` if there was none.
    private let initial: [UInt8]?

    init(path: String, dataDirectory: String) {
        self.path = path
        recordPath = dataDirectory + "/rdb-fingerprint"
        initial = try? Self.fingerprint(of: path)
    }

    /// Files that appear after startup don't count, because nodes may save to one directory.
    var isForeign: Bool {
        guard let initial, (try? Self.fingerprint(of: path)) == initial else { return false }
        return (try? FileSystem.read(recordPath)) != initial
    }

    /// Whether the record names the file that was there at startup. With `rdbchecksum no`, it can't tell files of one size apart.
    var isRecordedByChecksum: Bool {
        guard let initial, initial.suffix(8).contains(where: { $0 != 0 }) else { return false }
        return (try? FileSystem.read(recordPath)) == initial
    }

    /// Whether the node has recorded another file than the present one.
    var contradictsRecord: Bool {
        guard let record = try? FileSystem.read(recordPath) else { return false }
        return (try? Self.fingerprint(of: path)) != record
    }

    /// Whether the present file is the one that the node last saved or imported.
    var isOwn: Bool { (try? FileSystem.exists(recordPath)) == true && !contradictsRecord }

    /// A failure only makes the next start treat the file as foreign.
    func recordAsOwn(_ file: String) {
        guard let fingerprint = try? Self.fingerprint(of: file) else { return }
        try? FileSystem.replace(recordPath, with: fingerprint)
    }

    /// The size and the trailing checksum, which survive copying.
    private static func fingerprint(of path: String) throws -> [UInt8]? {
        let file = try File(path, O_RDONLY | O_NONBLOCK)
        let size = try file.byteCount()
        guard size >= 8 else { return nil }
        return try Array("\(size) ".utf8) + file.read(8, at: size - 8)
    }
}
