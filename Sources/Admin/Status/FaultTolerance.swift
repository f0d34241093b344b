import Primitives

/// Whether every Raft group keeps its quorum if any one node stops.
///
/// A group that could have more voters is *incomplete*, which waiting or an operator's action ends. A cluster that is too small by
/// design has a ``limit`` instead: a rollout that waited for it would never finish.
struct FaultTolerance {
    private static let leastVoterCount = 3

    private let report: StatusReport
    /// The nodes that are not leaving.
    private let nodeCount: Int

    init(_ report: StatusReport) {
        self.report = report
        let leaving = (report.leaving ?? []).map(\.node)
        nodeCount = report.nodes.count { !leaving.contains($0.id) }
    }

    /// The groups that are incomplete, followed by the known causes; empty if there are none.
    var obstacles: [String] {
        let incomplete = report.groups.filter(isIncomplete)
        guard !incomplete.isEmpty else { return [] }
        let sole = report.nodes.compactMap { node -> String? in
            let groups = incomplete.filter { voters(of: $0) == [node.id] }.map(\.id)
            return groups.isEmpty
                ? nil
                : "\(node.shownName) has the only voting replica of \(StatusReport.list(groups))"
        }
        let others = incomplete.filter { voters(of: $0).count != 1 }.map(\.id)
        return sole
            + (others.isEmpty
                ? [] : ["\(StatusReport.list(others)) would lose quorum if a node stopped"])
            + causes
    }

    /// Why stopping a node causes an outage even when no group is incomplete; `nil` if it causes none.
    var limit: String? {
        let fragile = report.groups.filter { !survivesStop($0) }.map(\.id)
        guard !fragile.isEmpty else { return nil }
        let cause =
            if nodeCount < Self.leastVoterCount {
                "the cluster has fewer than three nodes"
            } else if report.cluster.replicas < Self.leastVoterCount {
                "cluster.replicas is \(report.cluster.replicas)"
            } else {
                "adding replicas needs feature version \(FeatureVersion.growth)"
            }
        return "stopping a node can make \(StatusReport.list(fragile)) unavailable: \(cause)"
    }

    private func isIncomplete(_ group: StatusReport.Shard) -> Bool {
        // Replicas are added only up to an odd number, or to the replication factor.
        let factor = group.id == 0 ? Self.leastVoterCount : report.cluster.replicas
        let wanted = min(factor, Self.leastVoterCount)
        guard canAddReplicas, nodeCount >= wanted else { return false }
        return wanted == Self.leastVoterCount
            ? !survivesStop(group) : voters(of: group).count < wanted
    }

    /// False while the feature version that adds replicas awaits an upgrade, which the check must not block.
    private var canAddReplicas: Bool {
        let needed = Int(FeatureVersion.growth)
        return report.cluster.level ?? 0 >= needed
            || report.cluster.held != true && report.nodes.allSatisfy { $0.level ?? 0 >= needed }
    }

    private func survivesStop(_ group: StatusReport.Shard) -> Bool {
        voters(of: group).count - 1 > group.replicas.count { $0.role == "voter" } / 2
    }

    /// The live nodes that vote in a group. The voter of a removed node counts toward the quorum's size, but is not among them.
    private func voters(of group: StatusReport.Shard) -> [String] {
        report.nodes.filter { $0.isAlive && group.hasVoter($0.id) }.map(\.id)
    }

    private var causes: [String] {
        guard report.cluster.balance != false else {
            return ["no replicas are added until CONFIG SET cluster-balance yes"]
        }
        let blocked = report.nodes.compactMap { node in
            node.obstacle.map { "\(node.shownName) can't receive replicas: \($0)" }
        }
        return blocked + [report.moving?.delay].compactMap(\.self)
    }
}
