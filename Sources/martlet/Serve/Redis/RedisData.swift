import Backup
import CommandLineSupport
import EventLoop
import Glibc
import NodeProtocol
import Primitives
import Runtime
import Settings
import Topology

/// The files that Redis has left in a node's directory. A new node imports them or refuses to start, and an existing node refuses
/// to start if Redis has written them since. A save replaces the RDB file, and an import fences the AOF's manifest.
///
/// The import runs in a first start of the node, on private ports. A marker file exists from before that start until all keys are verified,
/// so that clients never see a partial import.
struct RedisData {
    let savedLocation: RDBLocation?
    let origin: RDBOrigin?
    private let configuration: ServeConfiguration
    private let known: KnownRedisFiles
    private let rdbs: [String]
    private let aofs: [String]
    private var source: RedisSource?
    private var ignored: [String] = []

    private var settings: NodeSettings { configuration.settings }

    private var markerPath: String { settings.dataDirectory + "/import-incomplete" }

    private var files: [RedisFile] {
        rdbs.compactMap(RedisFile.init(rdb:)) + aofs.map(RedisFile.init(aof:))
    }

    /// Only reads. Throws if the node would start without data that Redis had.
    init(_ configuration: ServeConfiguration, bootstrapsAlone: Bool) throws(CommandFailure) {
        self.configuration = configuration
        let settings = configuration.settings
        savedLocation = configuration.rdbLocation
        origin = configuration.rdbLocation.map {
            RDBOrigin(path: $0.path, dataDirectory: configuration.settings.dataDirectory)
        }
        func find(_ names: [String]) -> [String] {
            configuration.redisDirectories.flatMap { directory in names.map { directory + "/" + $0 }
            }.filter(Self.hasContents)
        }
        let redis = configuration.redis
        rdbs = find([redis.rdbName])
        aofs = find([redis.aofDirectoryName, redis.aofName])
        known = KnownRedisFiles(dataDirectory: settings.dataDirectory)
        guard !HandBack.isIncomplete(in: settings.dataDirectory) else {
            throw CommandFailure(
                .badData,
                "a hand-back of \(settings.dataDirectory) was interrupted. Run 'martlet hand-back' again to finish it"
            )
        }
        let isIncomplete = Self.hasContents(markerPath)
        guard isIncomplete || Self.isNewNode(in: settings.dataDirectory) else {
            func manifest(_ path: String) -> AOFManifest? {
                aofs.contains(path)
                    ? (try? AppendOnlyFiles(path, name: redis.aofName))?.manifest : nil
            }
            // A hand-back that was interrupted early leaves an AOF with the node's own data.
            let unknown = files.filter {
                !known.contains($0) && manifest($0.path)?.isUnused != true
            }
            guard unknown.isEmpty else { throw conflict(with: unknown.map(\.path)) }
            let isForeign = origin?.isForeign ?? true
            let unfenced = aofs.filter { manifest($0)?.isFenced != true }
            // Redis keeps an RDB file beside the AOF that was imported.
            let isSuperseded = unfenced.count < aofs.count
            ignored = rdbs.filter { RDBSaver.hasSaved($0) ? isForeign : !isSuperseded } + unfenced
            return
        }
        let source = try RedisSource(rdbs: rdbs, aofs: aofs, redis, isRetry: isIncomplete)
        if isIncomplete, (try? FileSystem.read(markerPath)) != source?.version {
            throw CommandFailure(
                .badData,
                "\(settings.dataDirectory) holds the incomplete import of an RDB file or AOF that has since been changed or removed. "
                    + "Put the file back, or use a new data directory")
        }
        guard let source else { return }
        guard bootstrapsAlone, settings.cluster.seeds.isEmpty,
            settings.literals["cluster.bootstrap"] == nil
        else {
            // A replacement node finds its predecessor's file, and gets newer data from the cluster.
            if !isIncomplete, aofs.isEmpty, rdbs.allSatisfy(RDBSaver.hasSaved) {
                ignored = rdbs
                return
            }
            throw CommandFailure(
                .badData,
                "\(source.path) holds Redis data, which only a standalone node imports at startup. Move it elsewhere, start the cluster, "
                    + "and run 'martlet import' on it")
        }
        (self.source, ignored) = (source, Array(rdbs.dropFirst()))
    }

