import Admin
import ArgumentParser
import CommandLineSupport
import EventLoop
import FoundationEssentials
import Glibc
import Logging
import NodeProtocol
import Primitives
import Runtime
import Settings
import Telemetry

/// `martlet serve`: runs a node until it is asked to stop.
struct ServeCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "serve",
        abstract: "Run a node.",
        usage:
            "martlet serve [--config FILE] [--check] [--insecure] [--service] [--KEY VALUE | --KEY=VALUE]...",
        discussion: """
            Without a configuration, runs a durable single-node cluster in ./martlet-data, on loopback. \
            Environment variables (MARTLET_CLUSTER_NAME for cluster.name) override the file, and flags override \
            both. The flags of redis-server, such as --requirepass and --maxmemory, are accepted too.

            SETTINGS
            \(SettingsDocuments.flags)

            \(ProcessStatus.help)
            """)

    @Option(
        help: ArgumentHelp("Configuration file (TOML or redis.conf).", valueName: "file"),
        completion: .file())
    var config: String?

    @Flag(help: "Validate the configuration and exit.")
    var check = false

    @Flag(help: "Allow non-loopback client and admin ports without a password.")
    var insecure = false

    @Flag(help: "Bootstrap a single-node cluster only if cluster.standalone is set.")
    var service = false

    /// `martlet local start` has just generated `cluster.secret`, so no existing cluster has it.
    @Flag(help: .private)
    var newSecret = false

    @Argument(
        parsing: .allUnrecognized,
        help: ArgumentHelp("Settings as flags: --KEY VALUE or --KEY=VALUE.", valueName: "setting"))
    var settings: [String] = []

    func run(_ invocation: Invocation) throws {
        let flags = insecure ? settings + ["--security.insecure=true"] : settings
        let load: @Sendable () -> Result<ServeConfiguration, SettingsError> = { [config] in
            Result { () throws(SettingsError) in
                try ServeConfiguration(
                    file: config, environment: Array(ProcessInfo.processInfo.environment),
                    flags: flags, invocation)
            }
        }
        let configuration = try load().mapError { CommandFailure(.settings, $0.description) }.get()
        let loaded = configuration.settings
        let isRepeatable = ![config, loaded.secretFile?.path, loaded.proxySecretFile?.path]
            .contains { $0.map(CredentialWatch.isStream) == true }
        let bootstrapsAlone = !service || loaded.cluster.isStandalone
        let redisData = try RedisData(configuration, bootstrapsAlone: bootstrapsAlone)
        let mayBootstrap =
            !loaded.cluster.isBootstrapManual && (bootstrapsAlone || !loaded.cluster.seeds.isEmpty)
        if !check, mayBootstrap, let objection = loaded.bootstrapObjection,
            RedisData.isNewNode(in: loaded.dataDirectory)
        {
            throw CommandFailure(.settings, objection)
        }
        guard !check else {
            let credentials = try watchCredentials(of: loaded, log: { _, _ in })
            if let text = credentials.invalidity { throw CommandFailure(.settings, text) }
            if let text = credentials.mismatch { Console.error("martlet: \(text)") }
            if loaded.tls.mode == .off, loaded.tls.certificatePath != nil {
                Console.error("martlet: tls.cert-file is not used, since tls.mode is \"off\"")
            }
            var warnings = credentials.current.warnings + PathCheck.warnings(for: loaded)
            if isRepeatable, let user = ServiceUser(dataDirectory: loaded.dataDirectory) {
                warnings += user.warnings {
                    _ = try CredentialWatch(load().get().settings) { _, _ in }
                }
            }
            for text in warnings + configuration.redis.warnings + configuration.access.warnings {
                Console.error("martlet: warning: \(text)")
            }
            for text in configuration.redis.summary + configuration.access.notes {
                Console.print(text)
            }
            return Console.print("the settings are valid")
        }
        // Martlet's own unit allows `setpriority`. Debian's unit for Redis kills the process for it.
        if !service, ServiceManager.filtersSystemCalls { WorkerThread.keepPriorities() }
        let daemon = configuration.redis.daemonizes ? try Daemon.start() : nil
        let writer = try LogWriter(path: loaded.logFile)
        defer { writer.flush() }
        try NodeServer(
            settings: loaded, access: configuration.access, writer: writer,
            bootstrapsAlone: bootstrapsAlone, mayHaveLostData: loaded.secret != nil && !newSecret
        )
        .run(configuration.redis, redisData, daemon: daemon) {
            isRepeatable ? load().map(\.settings) : nil
        }
    }
}

func watchCredentials(
    of settings: NodeSettings, isProxy: Bool = false, log: @escaping CredentialWatch.Log
) throws
    -> CredentialWatch
{
    do {
        return try CredentialWatch(settings, isProxy: isProxy, log: log)
    } catch {
        throw CommandFailure(.settings, error.description)
    }
}

