import Admin
import ArgumentParser
import Backup
import CommandLineSupport
import FoundationEssentials
import Primitives
import RDB
import Settings

/// `martlet hand-back`: returns a standalone node's directory to Redis.
struct HandBackCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hand-back",
        abstract: "Convert a stopped standalone node's directory for Redis or Valkey.",
        usage: "martlet hand-back [FILE] [--format FORMAT] [--with-json] [--allow-loss] [FLAGS]",
        discussion: """
            Stop the node and Redis first. Pass the configuration file and the flags that the node ran with. \
            The command writes the data as an RDB file \
            and as an AOF, so that Redis 7.0 or later loads it with or without appendonly. It moves Redis's \
            older files and the node's own into before-hand-back.N, and deletes nothing.

            If Redis can't hold some keys, nothing is replaced, and the exit status is 65.
            """)

    @Option(
        help: ArgumentHelp("Configuration file (TOML or redis.conf).", valueName: "file"),
        completion: .file())
    var config: String?

    @Option(
        help: ArgumentHelp(
            "As for export (default: that of the files which Redis has left, or else redis-7.0)."))
    var format: String?

    @Flag(help: "Include JSON documents, for Redis 8 or a server with a JSON module.")
    var withJson = false

    @Flag(help: "Proceed even if keys are omitted or changed.")
    var allowLoss = false

    @Argument(
        parsing: .allUnrecognized,
        help: ArgumentHelp("Settings as flags: --KEY VALUE or --KEY=VALUE.", valueName: "setting"))
    var settings: [String] = []

    func run(_ invocation: Invocation) throws {
        let configuration: ServeConfiguration
        do throws(SettingsError) {
            // No client is served on the configured ports, so they need no password.
            configuration = try ServeConfiguration(
                file: config, environment: Array(ProcessInfo.processInfo.environment),
                flags: settings.filter { $0 != "--insecure" } + ["--security.insecure=true"],
                invocation)
        } catch {
            throw CommandFailure(.settings, error.description)
        }
        let handBack = HandBack(configuration)
        let chosen = try format.map(ExportCommand.format(named:)) ?? handBack.formerFormat
        var options = Exporter.Options(
            format: chosen, shardedDatabase: 0, temporaryDirectory: spoolDirectory)
        options.keepsDocuments = withJson
        do {
            try handBack.run(options) { summary in
                ExportCommand.warn(of: summary, in: chosen)
                guard summary.losses.isEmpty || allowLoss else {
                    throw CommandFailure(
                        .badData,
                        "\(chosen.rawValue) does not fully preserve the keys above. --allow-loss accepts that"
                    )
                }
                Console.print("exported \(counted(summary.keyCount, "key")) as \(chosen.rawValue)")
            }
        } catch {
            throw CommandFailure(
                error, prefix: "\(configuration.settings.dataDirectory) was not handed back")
        }
    }
}
