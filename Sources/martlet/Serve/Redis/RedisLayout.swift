import Backup
import CommandLineSupport
import EventLoop
import Glibc
import Primitives
import RDB
import Settings

/// Where Redis looks for its files, and what it can load.
///
/// Each start records this in the file `redis-layout`, because a hand-back with other flags would write files that Redis never reads.
struct RedisLayout {
    private static let fileName = "redis-layout"
    /// The value of `dir` if that is the data directory, which may be mounted elsewhere later.
    private static let sameDirectory = "."

    private let dataDirectory: String
    private let recorded: [String: String]
    private let locations: [String: String]
    let rdbPath: String
    let aofPath: String
    let databaseCount: Int?
    /// The newest format that the server which wrote the imported files is known to load.
    let format: RDBFormat?

    init(_ configuration: ServeConfiguration) {
        let (redis, dataDirectory) = (configuration.redis, configuration.settings.dataDirectory)
        let directory = configuration.redisDirectories.last ?? dataDirectory
        let recorded = Self.read(dataDirectory + "/" + Self.fileName)
        let rdbPath = directory + "/" + redis.rdbName
        let aofPath = directory + "/" + redis.aofDirectoryName
        (self.dataDirectory, self.recorded) = (dataDirectory, recorded)
        (self.rdbPath, self.aofPath) = (rdbPath, aofPath)
        locations = [
            "dir": Self.isSame(directory, dataDirectory)
                ? Self.sameDirectory : configuration.rdbLocation?.directory ?? directory,
            "dbfilename": redis.rdbName, "appenddirname": redis.aofDirectoryName,
            "appendfilename": redis.aofName,
        ]
        databaseCount = redis.databaseCount ?? recorded["databases"].flatMap { Int($0) }
        let base = (try? AppendOnlyFiles(aofPath, name: redis.aofName))?.parts.first
        format =
            recorded["format"].flatMap { RDBFormat(rawValue: $0) }
            ?? base.flatMap(Self.format(ofFile:)) ?? Self.format(ofFile: rdbPath)
    }

    /// Writes nothing if the record is current, so that a node can restart on a full disk.
    func record() throws(SystemError) {
        var values = locations
        values["databases"] = databaseCount.map { "\($0)" }
        values["format"] = format?.rawValue
        guard values != recorded else { return }
        let lines = values.map { "\($0.key) \($0.value)\n" }.sorted()
        try FileSystem.replace(
            dataDirectory + "/" + Self.fileName, with: Array(lines.joined().utf8))
    }

    /// Throws if the node last ran with other locations.
    func checkMatchesRecord() throws(CommandFailure) {
        var differences: [String] = []
        for (name, value) in locations {
            guard let former = recorded[name], former != value else { continue }
            if name == "dir", former.hasPrefix("/"), value.hasPrefix("/"),
                Self.isSame(former, value)
            {
                continue
            }
            let isDataDirectory = name == "dir" && former == Self.sameDirectory
            differences.append("--\(name) \(isDataDirectory ? dataDirectory : former)")
        }
        guard differences.isEmpty else {
            throw CommandFailure(
                .settings,
                "the node last ran with \(differences.sorted().joined(separator: " ")). "
                    + "Pass the node's own file and flags, so that Redis finds the data")
        }
    }

    private static func read(_ path: String) -> [String: String] {
        var values: [String: String] = [:]
        let bytes = (try? FileSystem.read(path)) ?? []
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let words = line.split(separator: " ", maxSplits: 1)
            if words.count == 2 { values[String(words[0])] = String(words[1]) }
        }
        return values
    }

    /// A file that `SAVE` has written says nothing about Redis.
    private static func format(ofFile path: String) -> RDBFormat? {
        guard let header = try? File(path, O_RDONLY | O_NONBLOCK).read(9, at: 0),
            !RDBSaver.hasSaved(path)
        else { return nil }
        return RDBFormat(loadedByWriterOf: header)
    }

    private static func isSame(_ first: String, _ second: String) -> Bool {
        var (one, other) = (stat(), stat())
        guard unsafe stat(first, &one) == 0, unsafe stat(second, &other) == 0 else {
            return first == second
        }
        return one.st_dev == other.st_dev && one.st_ino == other.st_ino
    }
}
