import Admin
import ArgumentParser
import CommandLineSupport
import Glibc

/// `martlet cluster init`: bootstraps a new cluster from empty nodes.
struct ClusterInitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Bootstrap a new cluster.",
        discussion: """
            Empty seeds wait for this command, as does any node with cluster.bootstrap = "manual". \
            Run it once, against any \
            seed. It waits for all seeds, and changes nothing on a node that already has a cluster. Never run \
            it from a startup script: nodes that have lost their data would bootstrap an empty cluster.

            """ + ProcessStatus.help)

    @OptionGroup var admin: AdminOptions

    @Option(help: ArgumentHelp("How long to wait for the seeds.", valueName: "seconds"))
    var timeout: UInt32 = 60

    private static let pauseMicroseconds: UInt32 = 200_000

    func run() throws {
        let client = try admin.client()
        let deadline = ContinuousClock.now + .seconds(timeout)
        var isRequested = false
        var shown = ""
        while true {
            var reason = "bootstrap was requested, and continues once all seeds have agreed"
            do {
                let report = try waitFor { try await client.report() }
                if let id = report.cluster.id {
                    return Console.print(
                        isRequested
                            ? "bootstrapped cluster \(id)"
                            : "this node already belongs to cluster \(id): nothing was changed")
                }
                try waitFor { try await client.requestBootstrap() }
                isRequested = true
            } catch let failure as CommandFailure where failure.status != .usage {
                reason = failure.text
                if reason != shown { Console.print("waiting: \(reason)") }
                shown = reason
            }
            guard ContinuousClock.now < deadline else {
                throw CommandFailure(.unavailable, "no cluster after \(timeout) s: \(reason)")
            }
            usleep(Self.pauseMicroseconds)
        }
    }
}
