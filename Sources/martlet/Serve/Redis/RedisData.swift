import Admin
import Backup
import Client
import CommandLineSupport
import EventLoop
import Glibc
import NodeProtocol
import Primitives
import Runtime
import Settings
import Telemetry
import Topology

/// The files that Redis has left in a node's directory. A new node imports them or refuses to start, and an existing node refuses
/// to start if Redis has written them since. Only a save changes one.
///
/// The import runs in a first start of the node, on private ports. A marker file exists from before that start until all keys are verified,
/// so that clients never see a partial import.
struct RedisData {
    let savedLocation: RDBLocation?
    let origin: RDBOrigin?
    private let settings: NodeSettings
    private let known: KnownRedisFiles
    private let files: [RedisFile]
    private var rdbToImport: String?
    private var ignored: [String] = []

    private var markerPath: String { settings.dataDirectory + "/import-incomplete" }

    /// Only reads. Throws if the node would start without data that Redis had.
    init(_ configuration: ServeConfiguration, bootstrapsAlone: Bool) throws(CommandFailure) {
        settings = configuration.settings
        savedLocation = configuration.rdbLocation
        origin = configuration.rdbLocation.map {
            RDBOrigin(path: $0.path, dataDirectory: configuration.settings.dataDirectory)
        }
        func find(_ names: [String]) -> [String] {
            configuration.redisDirectories.flatMap { directory in names.map { directory + "/" + $0 }
            }.filter(Self.hasContents)
        }
        let (rdbs, aofs) = (find([configuration.redis.rdbName]), find(configuration.redis.aofNames))
        known = KnownRedisFiles(dataDirectory: settings.dataDirectory)
        files = rdbs.compactMap(RedisFile.init(rdb:)) + aofs.map(RedisFile.init(aof:))
        let isIncomplete = Self.hasContents(markerPath)
        guard isIncomplete || Self.isNewNode(in: settings.dataDirectory) else {
            let unknown = files.filter { !known.contains($0) }.map(\.path)
            guard unknown.isEmpty else {
                throw conflict(with: unknown, hasAOF: unknown.contains(where: aofs.contains))
            }
            let isForeign = origin?.isForeign ?? true
            ignored = rdbs.filter { isForeign || !RDBSaver.hasSaved($0) } + aofs
            return
        }
        if let aof = aofs.first {
            throw CommandFailure(
                .badData,
                "\(aof) is a Redis AOF, which Martlet can't load. Start Redis on it, run 'redis-cli SHUTDOWN SAVE', and rename "
                    + "\(aof). The next start imports \(configuration.redis.rdbName)")
        }
        if isIncomplete, (try? FileSystem.read(markerPath)) != rdbs.first.map(Self.marker(for:)) {
            throw CommandFailure(
                .badData,
                "\(settings.dataDirectory) holds the incomplete import of an RDB file that has since been changed or removed. "
                    + "Put the file back, or use a new data directory")
        }
        guard let rdb = rdbs.first else { return }
        guard bootstrapsAlone, settings.cluster.seeds.isEmpty,
            settings.literals["cluster.bootstrap"] == nil
        else {
            // A replacement node finds its predecessor's file, and gets newer data from the cluster.
            if !isIncomplete, rdbs.allSatisfy(RDBSaver.hasSaved) {
                ignored = rdbs
                return
            }
            throw CommandFailure(
                .badData,
                "\(rdb) holds Redis data, which only a standalone node imports at startup. Move it elsewhere, start the cluster, "
                    + "and run 'martlet import' on it")
        }
        (rdbToImport, ignored) = (rdb, Array(rdbs.dropFirst()))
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
        guard let path = rdbToImport else {
            // After a failure, the next start goes by times. The node reports an unusable directory itself.
            if savedLocation != nil || !files.isEmpty { try? known.replace(with: files) }
            return
        }
        log(.info, "importing \(path)")
        do {
            let importer = Importer(path, isSharded: false) { _ in }
            if let group = try importer.check(temporaryDirectory: spoolDirectory).leftOut.first {
                throw CommandFailure(
                    .badData,
                    "\(group.count) keys would be lost, since \(group.reason). To load the others, move the file elsewhere, "
                        + "start the node, and run 'martlet import' on it")
            }
            try FileSystem.makeDirectory(settings.dataDirectory)
            // The node's own lock covers neither the marker's creation nor its removal.
            let lock = unsafe open(settings.dataDirectory, O_RDONLY | O_CLOEXEC)
            guard lock >= 0 else { throw SystemError.last("open \(settings.dataDirectory)") }
            defer { close(lock) }
            guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK,
                Self.hasContents(markerPath) || Self.isNewNode(in: settings.dataDirectory)
            else {
                throw CommandFailure(
                    .directory, "another process is using \(settings.dataDirectory)")
            }
            try FileSystem.replace(markerPath, with: Self.marker(for: path))
            let (outcome, reports) = try run(importer, log: log)
            if let refusal = outcome.refusedLibraries.first {
                throw CommandFailure(.badData, "the library \(refusal)")
            }
            guard outcome.differing.count == 0 else {
                throw CommandFailure(
                    .badData, "\(outcome.differing.count) keys differ from the file")
            }
            try known.replace(with: files)
            // If the marker came back after a power loss, a second import would overwrite newer writes.
            try FileSystem.replace(markerPath, with: [])
            try FileSystem.remove(markerPath)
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
            origin?.recordAsOwn(path)
            log(.info, "\(result), which is no longer needed")
        } catch {
            let failure = error as? any ExitFailure
            throw CommandFailure(
                failure?.status ?? (error as? StartError).map(ProcessStatus.init) ?? .directory,
                "\(path) can't be imported: \(failure?.description ?? "\(error)")")
        }
    }

