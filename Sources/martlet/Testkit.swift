import ArgumentParser
import CTestkitEntry
import CommandLineSupport
import Glibc

/// Passes `martlet simulate` and `martlet workload` to `martlet-testkit`.
///
/// In a build directory that is a second file. The packages link both programs into one, which halves their size.
enum Testkit {
    /// Only lists the subcommand in `martlet --help`.
    struct Simulate: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "simulate", abstract: TestkitInterface.simulateAbstract)
    }

    /// Only lists the subcommand in `martlet --help`.
    struct Workload: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "workload", abstract: TestkitInterface.workloadAbstract)
    }

    /// Whether the arguments run one of the two subcommands, or ask for its help.
    static func handles(_ arguments: [String]) -> Bool {
        let name = arguments.first { $0 != "help" }
        return name == Simulate._commandName || name == Workload._commandName
    }

    /// Replaces this process, so that signals, standard input and the exit status need no forwarding.
    static func run(_ arguments: [String]) throws -> Never {
        martlet_run_linked_testkit()
        let own = try NodeProcess.thisProgram()
        let name = TestkitInterface.programName
        let path = (own.split(separator: "/").dropLast().map { "/\($0)" } + ["/\(name)"]).joined()
        var reason = "it is martlet itself"
        // The variable is set if this process was started as the second program.
        if unsafe getenv(TestkitInterface.callerVariable) == nil {
            unsafe setenv(TestkitInterface.callerVariable, Program.versionAndCommit, 1)
            let words = unsafe ([path] + arguments).map { unsafe strdup($0) }
            unsafe execv(path, words + [nil])
            reason = unsafe String(cString: strerror(errno))
        }
        throw CommandFailure(
            .unavailable,
            "this command needs \(path): \(reason). Build it with "
                + "'tools/build \(name)', or install a package, whose martlet includes it.")
    }
}