/// A node and its admin listener, from start to end.
private struct NodeServer {
    let settings: NodeSettings
    let access: SocketOnlyAccess
    /// Whether a new node without seeds becomes a cluster of its own.
    let bootstrapsAlone: Bool
    /// False if the node can't have had peers: they need its secret.
    let mayHaveLostData: Bool
    let logger: Logger
    let startedAt = SystemClock.now()

    init(
        settings: NodeSettings, access: SocketOnlyAccess, writer: LogWriter, bootstrapsAlone: Bool,
        mayHaveLostData: Bool
    ) {
        self.settings = settings
        self.access = access
        self.bootstrapsAlone = bootstrapsAlone
        self.mayHaveLostData = mayHaveLostData
        logger = Logger(label: "martlet") { _ in
            LineLogHandler(
                level: Logger.Level(settings.logLevel), format: settings.logFormat,
                write: { writer.write($0) })
        }
    }

    func run(
        _ redis: RedisTranslation, _ redisData: RedisData, daemon: Daemon?,
        reload: @escaping @Sendable () -> Result<NodeSettings, SettingsError>?
    ) throws {
        let log: CredentialWatch.Log = { [logger] level, text in
            logger.log(level: Logger.Level(level), "\(text)")
        }
        let credentials = try watchCredentials(of: settings, log: log)
        logger.info(
            "martlet \(Program.versionAndCommit) starting in \(settings.dataDirectory), pid \(getpid())"
        )
        if settings.durability == .periodic {
            logger.info(
                "periodic databases (acknowledged before the fsync): all, by durability = \"periodic\" (Redis: appendfsync)"
            )
        }
        for warning in credentials.current.warnings { log(.warning, warning) }
        for line in redis.summary + access.notes { log(.info, line) }
        for warning in redis.warnings + access.warnings { log(.warning, warning) }
        exitOnSignalsDuringRecovery()
        do throws(CommandFailure) {
            try redisData.load(log: log)
        } catch {
            throw failure(error.status, error.text)
        }
        let admin = AdminListeners(
            settings: settings, isRestricted: access.restrictsAdminPort, credentials: credentials
        ) {
            log(.warning, $0)
        }
        defer { admin.close() }
        var progressLog = ProgressLog()
        let runtime: NodeRuntime
        do {
            var configuration = NodeConfiguration(settings, log: log)
            configuration.opensClusterPort = !access.closesClusterPort
            configuration.clusterPortNeedsPasswords = access.guardsClusterPort
            configuration.credentials = credentials.current
            configuration.changeTLS = { credentials.change($0, done: $1) }
            configuration.declared = redis.declared
            configuration.otherPlainHosts = redis.settings.otherHosts.map {
                ($0.host, $0.isOptional)
            }
            if let location = redisData.savedLocation, let origin = redisData.origin {
                let saver = RDBSaver(path: location.path, origin: origin, log: log)
                configuration.rdbLocation = location
                configuration.saveRDB = { saver.run(node: $0, redisVersion: $1, over: $2) }
            }
            configuration.bootstrapsAlone = bootstrapsAlone
            configuration.mayHaveLostData = mayHaveLostData
            configuration.bootstrapObjection = settings.bootstrapObjection
            runtime = try NodeRuntime.start(configuration) { publish($0, to: admin, &progressLog) }
        } catch {
            throw failure(ProcessStatus(error), error.description)
        }
        redisData.recordLayout(log: log)
        let source = try attach(runtime, to: admin, credentials, reload: reload)
        let label = runtime.nodeID.label(named: settings.nodeName)
        logger.info(
            "node \(label) started: peer \(runtime.listeners.peer), admin \(admin.address)")
        let pidFile = redis.pidPath.flatMap(writePIDFile)
        defer { pidFile?.remove() }
        let watch = Task(executorPreference: source.tasks) { [progressLog] in
            await logReadiness(of: runtime, label, source, progressLog, daemon: daemon)
        }
        ServiceManager.notifyReady()
        let reason = runtime.run()
        watch.cancel()
        source.directory.end()
        try report(reason)
    }

    /// A failure is no error, because the stock configuration names a directory that only root may write.
    private func writePIDFile(at path: String) -> PIDFile? {
        do throws(SystemError) {
            return try PIDFile(writing: path)
        } catch {
            logger.warning("pidfile is not written: \(error)")
            return nil
        }
    }

    /// Recovery only reads, so there is nothing to finish. The first event loop replaces these handlers when it starts.
    private func exitOnSignalsDuringRecovery() {
        for number in [SIGTERM, SIGINT] { signal(number) { _ in _exit(0) } }
    }

    private func publish(
        _ status: RecoveryStatus, to admin: AdminListeners, _ progressLog: inout ProgressLog
    ) {
        // A port that stays unusable ends the node after recovery.
        try? admin.serve(
            from: RecoveryStatusSource(
                status: status, settings: settings, startedAt: startedAt, version: Program.version,
                measureProcess: ProcessMeasures.current))
        if let line = progressLog.line(StatusReport.Progress(status.progress), now: .now) {
            logger.info("node \(status.nodeID.label(named: settings.nodeName)) \(line)")
        }
    }

