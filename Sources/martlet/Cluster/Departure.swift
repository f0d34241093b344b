import Admin
import CommandLineSupport
import FoundationEssentials
import Glibc
import Primitives

/// Asks for a node to leave, and follows it.
struct Departure {
    /// The id of the node that leaves.
    private(set) var node = ""
    /// Its name, or its id if the name is missing or ambiguous.
    private var nodeName = ""
    private let options: DepartureOptions
    private var client: AdminClient
    /// The last one that was answered.
    private var report: StatusReport
    private let clusterID: String?

    /// How often the cluster is asked how far it is.
    private static let pauseMicroseconds: UInt32 = 500_000
    /// How long to go on without any answer.
    private static let patience = 30.0
    /// So many refusals in a row are final, while the metadata group has a leader.
    private static let refusalLimit = 6
    /// How many digits of an id are shown, and needed. `a` may be the name of a node that is gone, and is the beginning of
    /// many ids.
    private static let leastDigitCount = 6

    init(of name: String, _ options: DepartureOptions) throws {
        let client = try options.admin.client()
        self.options = options
        self.client = client
        report = try waitFor { try await client.report() }
        clusterID = report.cluster.id
        node = try find(name)
        nodeName = report.nodes.first { $0.id == node }.map(report.commandName) ?? node
    }

    /// Sends the request, again if it gets lost, and prints how far the node is until it has left.
    mutating func follow(_ request: @escaping @Sendable (AdminClient) async throws -> Void) throws {
        try send(request)
        var shown = ""
        var (wasPlanned, isAnnounced) = (false, false)
        var refusalCount = 0
        var lastAnswer = Date()
        var lastStored = Date()
        while true {
            do {
                try refresh()
            } catch let failure as CommandFailure {
                // It ends as soon as it is removed, and only it may be within reach.
                if report.node == node, leaving?.isDone == true { break }
                guard Date().timeIntervalSince(lastAnswer) < Self.patience else { throw failure }
                usleep(Self.pauseMicroseconds)
                continue
            }
            if leaving == nil {
                guard report.nodes.contains(where: { $0.id == node && $0.role != "joining" }) else {
                    break
                }
                guard !wasPlanned else {
                    throw CommandFailure(
                        .unavailable, "node \(nodeName) stays: its removal was cancelled")
                }
                guard Date().timeIntervalSince(lastStored) < Self.patience else {
                    throw CommandFailure(
                        .unavailable,
                        "the request is not stored, because the metadata group has no quorum: start the missing nodes, "
                            + "and repeat the command. martlet cluster status shows them")
                }
            } else {
                lastStored = Date()
            }
            do {
                // The request may have been lost with the metadata group's leader.
                if leaving == nil { try send(request) }
                (lastAnswer, refusalCount) = (Date(), 0)
            } catch let failure as CommandFailure {
                // Another request may have come first, and have taken the last node that could go.
                if report.directory?.leader != nil { refusalCount += 1 }
                guard refusalCount < Self.refusalLimit,
                    Date().timeIntervalSince(lastAnswer) < Self.patience
                else { throw failure }
            }
            guard !options.detach else {
                if leaving != nil { return }
                usleep(Self.pauseMicroseconds)
                continue
            }
            if leaving?.orderly == true { wasPlanned = true }
            if leaving != nil, !exchange(&isAnnounced, with: true) {
                Console.print("stored; the operation continues if you interrupt this command")
            }
            let progress = leaving.map(progress) ?? "waiting for a quorum to store the request"
            if progress != shown { Console.print(progress) }
            shown = progress
            usleep(Self.pauseMicroseconds)
        }
        if !options.detach { Console.print("node \(nodeName) has left") }
    }

    /// Sends the request until the node isn't leaving any more.
    mutating func cancel(_ request: @escaping @Sendable (AdminClient) async throws -> Void) throws {
        let begin = Date()
        let others = (report.leaving ?? []).map { report.shownName($0.node) }
        let remark =
            leaving != nil
            ? ""
            : ": it wasn't leaving"
                + (others.isEmpty ? "" : "; leaving: \(others.joined(separator: ", "))")
        repeat {
            try send(request)
            if options.detach { return }
            usleep(Self.pauseMicroseconds)
            try refresh()
            guard Date().timeIntervalSince(begin) < Self.patience else {
                throw CommandFailure(
                    .unavailable,
                    "the metadata group is not responding: node \(nodeName) is still leaving")
            }
        } while leaving != nil
        // It is refused if the node has left meanwhile.
        try send(request)
        Console.print("node \(nodeName) stays\(remark)")
    }

    private var leaving: StatusReport.Departure? { report.leaving?.first { $0.node == node } }

    private func send(_ request: @escaping @Sendable (AdminClient) async throws -> Void) throws {
        let client = client
        try waitFor { try await request(client) }
    }

    /// Gets a new report; from another node, if the one that was asked is the one that leaves, and has ended.
    private mutating func refresh() throws {
        do {
            let client = client
            let next = try waitFor { try await client.report() }
            // A node that has just started goes by an older metadata.
            if next.cluster.epoch >= report.cluster.epoch { report = next }
        } catch let failure as CommandFailure {
            // Where all listen on loopback of machines of their own, the addresses say nothing.
            let own = report.nodes.first { $0.id == node }?.admin
            let others = report.nodes.filter { $0.isAlive && $0.admin != own }
            for address in others.compactMap({ Address($0.admin) }) where report.node == node {
                let other = client.client(ofPeer: address)
                guard let next = try? waitFor({ try await other.report() }),
                    next.cluster.id == clusterID
                else { continue }
                (client, report) = (other, next)
                return
            }
            throw failure
        }
    }

    private func progress(_ leaving: StatusReport.Departure) -> String {
        guard leaving.replicas == 0 else {
            let wait =
                leaving.obstacle ?? report.moving?.delay.map { String($0.prefix { $0 != "," }) }
            return "\(counted(leaving.replicas, "replica")) left to move off node \(nodeName)"
                + (wait.map { "; waiting: \($0)" } ?? "")
        }
        if leaving.voter == true {
            return
                "no replicas left on node \(nodeName); waiting for another node to take over its metadata vote"
        }
        // In tens, or there would be a line each second.
        let seconds = leaving.orderly == true ? ((leaving.lingers ?? 0) + 9) / 10 * 10 : 0
        return "no replicas left on node \(nodeName)"
            + (seconds > 0
                ? "; it redirects clients to the new leaders, and exits within \(seconds) s (cluster.leave-delay)"
                : "")
    }

    /// The id of the node that has the name `prefix`, or whose id begins so.
    func find(_ prefix: String) throws -> String {
        let named = report.nodes.filter { $0.name == prefix }
        let found =
            named.isEmpty && prefix.count >= Self.leastDigitCount
            ? report.nodes.filter { $0.id.hasPrefix(prefix.lowercased()) } : named
        guard let only = found.first else {
            throw CommandFailure(
                .usage,
                "no node has the name or id prefix \"\(prefix)\""
                    + (prefix.count < Self.leastDigitCount
                        ? " (an id prefix needs at least \(Self.leastDigitCount) digits)" : "")
            )
        }
        guard found.count == 1 else {
            throw CommandFailure(
                .usage,
                "\(found.count) nodes have the name or id prefix \"\(prefix)\": "
                    + found.map(\.id).joined(separator: ", "))
        }
        return only.id
    }
}

extension StatusReport.Departure {
    /// Whether the node is removed within the next second or two.
    fileprivate var isDone: Bool { replicas == 0 && lingers ?? 0 <= 2 }
}
