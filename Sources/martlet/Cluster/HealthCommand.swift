import Admin
import ArgumentParser
import CommandLineSupport
import FoundationEssentials
import Glibc

/// `martlet health`: the health check of a container or a script, which has no other HTTP client at hand.
struct HealthCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "health",
        abstract: "Check a node's readiness; exit with status 0 if it is ready.",
        discussion: """
            A node is ready when each of its shards has a leader and its replicas have caught up. If it isn't, \
            the reasons are written to standard error.

            \(ProcessStatus.help)
            """)

    @OptionGroup var admin: AdminOptions

    @Flag(help: "Check liveness only.")
    var live = false

    @Flag(
        help:
            "Check the whole cluster: no warning, every node alive, every replica present and caught up. Takes 2 to 5 s."
    )
    var cluster = false

    func validate() throws {
        if live, cluster { throw ValidationError("--live and --cluster exclude each other") }
    }

    func run() throws {
        let client = try admin.client()
        if cluster { return try checkCluster(client) }
        let path = live ? "/livez" : "/readyz"
        let (status, body) = try waitFor { try await client.get(path) }
        guard status != 200 else { return }
        let readiness = try? JSONDecoder().decode(Readiness.self, from: body)
        throw CommandFailure(
            .unavailable,
            readiness.map { "not ready: " + $0.missing.joined(separator: "; ") }
                ?? (try? JSONDecoder().decode(AdminOutcome.self, from: body))?.error
                ?? "\(client.address) answered \(path) with status \(status)")
    }

    private func checkCluster(_ client: AdminClient) throws {
        var report = try waitFor { try await client.report() }
        let check = ClusterCheck(first: report)
        let start = ContinuousClock.now
        var milliseconds = 0
        while true {
            switch check.verdict(on: report, after: milliseconds) {
            case .passed:
                if let caveat = ClusterCheck.caveat(in: report) {
                    Console.error("martlet: warning: \(caveat.escapedForTerminal)")
                }
                return
            case .failed(let reasons):
                throw CommandFailure(
                    .unavailable, "the cluster is not ready: " + reasons.joined(separator: "; "))
            case .undecided:
                usleep(250_000)
                milliseconds = Int((ContinuousClock.now - start) / .milliseconds(1))
                report = try waitFor { try await client.report() }
            }
        }
    }
}
