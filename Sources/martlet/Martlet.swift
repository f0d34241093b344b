import ArgumentParser
import CVersion
import EventLoop
import Glibc
import Settings

/// The program: each subcommand is a line here.
@main
struct Martlet: ParsableCommand {
    static let version = "0.4.0"
    static let commit = unsafe String(cString: martlet_commit())
    static let versionAndCommit = "\(version) (commit \(commit))"

    static let configuration = CommandConfiguration(
        commandName: "martlet",
        abstract: "A Redis-compatible data store, replicated with Raft.",
        version: versionAndCommit,
        subcommands: [
            ServeCommand.self,
            ProxyCommand.self,
            LocalCommand.self,
            ClusterCommand.self,
            SpreadCommand.self,
            BackupCommand.self,
            RestoreCommand.self,
            PointInTimeCommand.self,
            ImportCommand.self,
            ExportCommand.self,
            HealthCommand.self,
            BenchCommand.self,
            SimulateCommand.self,
            WorkloadCommand.self,
        ])

    static func main() {
        // Dispatch wants some of its threads to come before those of others, which only root may ask for. Each refusal would
        // be a line in the system's log.
        unsafe setenv("LIBDISPATCH_LOG", "NO", 0)
        let invocation = Invocation(arguments ?? CommandLine.arguments)
        if let text = unknownCommand(in: invocation.arguments) {
            exit(withError: ValidationError(text))
        }
        do {
            var command = try parseAsRoot(invocation.arguments)
            if let serve = command as? ServeCommand { return try serve.run(invocation) }
            try command.run()
        } catch let failure as any ExitFailure {
            Console.error("martlet: \(failure.description)")
            exit(withError: ExitCode(failure.status.rawValue))
        } catch {
            exit(withError: error)
        }
    }

    /// What is wrong with a mistyped subcommand; `nil` when there is none. The parser would blame the option behind it.
    static func unknownCommand(in arguments: [String]) -> String? {
        var command: any ParsableCommand.Type = Martlet.self
        var path = "martlet"
        for word in arguments where !command.configuration.subcommands.isEmpty {
            if word.hasPrefix("-") || word == "help" { return nil }
            let commands = command.configuration.subcommands
            guard let next = commands.first(where: { $0._commandName == word }) else {
                let guess = nearestKey(to: word, among: commands.map { $0._commandName })
                return "There is no '\(path) \(word)'."
                    + (guess.map { " Did you mean '\(path) \($0)'?" } ?? "")
            }
            command = next
            path += " \(word)"
        }
        return nil
    }

    /// What the process was called with. `CommandLine` looks for it beside the environment, and finds nothing when a preloaded
    /// library has changed that: then the system is asked.
    private static var arguments: [String]? {
        guard let line = try? FileSystem.read("/proc/self/cmdline") else { return nil }
        // Each word ends with a zero.
        return line.split(separator: 0, omittingEmptySubsequences: false).dropLast()
            .map { String(decoding: $0, as: UTF8.self) }
    }
}
