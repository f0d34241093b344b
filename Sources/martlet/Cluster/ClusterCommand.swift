import Admin
import ArgumentParser
import CommandLineSupport
import EventLoop
import Glibc

/// `martlet cluster …`: asks any node of a running cluster.
struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Inspect a running cluster and manage its membership.",
        subcommands: [
            ClusterInitCommand.self, ClusterJoinCommand.self, ClusterStatusCommand.self,
            ClusterPrefixesCommand.self,
            ClusterRemoveCommand.self,
            ClusterReplaceCommand.self,
            ClusterForgetCommand.self,
            ClusterRecoverCommand.self,
        ])
}

/// `martlet cluster status`: the topology as one node knows it.
struct ClusterStatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show nodes, health, shards, leaders, terms, replication lag and slots.",
        discussion: ProcessStatus.help)

    @OptionGroup var admin: AdminOptions

    @Flag(help: "Refresh every second until interrupted.")
    var watch = false

    @Flag(help: "Output JSON only; with --watch, one document per line.")
    var json = false

    func run() throws {
        let client = try admin.client()
        repeat {
            do {
                let report = try waitFor { try await client.reportEvenIfStarting() }
                if json {
                    try Console.printJSON(report)
                } else {
                    show(report, try waitFor { await client.history() })
                }
            } catch let failure as CommandFailure where watch {
                Console.error("martlet: \(failure.text)")
            }
            if watch {
                sleep(1)
            }
        } while watch
    }

    private func show(_ report: StatusReport, _ history: HistoryReport?) {
        let table = StatusTable(report, history, now: SystemClock.now().wallMilliseconds)
        // Home and clear to the end, so that the picture doesn't flicker.
        Console.print((watch ? "\u{1B}[H\u{1B}[J" : "") + table.text)
    }
}
