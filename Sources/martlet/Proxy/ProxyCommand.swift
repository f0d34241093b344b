import Admin
import ArgumentParser
import CommandLineSupport
import EventLoop
import FoundationEssentials
import Glibc
import Logging
import Primitives
import Runtime
import Settings

/// `martlet proxy`: runs a sidecar until it is asked to stop.
struct ProxyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "proxy",
        abstract: "Run a stateless sidecar that hides node failures from an application.",
        usage:
            "martlet proxy [--config FILE] [--check] [--insecure] [--KEY VALUE | --KEY=VALUE]...",
        discussion: """
            Serves Redis clients on listen.plain (default: 127.0.0.1:6379) and forwards each request to its \
            shard's leader. Requires cluster.seeds, the nodes' proxy.secret, and security.password if the nodes \
            have one. listen.metrics serves /livez, /readyz and /metrics.

            SETTINGS (described by `martlet serve --help`)
            \(Setting.all.filter(\.appliesToProxy).map(\.key).joined(separator: ", "))

            \(ProcessStatus.help)
            """)

    @Option(
        help: ArgumentHelp("Configuration file (TOML).", valueName: "file"), completion: .file())
    var config: String?

    @Flag(help: "Validate the configuration and exit.")
    var check = false

    @Flag(help: "Allow a non-loopback client port without a password.")
    var insecure = false

    @Argument(
        parsing: .allUnrecognized,
        help: ArgumentHelp("Settings as flags: --KEY VALUE or --KEY=VALUE.", valueName: "setting"))
    var settings: [String] = []

    private typealias Reload = @Sendable () -> Result<NodeSettings, SettingsError>?

    func run() throws {
        let flags = insecure ? settings + ["--security.insecure=true"] : settings
        let load: @Sendable () -> Result<NodeSettings, SettingsError> = { [config] in
            Result { () throws(SettingsError) in
                try NodeSettings.load(
                    file: config, environment: Array(ProcessInfo.processInfo.environment),
                    flags: flags, runtimeParameters: runtimeParameterNames(), isProxy: true)
            }
        }
        let loaded = try load().mapError { CommandFailure(.settings, $0.description) }.get()
        guard !check else {
            let credentials = try watchCredentials(of: loaded, isProxy: true, log: { _, _ in })
            if let text = credentials.invalidity { throw CommandFailure(.settings, text) }
            for text in credentials.current.warnings {
                Console.error("martlet: warning: \(text)")
            }
            return Console.print("the settings are valid")
        }
        let isRepeatable = ![config, loaded.proxySecretFile?.path].contains {
            $0.map(CredentialWatch.isStream) == true
        }
        try Self.serve(loaded) { isRepeatable ? load() : nil }
    }

    private static func serve(_ settings: NodeSettings, reload: @escaping Reload) throws {
        let writer = try LogWriter(path: settings.logFile)
        defer { writer.flush() }
        let logger = Logger(label: "martlet") { _ in
            LineLogHandler(
                level: Logger.Level(settings.logLevel), format: settings.logFormat,
                write: { writer.write($0) })
        }
        let log: CredentialWatch.Log = { logger.log(level: Logger.Level($0), "\($1)") }
        let credentials = try watchCredentials(of: settings, isProxy: true, log: log)
        for warning in credentials.current.warnings { log(.warning, warning) }
        var configuration = NodeConfiguration(settings, log: log)
        configuration.credentials = credentials.current
        configuration.changeTLS = { credentials.change($0, done: $1) }
        let runtime: ProxyRuntime
        do throws(StartError) {
            runtime = try ProxyRuntime(configuration)
        } catch {
            throw CommandFailure(ProcessStatus(error), error.description)
        }
        let metrics: AdminServer?
        do {
            try credentials.start(publish: { runtime.use($0) }, reload: reload)
            metrics = try openMetrics(of: runtime, settings, credentials, log: log)
        } catch {
            runtime.requestStop()
            _ = runtime.run()
            throw error
        }
        defer { metrics?.stop() }
        let address = [settings.plainListen?.description, settings.unixSocketPath].compactMap { $0 }
            .joined(separator: " and ")
        log(
            .info,
            "martlet \(Program.versionAndCommit) proxy \(runtime.id) started on \(address), pid \(getpid())"
        )
        ServiceManager.notifyReady()
        if case .stopped(let reason) = runtime.run() {
            throw CommandFailure(.internalError, "\(reason)")
        }
        log(.info, "stopped")
    }

    private static func openMetrics(
        of runtime: ProxyRuntime, _ settings: NodeSettings, _ credentials: CredentialWatch,
        log: @escaping CredentialWatch.Log
    ) throws -> AdminServer? {
        guard let address = settings.metricsListen else { return nil }
        do {
            let tasks = try TaskThread()
            let source = ProxyStatusSource(
                runtime: runtime, name: settings.nodeName, credentials: credentials, tasks: tasks)
            return try AdminServer(
                address: address, names: ListenerNames([]),
                source: { source },
                purpose: .metrics, on: tasks, credentials: { credentials.current },
                log: { log(.warning, $0) })
        } catch {
            let reason = (error as? SystemError)?.reason ?? "\(error)"
            throw CommandFailure(
                .unavailable, "the metrics listener can't use \(address): \(reason)")
        }
    }
}
