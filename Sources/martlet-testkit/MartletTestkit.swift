import ArgumentParser
import CommandLineSupport
import FoundationEssentials

/// The program that `martlet simulate` and `martlet workload` execute. It is separate so that the server builds sooner.
@main
struct MartletTestkit: ParsableCommand {
    static let configuration = CommandConfiguration(
        // Users type `martlet`, so usage lines and errors have that name.
        commandName: "martlet",
        abstract: "Martlet's simulator and workloads.",
        version: Program.versionAndCommit,
        subcommands: [SimulateCommand.self, WorkloadCommand.self])

    static func main() {
        Program.run(self) { words in
            // The simulator contains its own copy of the server's core, so a stale one would test other code.
            if let caller = ProcessInfo.processInfo.environment[TestkitInterface.callerVariable],
                caller != Program.versionAndCommit
            {
                Console.error(
                    "martlet: warning: \(TestkitInterface.programName) is \(Program.versionAndCommit), "
                        + "but martlet is \(caller); build or install them together")
            }
            var command = try parseAsRoot(Array(words.dropFirst()))
            try command.run()
        }
    }
}