    /// The RDB files and AOFs that a hand-back replaces.
    func formerFiles() throws(CommandFailure) -> [String] {
        guard source == nil else {
            throw CommandFailure(
                .badData,
                "its import is incomplete, so Redis's own files still have the newest data")
        }
        return rdbs + aofs
    }

    func load(log: @escaping CredentialWatch.Log) throws(CommandFailure) {
        for path in ignored {
            log(
                .warning,
                "\(path) is not loaded, because only a new standalone node loads data at startup. "
                    + "'martlet import' adds the keys of an RDB file"
                    + (savedLocation == nil ? ". SAVE and BGSAVE don't update this file" : "")
            )
        }
        guard let source else {
            // After a failure, the next start goes by times. The node reports an unusable directory itself.
            if savedLocation != nil || !files.isEmpty { try? known.replace(with: files) }
            return
        }
        log(.info, "importing \(source.path)")
        do {
            try takeOver(source, log: log)
        } catch {
            throw CommandFailure(error, prefix: "\(source.path) can't be imported")
        }
    }

    /// Call this once the node has locked its directory.
    func recordLayout(log: CredentialWatch.Log) {
        guard savedLocation != nil || !aofs.isEmpty else { return }
        do throws(SystemError) {
            try RedisLayout(configuration).record()
        } catch {
            log(.warning, "the names of Redis's files are not recorded for a hand-back: \(error)")
        }
    }

    /// A Redis that still runs would keep writing files that the import has fenced.
    private func checkListenersAreFree() throws(CommandFailure) {
        var listeners = configuration.plainListeners
        if !configuration.access.closesClusterPort {
            listeners.append((name: "cluster", address: settings.clusterListen))
        }
        listeners.append((name: "peer", address: settings.peerListen))
        listeners.append((name: "admin", address: settings.adminListen))
        do throws(StartError) {
            try ListenerProbe.check(listeners, socketPath: settings.unixSocketPath)
        } catch {
            throw CommandFailure(
                ProcessStatus(error), "\(error.description). If that is Redis, stop it first")
        }
    }

    /// A read-only file system only gets a warning, after the import.
    private func checkCanFence(_ manifest: AOFManifest) throws(CommandFailure) {
        guard !manifest.isFenced, unsafe access(manifest.path, W_OK) != 0, errno == EACCES else {
            return
        }
        throw CommandFailure(
            .directory,
            "the user \(getuid()) can't write \(manifest.path), so Redis could later serve stale data from it. "
                + "Give Redis's files to that user, with chown -R")
    }

