import Backup
import CommandLineSupport
import EventLoop
import FoundationEssentials
import Glibc
import Primitives
import RDB
import Runtime
import Settings
import Topology

/// Turns the directory of a stopped standalone node into one of Redis, and deletes nothing.
///
/// Redis gets an RDB file and an AOF with the same contents, since either may be what it loads. The node's files then move into a
/// subdirectory, so that its next start is a new takeover. A marker file keeps the node from starting while only some have moved.
struct HandBack {
    private static let markerName = "hand-back-incomplete"
    private static let archivePrefix = "before-hand-back."

    private let configuration: ServeConfiguration
    private let dataDirectory: String
    private let layout: RedisLayout

    private var rdbPath: String { layout.rdbPath }
    private var aofPath: String { layout.aofPath }

    /// The newest format that the former server is known to load.
    var formerFormat: RDBFormat { layout.format ?? .redis70 }

    init(_ configuration: ServeConfiguration) {
        self.configuration = configuration
        dataDirectory = configuration.settings.dataDirectory
        layout = RedisLayout(configuration)
    }

    static func isIncomplete(in dataDirectory: String) -> Bool {
        FileManager.default.fileExists(atPath: dataDirectory + "/" + markerName)
    }

    /// Exports the data, and replaces the files unless `accept` throws. After an interruption it finishes the earlier run.
    func run(_ options: Exporter.Options, accept: (ExportSummary) throws -> Void) throws {
        let markerPath = dataDirectory + "/" + Self.markerName
        if !Self.isIncomplete(in: dataDirectory) {
            try checkIsStandalone()
            try layout.checkMatchesRecord()
            try checkNoServerRuns()
        }
        try becomeOwner()
        try PrivateNode.locking(dataDirectory) {
            if !Self.isIncomplete(in: dataDirectory) {
                let former = try RedisData(configuration, bootstrapsAlone: true).formerFiles()
                try checkIsReplaceable()
                let log: CredentialWatch.Log = { Console.error("martlet: \($1)") }
                try PrivateNode.run(configuration.settings, holdsFeatureVersion: true, log: log) {
                    node in
                    let archive = unusedArchiveName()
                    try export(from: node, options, accept: accept, replacing: former, archive)
                    try FileSystem.replace(markerPath, with: Array(archive.utf8))
                }
            }
            let archive = String(decoding: try FileSystem.read(markerPath), as: UTF8.self)
            for name in try FileSystem.names(in: dataDirectory) where NodeFiles.contains(name) {
                let path = dataDirectory + "/" + name
                try FileSystem.renameDurably(path, to: Self.prepare(archive, for: path))
            }
            try FileSystem.remove(markerPath)
            try File(dataDirectory, O_RDONLY).sync()
            Console.print(
                "moved the node's files to \(dataDirectory)/\(archive), which you can delete once Redis runs"
            )
            Console.print(
                "start Redis now. If one is running already, end it with SHUTDOWN NOSAVE: its save would overwrite the data"
            )
        }
    }

    /// Files that root creates would be unusable for the node and for Redis.
    private func becomeOwner() throws {
        guard geteuid() == 0 else { return }
        // The node may have used a directory of root through its group.
        for path in [dataDirectory, dataDirectory + "/identity"] {
            var facts = stat()
            guard unsafe stat(path, &facts) == 0, facts.st_uid != 0 else { continue }
            let groups: [gid_t] = [facts.st_gid]
            guard unsafe setgroups(groups.count, groups) == 0, setgid(facts.st_gid) == 0,
                setuid(facts.st_uid) == 0
            else { throw SystemError.last("switch to the owner of \(path)") }
            return
        }
    }

    /// A running Redis would overwrite the new files with its older data.
    private func checkNoServerRuns() throws(CommandFailure) {
        func refusal(_ sign: String) -> CommandFailure {
            CommandFailure(.directory, "\(sign). Stop Redis and the node first")
        }
        do throws(StartError) {
            try ListenerProbe.check(configuration.plainListeners, socketPath: nil)
        } catch {
            guard case .portTaken(_, let address) = error else {
                throw CommandFailure(ProcessStatus(error), error.description)
            }
            throw refusal("another process listens on \(address)")
        }
        if let path = configuration.settings.unixSocketPath,
            FileManager.default.fileExists(atPath: path)
        {
            throw refusal("the socket \(path) exists (delete it if a crash has left it)")
        }
        if let path = configuration.redis.pidPath, let process = PIDFile.runningProcess(at: path) {
            throw refusal("\(path) names the running process \(process)")
        }
    }

    /// Redis refuses the whole file for one key in a database that it lacks.
    private func checkDatabases(of summary: ExportSummary) throws(CommandFailure) {
        let highest = summary.rows.compactMap { $0.database.number.map { Int($0) } }.max() ?? 0
        guard let count = layout.databaseCount, highest >= count else { return }
        throw CommandFailure(
            .badData,
            "database \(highest) has keys, which Redis can't load with 'databases \(count)'. "
                + "Delete them, or pass --databases \(highest + 1) to this command and to Redis")
    }

