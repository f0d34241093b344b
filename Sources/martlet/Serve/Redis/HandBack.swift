import Backup
import CommandLineSupport
import EventLoop
import FoundationEssentials
import Glibc
import Primitives
import RDB
import Settings
import Topology

/// Turns the directory of a stopped standalone node into one of Redis, and deletes nothing.
///
/// Redis gets an RDB file and an AOF with the same contents, since either may be what it loads. The node's files then move into a
/// subdirectory, so that its next start is a new takeover. A marker file keeps the node from starting while only some have moved.
struct HandBack {
    private static let markerName = "hand-back-incomplete"
    private static let archivePrefix = "before-hand-back."
    /// Besides `journal-N`, and without suffixes such as `.tmp`.
    private static let nodeFileNames = [
        "LOCK", "copy-marker", "crashes", "declared", "election-timeout", "identity", "layout",
        "rdb-fingerprint", "redis-files",
    ]

    private let configuration: ServeConfiguration
    private let dataDirectory: String
    private let rdbPath: String
    private let aofPath: String

    init(_ configuration: ServeConfiguration) {
        self.configuration = configuration
        dataDirectory = configuration.settings.dataDirectory
        let directory = configuration.redisDirectories.last ?? dataDirectory
        rdbPath = directory + "/" + configuration.redis.rdbName
        aofPath = directory + "/" + configuration.redis.aofDirectoryName
    }

    static func isIncomplete(in dataDirectory: String) -> Bool {
        FileManager.default.fileExists(atPath: dataDirectory + "/" + markerName)
    }

    /// The newest format that the server which wrote the directory's files is known to load.
    var formerFormat: RDBFormat {
        let aof = try? AppendOnlyFiles(aofPath, name: configuration.redis.aofName)
        for path in (aof?.parts.prefix(1) ?? []) + [rdbPath] {
            if let header = try? File(path, O_RDONLY | O_NONBLOCK).read(9, at: 0),
                let format = RDBFormat(loadedByWriterOf: header)
            {
                return format
            }
        }
        return .redis70
    }

    /// Exports the data, and replaces the files unless `accept` throws. After an interruption it finishes the earlier run.
    func run(_ options: Exporter.Options, accept: (ExportSummary) throws -> Void) throws {
        let markerPath = dataDirectory + "/" + Self.markerName
        if !Self.isIncomplete(in: dataDirectory) { try checkIsStandalone() }
        try PrivateNode.locking(dataDirectory) {
            if !Self.isIncomplete(in: dataDirectory) {
                let former = try RedisData(configuration, bootstrapsAlone: true).formerFiles()
                try checkIsReplaceable()
                let log: CredentialWatch.Log = { Console.error("martlet: \($1)") }
                try PrivateNode.run(configuration.settings, log: log) { node in
                    let archive = unusedArchiveName()
                    try export(from: node, options, accept: accept, replacing: former, archive)
                    try FileSystem.replace(markerPath, with: Array(archive.utf8))
                }
            }
            let archive = String(decoding: try FileSystem.read(markerPath), as: UTF8.self)
            for name in try FileSystem.names(in: dataDirectory) where isNodeFile(name) {
                _ = try move(dataDirectory + "/" + name, to: archive)
            }
            try FileSystem.remove(markerPath)
            try File(dataDirectory, O_RDONLY).sync()
            Console.print(
                "moved the node's files to \(dataDirectory)/\(archive), which you can delete once Redis runs"
            )
        }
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
            where: isNodeFile)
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
        try accept(Exporter.run(.cluster(node.access), to: newRDB, options: options) { _ in })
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
        var owner = stat()
        if geteuid() == 0, unsafe stat(Self.split(rdbPath).directory, &owner) == 0 {
            for path in [newRDB, newAOF, basePath, manifestPath] {
                _ = unsafe chown(path, owner.st_uid, owner.st_gid)
            }
        }
        for path in former { Console.print("moved \(path) to \(try move(path, to: archive))") }
        try FileSystem.renameDurably(newAOF, to: aofPath)
        try FileSystem.renameDurably(newRDB, to: rdbPath)
        Console.print("wrote \(rdbPath) and \(aofPath)")
    }

    private func unusedArchiveName() -> String {
        var number = 1
        while configuration.redisDirectories.contains(where: {
            FileManager.default.fileExists(atPath: "\($0)/\(Self.archivePrefix)\(number)")
        }) { number += 1 }
        return "\(Self.archivePrefix)\(number)"
    }

    private func isNodeFile(_ name: String) -> Bool {
        let stem = name.prefix { $0 != "." }
        let suffix = name.dropFirst(stem.count)
        return ["", ".tmp", ".head", ".head.tmp"].contains(suffix)
            && (Self.nodeFileNames.contains(String(stem))
                || stem.hasPrefix("journal-") && Int(stem.dropFirst("journal-".count)) != nil)
    }

    /// Moves a file into a directory beside it, and returns its new path.
    private func move(_ path: String, to archive: String) throws -> String {
        let (directory, name) = Self.split(path)
        try FileSystem.makeDirectory("\(directory)/\(archive)")
        try FileSystem.renameDurably(path, to: "\(directory)/\(archive)/\(name)")
        return "\(directory)/\(archive)/\(name)"
    }

    private static func split(_ path: String) -> (directory: String, name: String) {
        guard let slash = path.lastIndex(of: "/") else { return (".", path) }
        return (String(path[..<slash]), String(path[slash...].dropFirst()))
    }
}
