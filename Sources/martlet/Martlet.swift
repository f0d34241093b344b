import ArgumentParser
import CommandLineSupport
import Commands
import Settings

/// The program: each subcommand is a line here.
@main
struct Martlet: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "martlet",
        abstract: "A Redis-compatible data store, replicated with Raft.",
        version: Program.versionAndCommit,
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
            HandBackCommand.self,
            HealthCommand.self,
            BenchCommand.self,
            Testkit.Simulate.self,
            Testkit.Workload.self,
        ])

    static func main() {
        Program.run(self) { words in
            let invocation = Invocation(words)
            if invocation.isRedisServer, invocation.arguments.contains("--version") {
                return Console.print(redisVersionLine)
            }
            if let text = unknownCommand(in: invocation.arguments) { throw ValidationError(text) }
            if Testkit.handles(invocation.arguments) { try Testkit.run(invocation.arguments) }
            var command = try parseAsRoot(invocation.arguments)
            if let serve = command as? ServeCommand { return try serve.run(invocation) }
            if let handBack = command as? HandBackCommand { return try handBack.run(invocation) }
            try command.run()
        }
    }

    /// Test fixtures and start scripts parse Redis's line for its version.
    private static var redisVersionLine: String {
        "Redis server v=\(ParameterTable.redisVersion.standard) sha=00000000:0 malloc=libc bits=64 build=0 "
            + "martlet \(Program.versionAndCommit)"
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
}