    private func checkIsStandalone() throws {
        guard let bytes = try? FileSystem.read(dataDirectory + "/identity") else {
            throw CommandFailure(
                .badData,
                "it holds no node's data. Pass the node's own flags, unless it has been handed back already"
            )
        }
        let identity = try NodeIdentity(decoding: bytes, clusterName: nil)
        guard case .member = identity.phase, identity.peers.isEmpty,
            configuration.settings.cluster.seeds.isEmpty
        else {
            throw CommandFailure(
                .badData,
                "it doesn't belong to a standalone node. Run 'martlet export' against the cluster")
        }
    }

    /// The AOF directory moves as a whole, and a mistaken name must not move the node's files.
    private func checkIsReplaceable() throws {
        let redis = configuration.redis
        let names = (try? FileSystem.names(in: aofPath)) ?? []
        if let other = names.first(where: {
            $0.firstRange(of: redis.aofName) == nil && !$0.hasPrefix("temp-")
        }) {
            throw CommandFailure(
                .badData,
                "\(aofPath)/\(other) is no part of the AOF \(redis.aofName). Move it elsewhere")
        }
        if let name = [redis.rdbName, redis.aofName, redis.aofDirectoryName].first(
            where: NodeFiles.contains)
        {
            throw CommandFailure(.settings, "\(name) is the name of one of the node's own files")
        }
    }

    private func export(
        from node: PrivateNode, _ options: Exporter.Options,
        accept: (ExportSummary) throws -> Void, replacing former: [String], _ archive: String
    ) throws {
        let (newRDB, newAOF) = (rdbPath + ".hand-back", aofPath + ".hand-back")
        func removeLeftovers() {
            for path in [newRDB, newRDB + ".partial", newAOF] {
                try? FileManager.default.removeItem(atPath: path)
            }
        }
        removeLeftovers()
        defer { removeLeftovers() }
        let summary = try Exporter.run(.cluster(node.access), to: newRDB, options: options) { _ in }
        try checkDatabases(of: summary)
        try accept(summary)
        let name = configuration.redis.aofName
        let base = name + ".1.base.rdb"
        let (basePath, manifestPath) = (
            "\(newAOF)/\(base)", "\(newAOF)/\(name)\(AOFManifest.suffix)"
        )
        try FileSystem.makeDirectory(newAOF)
        // A hard link would let a `cp` over one file change the other.
        try FileManager.default.copyItem(atPath: newRDB, toPath: basePath)
        try File(basePath, O_RDONLY).sync()
        try FileSystem.replace(manifestPath, with: AOFManifest.contents(handingBack: base))
        try checkNoServerRuns()
        try install(rdb: newRDB, aof: newAOF, replacing: former, archive)
        Console.print("wrote \(rdbPath) and \(aofPath)")
    }

    /// Replaces all of Redis's files or none. The RDB file is never absent, because Redis would then start empty.
    private func install(rdb: String, aof: String, replacing former: [String], _ archive: String)
        throws
    {
        var moves: [(from: String, to: String)] = []
        var keptRDB: String?
        do {
            if former.contains(rdbPath) {
                let kept = try Self.prepare(archive, for: rdbPath)
                keptRDB = kept
                if unsafe link(rdbPath, kept) != 0 {
                    try FileManager.default.copyItem(atPath: rdbPath, toPath: kept)
                    try File(kept, O_RDONLY).sync()
                }
                try File(Self.split(kept).directory, O_RDONLY).sync()
            }
            for path in former where path != rdbPath {
                let kept = try Self.prepare(archive, for: path)
                try FileSystem.rename(path, to: kept)
                moves.append((from: path, to: kept))
                try File(Self.split(kept).directory, O_RDONLY).sync()
            }
            try FileSystem.rename(aof, to: aofPath)
            moves.append((from: aof, to: aofPath))
            try FileSystem.rename(rdb, to: rdbPath)
        } catch {
            for move in moves.reversed() { try FileSystem.renameDurably(move.to, to: move.from) }
            if let keptRDB { try? FileSystem.remove(keptRDB) }
            for directory in configuration.redisDirectories {
                _ = unsafe rmdir("\(directory)/\(archive)")
            }
            throw error
        }
        try File(Self.split(rdbPath).directory, O_RDONLY).sync()
        for path in former {
            Console.print("moved \(path) to \(Self.split(path).directory)/\(archive)")
        }
    }

    private func unusedArchiveName() -> String {
        var number = 1
        while configuration.redisDirectories.contains(where: {
            FileManager.default.fileExists(atPath: "\($0)/\(Self.archivePrefix)\(number)")
        }) { number += 1 }
        return "\(Self.archivePrefix)\(number)"
    }

    /// Creates the directory `archive` beside a file, and returns the path that the file gets in it.
    private static func prepare(_ archive: String, for path: String) throws -> String {
        let (directory, name) = split(path)
        try FileSystem.makeDirectory("\(directory)/\(archive)")
        return "\(directory)/\(archive)/\(name)"
    }

    private static func split(_ path: String) -> (directory: String, name: String) {
        guard let slash = path.lastIndex(of: "/") else { return (".", path) }
        return (String(path[..<slash]), String(path[slash...].dropFirst()))
    }
}
