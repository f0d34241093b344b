package import ArgumentParser
import CVersion
import EventLoop
import Glibc

/// The version, the start and the exit of `martlet` and `martlet-testkit`.
package enum Program {
    package static let version = "0.6.0"
    package static let commit = unsafe String(cString: martlet_commit())
    package static let versionAndCommit = "\(version) (commit \(commit))"

    /// Calls `body` with the command line, and turns an error into a message and an exit status.
    package static func run(_ root: (some ParsableCommand).Type, _ body: ([String]) throws -> Void)
    {
        // Dispatch wants some of its threads to come before those of others, which only root may ask for. Each refusal would
        // be a line in the system's log.
        unsafe setenv("LIBDISPATCH_LOG", "NO", 0)
        do {
            try body(arguments ?? CommandLine.arguments)
        } catch let failure as any ExitFailure {
            Console.error("martlet: \(failure.description)")
            root.exit(withError: ExitCode(failure.status.rawValue))
        } catch {
            root.exit(withError: error)
        }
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
