import Admin
import ArgumentParser
import CommandLineSupport
import FoundationEssentials
import Glibc

/// `martlet cluster recover`: the cluster goes on without servers that are lost for good.
struct ClusterRecoverCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recover",
        abstract:
            "Force recovery after permanent quorum loss; may lose writes.",
        discussion: """
            A shard that has lost quorum stays unavailable, because its surviving replicas may lack \
            acknowledged writes. This command lists the missing nodes and what may be lost, asks for \
            confirmation, and restarts such shards from the surviving replicas. Shards with a leader are not \
            affected. Afterwards, start an empty node for each lost one.

            \(ClusterRecoverCommand.otherCommand)

            """ + ProcessStatus.help)

    @OptionGroup var admin: AdminOptions

    @Flag(help: "Skip the confirmation prompt.")
    var yes = false

    private static let otherCommand =
        "To undo a flush or return to an earlier time, use 'martlet recover', which changes nothing in the cluster."

    /// How long the shards may take to elect leaders.
    private static let patience = 60.0
    /// A replica ignores the request while it may still have a leader, as just after its node has started.
    private static let repeatSeconds = 3.0
    private static let pauseMicroseconds: UInt32 = 200_000

    func run() throws {
        let client = try admin.client()
        let report = try waitFor { try await client.report() }
        let lost = report.nodes.filter { !$0.isAlive }
        guard report.cluster.id != nil else {
            throw CommandFailure(
                .unavailable,
                "\(client.address) belongs to no cluster yet: connect to a node that has data"
            )
        }
        guard report.leaderlessCount > 0 else {
            throw CommandFailure(
                .unavailable,
                "every shard has a leader: there is nothing to recover. "
                    + "If a node has only just stopped, repeat the command in ten seconds. \(Self.otherCommand)"
            )
        }
        Console.print(Self.plan(for: lost, report))
        Console.print(Self.otherCommand)
        guard yes || isConfirmed() else {
            throw CommandFailure(.usage, "not confirmed: nothing was changed")
        }
        let request = RecoveryRequest(lost: lost.map(\.id))
        try waitFor { try await client.request(request) }
        try follow(request, client)
        Console.print("Every shard has a leader again.")
        if !lost.isEmpty {
            Console.print(
                "Now start an empty node for each lost one. The cluster gives them the replicas after a minute, and drops the "
                    + "lost nodes. To replace one at once, run\n"
                    + lost.map { "  martlet cluster replace \($0.id) NEW" }
                    .joined(separator: "\n"))
        }
    }

    /// What is missing, and what it means to go on.
    static func plan(for lost: [StatusReport.Node], _ report: StatusReport) -> String {
        let count =
            report.shards.isEmpty
            ? "The metadata group has no leader, so the state of the other shards is unknown."
            : "\(report.leaderlessCount) of \(report.shards.count + 1) shards have no leader (counting the metadata group)."
        guard !lost.isEmpty else {
            return """
                Every node is reachable. \(count)
                Corrupt replicas can't vote. If you continue, these shards recover from their other replicas,
                and acknowledged writes held only by the corrupt ones are lost.
                """
        }
        return """
            These nodes are unreachable:
            \(lost.map { "  \($0.label), \($0.peer)" }.joined(separator: "\n"))
            \(count)

            If any of them can still start with its data directory, start it instead: that loses nothing.
            If you continue without them:
            - Leaderless shards recover from the surviving replicas. Acknowledged writes held only by the
              nodes above are lost.
            - These nodes can never rejoin with their data. They stop when they reach a survivor; until then,
              a majority of them can still accept writes.
            """ + (report.withoutReplicaText.map { "\n\n" + $0 } ?? "")
    }

    private func isConfirmed() -> Bool {
        Console.print("Type \"recover\" to continue without them:")
        return readLine()?.split(whereSeparator: \.isWhitespace) == ["recover"]
    }

    private func follow(_ request: RecoveryRequest, _ client: AdminClient) throws {
        let begin = Date()
        var sentAt = begin
        while true {
            let report = try waitFor { try await client.report() }
            if report.cluster.formed, report.leaderlessCount == report.withoutReplica.count {
                guard let text = report.withoutReplicaText else { return }
                throw CommandFailure(.unavailable, "the other shards have recovered. " + text)
            }
            guard Date().timeIntervalSince(begin) < Self.patience else {
                throw CommandFailure(
                    .unavailable,
                    "\(report.leaderlessCount) shards still have no leader; see `martlet cluster status`"
                )
            }
            if Date().timeIntervalSince(sentAt) >= Self.repeatSeconds {
                // The node checks the request again, and refuses it once every shard has a leader.
                _ = try? waitFor { try await client.request(request) }
                sentAt = Date()
            }
            usleep(Self.pauseMicroseconds)
        }
    }
}

extension StatusReport {
    /// Shards whose nodes are all gone.
    var withoutReplica: [Shard] {
        let alive = nodes.filter(\.isAlive).map(\.id)
        return shards.filter { shard in
            !shard.replicas.contains { alive.contains($0.node) }
                && shard.leader.map(alive.contains) != true
        }
    }

    var withoutReplicaText: String? {
        let gone = withoutReplica
        guard !gone.isEmpty else { return nil }
        return
            "No replica is left of these shards: \(gone.map { "\($0.id)" }.joined(separator: ", ")). Bring "
            + "back one of their nodes, or restore a backup into a new cluster."
    }

    /// Shards, and the metadata, that no live node leads.
    var leaderlessCount: Int {
        let alive = nodes.filter(\.isAlive).map(\.id)
        return ([directory].compactMap { $0 } + shards).count { shard in
            shard.leader.map { !alive.contains($0) } ?? true
        }
    }
}