    private func takeOver(_ source: RedisSource, log: @escaping CredentialWatch.Log) throws {
        try checkListenersAreFree()
        if let manifest = source.manifest { try checkCanFence(manifest) }
        let (path, version, directory) = (source.path, source.version, settings.dataDirectory)
        let importer = Importer(path, aof: source.aof, isSharded: false) { _ in }
        // The result of a replay may be too large for a container's temporary directory.
        if source.aof != nil { try FileSystem.makeDirectory(directory) }
        let spool = source.aof == nil ? spoolDirectory : directory
        if let group = try importer.check(temporaryDirectory: spool).leftOut.first {
            throw CommandFailure(
                .badData,
                "\(group.count) keys would be lost, since \(group.reason). To load the others, move the file elsewhere, "
                    + "start the node, and run 'martlet import' on it")
        }
        try FileSystem.makeDirectory(directory)
        let (outcome, reports) = try PrivateNode.locking(directory) {
            guard Self.hasContents(markerPath) || Self.isNewNode(in: directory) else {
                throw CommandFailure(.directory, "another process is using \(directory)")
            }
            try checkIsUnchanged(source, since: version)
            try FileSystem.replace(markerPath, with: version)
            let (outcome, reports) = try PrivateNode.run(settings, log: log) { node in
                let outcome = try importer.run(
                    to: node.access, replacesKeys: true, temporaryDirectory: directory
                ) { _ in }
                return (outcome, try node.reports())
            }
            if let refusal = outcome.refusedLibraries.first {
                throw CommandFailure(.badData, "the library \(refusal)")
            }
            guard outcome.differing.count == 0 else {
                throw CommandFailure(
                    .badData, "\(outcome.differing.count) keys differ from the file")
            }
            try checkIsUnchanged(source, since: version)
            if let manifest = source.manifest { fence(manifest, log: log) }
            try known.replace(with: files)
            try RedisLayout(configuration).record()
            // If the marker came back after a power loss, a second import would overwrite newer writes.
            try FileSystem.replace(markerPath, with: [])
            try FileSystem.remove(markerPath)
            return (outcome, reports)
        }
        let result = "imported and verified \(outcome.equalCount) keys from \(path)"
        let omissions = outcome.summary.omissions(of: path)
        let warnings = omissions + EvictionForecast.warnings(for: reports, under: settings)
        guard warnings.isEmpty else {
            for text in warnings { log(.warning, text) }
            let reason =
                omissions.isEmpty
                ? "they may not all fit in memory" : "it holds more than was imported"
            // It stays foreign, so that a save sets it aside instead of replacing it.
            return log(.warning, "\(result). Keep the file: \(reason)")
        }
        guard source.aof == nil else { return log(.info, result) }
        origin?.recordAsOwn(path)
        log(.info, "\(result), which is no longer needed")
    }

    private func checkIsUnchanged(_ source: RedisSource, since version: [UInt8]) throws {
        guard source.version != version else { return }
        throw CommandFailure(.badData, "it has changed during the import. Stop Redis first")
    }

    private func fence(_ manifest: AOFManifest, log: CredentialWatch.Log) {
        do throws(BackupFailure) {
            try manifest.addFence()
            log(
                .info,
                "added a line to \(manifest.path), so that Redis refuses this AOF instead of serving stale data. "
                    + "To return to Redis, run 'martlet hand-back'")
        } catch {
            log(
                .warning,
                "Redis would serve stale data from \(manifest.path), which can't be fenced: \(error). "
                    + "To return to Redis, run 'martlet hand-back'")
        }
    }

    /// Either side may have acknowledged writes that the other lacks, so only the operator can choose.
    private func conflict(with paths: [String]) -> CommandFailure {
        let names = paths.joined(separator: " and ")
        return CommandFailure(
            .badData,
            """
            \(names): this Redis data is new or has changed since the node last started, and \(settings.dataDirectory) already \
            holds Martlet data. Each may have writes that the other lacks, so nothing was changed.
                To serve Redis's data: start Martlet on a new data directory that holds only Redis's files.
                To serve Martlet's data: rename \(names). 'martlet import --replace' can then add Redis's keys
            """)
    }

    /// A node that has only waited for its cluster is still new.
    static func isNewNode(in directory: String) -> Bool {
        let path = directory + "/identity"
        guard hasContents(path) else { return true }
        return (try? NodeIdentity(decoding: FileSystem.read(path), clusterName: nil))?.phase
            == .fresh
    }

    /// An unreadable directory may have contents.
    private static func hasContents(_ path: String) -> Bool {
        var facts = stat()
        guard unsafe stat(path, &facts) == 0 else { return false }
        return facts.st_mode & S_IFMT == S_IFDIR
            ? (try? FileSystem.names(in: path)) != [] : facts.st_size > 0
    }
}