    /// Either side may have acknowledged writes that the other lacks, so only the operator can choose.
    private func conflict(with paths: [String], hasAOF: Bool) -> CommandFailure {
        let names = paths.joined(separator: " and ")
        return CommandFailure(
            .badData,
            """
            \(names): this Redis data is new or has changed since the node last started, and \(settings.dataDirectory) already \
            holds Martlet data. Each may have writes that the other lacks, so nothing was changed.
                To serve Redis's data: \(hasAOF ? "start Redis, run 'redis-cli SHUTDOWN SAVE', and " : "")start Martlet on a new \
            data directory that holds only the RDB file.
                To serve Martlet's data: rename \(names). 'martlet import --replace' can then add the keys of an RDB file
            """)
    }

    private func run(_ importer: Importer, log: @escaping CredentialWatch.Log) throws
        -> (Importer.Outcome, [LoopReport])
    {
        // The defaults evict nothing, and sync every write.
        var staging = NodeSettings.standard
        staging.dataDirectory = settings.dataDirectory
        staging.loopCount = settings.loopCount
        staging.cluster = settings.cluster
        staging.segmentByteCount = settings.segmentByteCount
        staging.plainListen = nil
        staging.clusterListen.port = 0
        staging.peerListen.port = 0
        staging.password = (0..<2).map { _ in String(UInt64.random(in: 0...UInt64.max), radix: 36) }
            .joined()
        var configuration = NodeConfiguration(staging) { if $0 == .error { log($0, $1) } }
        configuration.handlesSignals = false
        let runtime = try NodeRuntime.start(configuration)
        defer {
            runtime.requestStop()
            _ = runtime.run()
        }
        let access = ClusterAccess(
            addresses: [runtime.listeners.cluster],
            server: ServerAccess(password: staging.password), byteCountPerSecond: nil)
        let tasks = try TaskThread()
        try Self.awaitReadiness(of: runtime, on: tasks)
        let outcome = try importer.run(
            to: access, replacesKeys: true, temporaryDirectory: settings.dataDirectory
        ) { _ in }
        let reports = try waitFor(on: tasks) {
            try await RuntimeStatusSource.answer(on: tasks) {
                (reply: @escaping @Sendable ([LoopReport]) -> Void) in runtime.metrics(reply)
            }
        }
        return (outcome, reports)
    }

    private static func awaitReadiness(of runtime: NodeRuntime, on tasks: TaskThread) throws {
        let deadline = ContinuousClock.now + .seconds(600)
        while true {
            let missing = try? waitFor(on: tasks) {
                try await RuntimeStatusSource.answer(on: tasks) {
                    (reply: @escaping @Sendable ([String]) -> Void) in
                    runtime.status { reply(StatusReport($0).missing) }
                }
            }
            if missing == [] { return }
            guard .now < deadline else {
                throw CommandFailure(.unavailable, missing?.first ?? "the node doesn't answer")
            }
            usleep(20_000)
        }
    }

    /// A node that has only waited for its cluster is still new.
    private static func isNewNode(in directory: String) -> Bool {
        let path = directory + "/identity"
        guard hasContents(path) else { return true }
        return (try? NodeIdentity(decoding: FileSystem.read(path), clusterName: nil))?.phase
            == .fresh
    }

    private static func marker(for path: String) -> [UInt8] {
        var facts = stat()
        _ = unsafe stat(path, &facts)
        return Array("\(facts.st_size) bytes, modified at \(facts.st_mtim.tv_sec)\n".utf8)
    }

    /// An unreadable directory may have contents.
    private static func hasContents(_ path: String) -> Bool {
        var facts = stat()
        guard unsafe stat(path, &facts) == 0 else { return false }
        return facts.st_mode & S_IFMT == S_IFDIR
            ? (try? FileSystem.names(in: path)) != [] : facts.st_size > 0
    }
}