    /// Says when the node is ready, also to a daemon's foreground process, and later if it isn't for a while.
    private func logReadiness(
        of runtime: NodeRuntime, _ label: String, _ source: RuntimeStatusSource,
        _ progressLog: ProgressLog, daemon: Daemon?
    ) async {
        var daemon = daemon
        // A start script's next command must not get `LOADING`. But it may be the one that starts the node's peers.
        let detachAt = ContinuousClock.now + .seconds(settings.cluster.seeds.isEmpty ? 10 : 0)
        var log = ReadinessLog()
        var progressLog = progressLog
        var skipCount = 0
        while !Task.isCancelled {
            // So that it is measured again, for the other nodes.
            _ = source.directory.latest()
            guard skipCount == 0 else {
                skipCount -= 1
                await source.tasks.sleep(milliseconds: 1000)
                continue
            }
            let report = try? await source.report()
            // A report of many shards is costly, so a node that is ready looks less often.
            if let report, log.hasBeenReady, report.missing.isEmpty, report.ownProgress == nil {
                skipCount = report.shards.count / 32
            }
            // While there is no cluster, the node itself says what it waits for.
            if let report, report.cluster.id != nil, report.stopping != true {
                // A node that is not ready may only lack its next sample.
                if report.ownProgress != nil || report.missing.isEmpty,
                    let line = progressLog.line(report.ownProgress, now: .now)
                {
                    logger.info("node \(label) \(line)")
                }
                switch log.line(missing: report.missing, now: .now) {
                case .ready:
                    let isClosed = access.closesClusterPort
                    let ports = runtime.listeners.loopPorts.map { "\($0)" }.joined(separator: " ")
                    logger.info(
                        """
                        node \(label) is ready: cluster \(isClosed ? "off" : "\(runtime.listeners.cluster)"), standalone \
                        \(runtime.listeners.plain.map { "\($0)" } ?? "off")\(ports.isEmpty ? "" : ", event loops on ports \(ports)")
                        """)
                    // Testcontainers and many scripts wait for these words of Redis.
                    logger.info("* Ready to accept connections")
                case .readyAgain: logger.info("node \(label) is ready again")
                case .notReady(let reasons):
                    logger.warning(
                        "node \(label) is not ready: \(reasons.joined(separator: "; "))")
                case nil: break
                }
            }
            if log.hasBeenReady || .now >= detachAt { daemon.take()?.detach() }
            await source.tasks.sleep(milliseconds: log.hasBeenReady ? 1000 : 50)
        }
    }

    /// Has the admin listeners answer from the running node. A node without them would look dead, so it ends.
    private func attach(
        _ runtime: NodeRuntime, to admin: AdminListeners, _ credentials: CredentialWatch,
        reload: @escaping @Sendable () -> Result<NodeSettings, SettingsError>?
    ) throws -> RuntimeStatusSource {
        do {
            try credentials.start(publish: { runtime.use($0) }, reload: reload)
            let source = RuntimeStatusSource(
                runtime: runtime, credentials: credentials,
                directory: try DirectoryMeter(path: settings.dataDirectory) {
                    runtime.measured($0)
                },
                tasks: try admin.tasks(),
                startedAt: startedAt)
            try admin.serve(from: source)
            return source
        } catch {
            runtime.requestStop()
            _ = runtime.run()
            throw failure(.unavailable, (error as? CommandFailure)?.text ?? "\(error)")
        }
    }

    private func report(_ reason: ExitReason) throws {
        switch reason {
        case .signal(let number):
            logger.info("stopped by signal \(number)")
        case .requested:
            logger.info("stopped")
        case .stopTimedOut:
            logger.warning("stopped with disk writes pending; the next start recovers from the WAL")
        case .stopped(.diskFailure(let text)):
            throw failure(.disk, text)
        case .stopped(.clonedIdentity(let text)):
            throw failure(.clonedIdentity, text)
        case .stopped(.unusable(let text)):
            throw failure(.badData, text)
        }
    }

    /// The log says why the process ends; so does standard error, unless they are one.
    private func failure(_ status: ProcessStatus, _ text: String) -> CommandFailure {
        if settings.logFile != nil || settings.logFormat == .json {
            logger.critical("\(text)")
        }
        return CommandFailure(status, text)
    }
}

extension ProcessStatus {
    init(_ error: StartError) {
        self =
            switch error {
            case .directoryInUse, .directoryUnusable: .directory
            case .portTaken, .listenerRefused, .socketRefused, .noSuchPort: .unavailable
            case .newerFormat, .corrupt, .identity, .abandoned: .badData
            case .tooFewDescriptors, .system: .internalError
            }
    }
}

extension Logger.Level {
    init(_ level: NodeSettings.LogThreshold) {
        self =
            switch level {
            case .debug: .debug
            case .info: .info
            case .warning: .warning
            case .error: .error
            }
    }

    init(_ level: LogLevel) {
        self =
            switch level {
            case .debug: .debug
            case .info: .info
            case .warning: .warning
            case .error: .error
            }
    }
}
