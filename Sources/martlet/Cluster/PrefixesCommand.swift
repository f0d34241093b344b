import Admin
import ArgumentParser
import CommandLineSupport
import Glibc

/// `martlet cluster prefixes`: has a node observe database 0, and prints its report.
struct ClusterPrefixesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "prefixes",
        abstract:
            "Show database 0's memory and requests by key prefix, and which prefixes to spread.",
        discussion: """
            Samples keys and requests on all nodes and proxies, so run it under typical load. It changes nothing, and shows \
            no values. If the node is already observing, --seconds sets the remaining time.

            \(ProcessStatus.help)
            """)

    @OptionGroup var admin: AdminOptions

    @Option(help: "How long to observe, from 1 to 600.")
    var seconds = 10

    @Flag(help: "Output JSON only.")
    var json = false

    func run() throws {
        let allowed = PrefixRequest.allowedSeconds
        guard allowed.contains(seconds) else {
            throw CommandFailure(
                .usage,
                "--seconds \(seconds): expected \(allowed.lowerBound) to \(allowed.upperBound)")
        }
        var patient = try admin.client()
        // The node may be overloaded, and one late answer would waste the observation.
        patient.timeoutSeconds = 30
        let (client, request) = (patient, PrefixRequest(seconds: seconds))
        try waitFor { try await client.request(request) }
        if !json { Console.error("Observing database 0 for \(seconds) s ...") }
        var progress = try waitFor { try await client.prefixes() }
        let earlierCount = progress.finished
        while progress.secondsLeft != nil, progress.finished == earlierCount {
            usleep(250_000)
            progress = try waitFor { try await client.prefixes() }
        }
        guard let report = progress.report else {
            throw CommandFailure(
                .unavailable, progress.error ?? "\(client.address) restarted during the observation"
            )
        }
        if json { try Console.printJSON(report) } else { Console.print(report.text) }
    }
}
