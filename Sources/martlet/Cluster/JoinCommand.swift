import Admin
import ArgumentParser
import CommandLineSupport
import ControlPlane
import Glibc
import Primitives
import Settings

/// `martlet cluster join HOST`: an empty node joins a cluster, and the command follows the replication.
struct ClusterJoinCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Add this node to a cluster, and wait until the data has three replicas.",
        discussion: """
            Run it on a new, empty node. All nodes need the same cluster.secret, and those without seeds \
            cluster.bootstrap = "manual". \
            On the second node, the command returns once that has joined: replicas are added only with the third. \
            A node that has lost its data replaces its former identity. Replication continues if the command is \
            interrupted, and you can run it again.

            """ + ProcessStatus.help)

    @OptionGroup var admin: AdminOptions

    @Option(
        help: ArgumentHelp(
            "How long to wait for an obstacle to end. Copying has no limit.", valueName: "seconds"))
    var timeout: UInt32 = 20

    @Argument(
        help: ArgumentHelp(
            "A node of the cluster, with its peer port unless that is \(defaultPort).",
            valueName: "host[:port]"))
    var peer: String

    private static let defaultPort = NodeSettings.standard.peerListen.port
    private static let pauseMicroseconds: UInt32 = 200_000
    /// A state is printed once it has lasted this long, and a countdown no more often than ``repeatTime``.
    private static let settlingTime = Duration.seconds(1)
    private static let repeatTime = Duration.seconds(10)

    func run() throws {
        guard let address = Address(peer) ?? Address("\(peer):\(Self.defaultPort)"),
            address.port != 0, HostKind(address.host) != .wildcard
        else {
            throw CommandFailure(
                .usage, "\(peer.escapedForTerminal): expected a node's host, or host:port")
        }
        let client = try admin.client()
        try follow(failing: "this node has not joined") {
            try checkReachesPeers(waitFor { try await client.report() }, at: address)
            try waitFor { try await client.request(JoinRequest(peer: "\(address)")) }
            return nil
        }
        try follow(failing: "the join is not complete") { try step(client) }
    }

    private func checkReachesPeers(_ report: StatusReport, at address: Address) throws {
        guard
            let own = report.nodes.first(where: { $0.id == report.node }).flatMap({
                Address($0.peer)
            }),
            HostKind(own.host) == .loopback, HostKind(address.host) == .numeric
        else { return }
        throw CommandFailure(
            .unavailable,
            "its peer address is \(own), which \(address) can't reach. Set listen.peer and advertise.host"
        )
    }

    /// Returns what the command is waiting for; `nil` once it is done.
    private func step(_ client: AdminClient) throws -> String? {
        let report = try waitFor { try await client.report() }
        switch JoinProgress(report) {
        case .waiting(let reason): return reason
        case .blocked(let reason): throw CommandFailure(.unavailable, reason)
        case .succeeds(let former):
            let request = DepartureRequest(node: former, successor: report.node)
            try waitFor { try await client.request(request) }
            return "replacing \(former), which had this node's address"
        case .needsThirdNode:
            warn(of: report)
            Console.print(
                "joined as the second node. The data still has one replica, because two would tolerate no failure: "
                    + "join a third node")
        case .replicated:
            warn(of: report)
            Console.print("joined. The data has three replicas, and survives the loss of any node")
        }
        return nil
    }

    /// A wrong password, secret or durability on this node shows in the status.
    private func warn(of report: StatusReport) {
        let codes: [String?] = [ProblemCode.passwordMismatch, .secretMismatch, .mixedDurability]
            .map(\.rawValue)
        for problem in report.problems ?? [] where codes.contains(problem.code) {
            Console.error("martlet: warning: \(problem.what.escapedForTerminal)")
        }
    }

    /// Repeats `step` until it returns `nil`, or has only failed for ``timeout``.
    private func follow(failing consequence: String, _ step: () throws -> String?) throws {
        var deadline = ContinuousClock.now + .seconds(timeout)
        var (shown, showAt) = ("", ContinuousClock.now + Self.settlingTime)
        while true {
            let reason: String
            do {
                guard let waiting = try step() else { return }
                reason = waiting
                deadline = .now + .seconds(timeout)
            } catch let failure as CommandFailure where failure.status != .usage {
                reason = failure.text
                // The first request only sends the question.
                guard ContinuousClock.now < deadline + Self.settlingTime else {
                    throw CommandFailure(.unavailable, "\(consequence): \(reason)")
                }
            }
            if reason != shown, .now >= showAt {
                Console.print("waiting: \(reason.escapedForTerminal)")
                (shown, showAt) = (reason, .now + Self.repeatTime)
            }
            usleep(Self.pauseMicroseconds)
        }
    }
}
