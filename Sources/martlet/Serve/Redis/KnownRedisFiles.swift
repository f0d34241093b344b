import EventLoop
import Glibc
import Primitives
import Topology

/// The file `redis-files` of a data directory: the fingerprints of Redis's files that the node has imported or started beside.
///
/// Any other file of Redis may hold writes that the node lacks. Without that record, as in the directories of 0.4.0, a file counts as known
/// if it was written before the node last ran.
struct KnownRedisFiles {
    private static let name = "redis-files"

    private let directory: String
    private let fingerprints: [String]?

    init(dataDirectory: String) {
        directory = dataDirectory
        fingerprints = Self.lines(of: dataDirectory + "/" + Self.name)
    }

    /// Lets a node start beside a file that `martlet import` has read from its data directory into its own cluster. Does nothing otherwise.
    static func add(imported path: String, into clusterID: String) {
        guard let imported = RedisFile(rdb: path) else { return }
        let directory = path.lastIndex(of: "/").map { path[...$0] } ?? ""
        guard let bytes = try? FileSystem.read(String(directory) + "identity"),
            let identity = try? NodeIdentity(decoding: bytes, clusterName: nil),
            case .member(let membership) = identity.phase,
            membership.clusterID.description == clusterID
        else { return }
        // In place, so that the record keeps its owner. After a failure, the next start asks for the file to be renamed.
        do throws(SystemError) {
            let record = try File(String(directory) + name, O_WRONLY | O_NONBLOCK | O_NOFOLLOW)
            try record.write(Array((imported.fingerprint + "\n").utf8), at: record.byteCount())
            try record.sync()
        } catch {}
    }

    func contains(_ file: RedisFile) -> Bool {
        if let fingerprints { return fingerprints.contains(file.fingerprint) }
        let origin = RDBOrigin(path: file.path, dataDirectory: directory)
        if origin.isRecordedByChecksum { return true }
        // A running node writes the time into this file every minute, if the file system has birth times.
        if let lastRun = Self.lines(of: directory + "/copy-marker")?.first.flatMap({ Int($0) }) {
            return !file.wasWritten(after: lastRun)
        }
        // Each start writes the lock file. So does copying, which hides a newer file: the node's own record counts for more.
        if origin.contradictsRecord { return false }
        return RedisFile.modificationTime(of: directory + "/LOCK").map {
            !file.wasWritten(after: $0)
        } ?? false
    }

    /// Writes nothing if the record is current, so that a node can restart on a full disk.
    func replace(with files: [RedisFile]) throws(SystemError) {
        let wanted = files.map(\.fingerprint)
        guard wanted != fingerprints else { return }
        try FileSystem.makeDirectory(directory)
        try FileSystem.replace(
            directory + "/" + Self.name, with: wanted.flatMap { Array(($0 + "\n").utf8) })
    }

    private static func lines(of path: String) -> [String]? {
        (try? FileSystem.read(path)).map {
            String(decoding: $0, as: UTF8.self).split(separator: "\n").map(String.init)
        }
    }
}
