import ArgumentParser
import FoundationEssentials
import Glibc
import Primitives

/// `martlet cluster recover`: the cluster goes on without servers that are lost for good.
struct ClusterRecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract:
            "Go on without servers that are lost for good, where most copies of a shard are gone.",
        discussion: """
            A shard works while most of its copies do. If they are gone for good, the ones that are left can't know
            whether they have every confirmed write, so they don't go on by themselves. This command says which servers
            are missing and what may be lost, and asks before it lets the shards go on. Shards that have a leader are left
            alone. Afterwards replace the lost servers (martlet cluster replace).

            """ + ProcessStatus.help)

    @OptionGroup var admin: AdminOptions

    @Flag(help: "Don't ask.")
    var yes = false

    /// How long the shards may take to elect leaders.
    private static let patience = 60.0
    private static let pauseMicroseconds: UInt32 = 200_000

    func run() throws {
        try reportingFailures {
            let client = try admin.client()
            let report = try waitFor { try await client.report() }
            let lost = report.nodes.filter { !$0.isAlive }
            guard report.cluster.id != nil else {
                throw CommandFailure(
                    .unavailable,
                    "\(client.address) belongs to no cluster yet: ask a server that has data"
                )
            }
            guard report.leaderlessCount > 0 else {
                throw CommandFailure(
                    .unavailable, "every shard has a leader: there is nothing to recover")
            }
            Console.print(Self.plan(for: lost, report))
            guard yes || isConfirmed() else {
                throw CommandFailure(.usage, "not confirmed: nothing was changed")
            }
            let request = RecoveryRequest(lost: lost.map(\.id))
            try waitFor { try await client.request(request) }
            try follow(client)
            Console.print("Every shard has a leader again.")
            if !lost.isEmpty {
                Console.print(
                    "Now replace what was lost: start an empty server, then\n"
                        + lost.map { "  martlet cluster replace \($0.id) NEW" }
                        .joined(separator: "\n"))
            }
        }
    }

    /// What is missing, and what it means to go on.
    static func plan(for lost: [StatusReport.Node], _ report: StatusReport) -> String {
        let count =
            report.shards.isEmpty
            ? "The directory has no leader, and until it has one this server can't tell of the other shards."
            : "\(report.leaderlessCount) of \(report.shards.count + 1) shards have no leader (the directory is one of them)."
        guard !lost.isEmpty else {
            return """
                Every server answers. \(count)
                Copies that are damaged can't help to elect one. If you go on, these shards use the other copies, and confirmed
                writes that only the damaged ones had are lost.
                """
        }
        return """
            These servers don't answer:
            \(lost.map { "  \($0.label), \($0.peer)" }.joined(separator: "\n"))
            \(count)

            If one of these servers can still be started with its data folder, start it instead: nothing is lost then.
            If you go on without them,
            - shards without a leader go on with the copies that are left. Confirmed writes that only the servers above
              had are lost;
            - never start these servers again with their old data folders.
            """ + (report.withoutCopyText.map { "\n\n" + $0 } ?? "")
    }

    private func isConfirmed() -> Bool {
        Console.print("Type \"recover\" to go on without them:")
        return readLine()?.split(whereSeparator: \.isWhitespace) == ["recover"]
    }

    private func follow(_ client: AdminClient) throws {
        let begin = Date()
        while true {
            let report = try waitFor { try await client.report() }
            if report.cluster.formed, report.leaderlessCount == report.withoutCopy.count {
                guard let text = report.withoutCopyText else { return }
                throw CommandFailure(.unavailable, "the other shards go on. " + text)
            }
            guard Date().timeIntervalSince(begin) < Self.patience else {
                throw CommandFailure(
                    .unavailable,
                    "\(report.leaderlessCount) shards still have no leader; `martlet cluster status` says more"
                )
            }
            usleep(Self.pauseMicroseconds)
        }
    }
}

extension StatusReport {
    /// Shards whose nodes are all gone.
    var withoutCopy: [Shard] {
        let alive = nodes.filter(\.isAlive).map(\.id)
        return shards.filter { shard in
            !shard.replicas.contains { alive.contains($0.node) }
                && shard.leader.map(alive.contains) != true
        }
    }

    var withoutCopyText: String? {
        let gone = withoutCopy
        guard !gone.isEmpty else { return nil }
        return
            "No copy is left of these shards: \(gone.map { "\($0.id)" }.joined(separator: ", ")). Their keys can't be used "
            + "again without one of their servers: else restore a backup into a new cluster."
    }

    /// Shards, and the directory, that no live node leads.
    var leaderlessCount: Int {
        let alive = nodes.filter(\.isAlive).map(\.id)
        return ([directory].compactMap { $0 } + shards).count { shard in
            shard.leader.map { !alive.contains($0) } ?? true
        }
    }
}
