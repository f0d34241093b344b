/// How far a node that has joined a cluster is from the goal that all data survives the loss of any node.
package enum JoinProgress: Equatable {
    /// This ends without an operator.
    case waiting(String)
    /// This does not, unless it is a moment's failure.
    case blocked(String)
    /// The node has the address of this member, which has lost its data.
    case succeeds(String)
    /// The node is ready, but two nodes hold no more replicas than one.
    case needsThirdNode
    case replicated

    private static let replicaCount = 3

    package init(_ report: StatusReport) {
        guard report.cluster.id != nil else {
            self = .blocked(report.missing.joined(separator: "; "))
            return
        }
        guard report.cluster.formed,
            let own = report.nodes.first(where: { $0.id == report.node && $0.role != "joining" })
        else {
            self = .blocked("this node has not received the cluster's metadata")
            return
        }
        let leaving = (report.leaving ?? []).map(\.node)
        let staying = report.nodes.filter { !leaving.contains($0.id) && $0.role != "joining" }
        let absent = staying.filter { !$0.isAlive }
        if let former = staying.first(where: { $0.peer == own.peer && $0.id != own.id }) {
            // After a quick restart, gossip has not yet noticed that the former identity is gone.
            self =
                former.isAlive
                ? .blocked("\(former.label) has this node's peer address, and still seems alive")
                : .succeeds(former.id)
        } else if report.cluster.replicas < Self.replicaCount {
            self = .blocked(
                "the cluster was bootstrapped with cluster.replicas = \(report.cluster.replicas), which can't be changed"
            )
        } else if let node = absent.first,
            staying.count < Self.replicaCount || !Self.isReplicated(report)
        {
            self = .blocked(
                "\(node.label) is unreachable. Start it, or if it is lost: martlet cluster replace \(node.id) \(own.id)"
            )
        } else if staying.count >= Self.replicaCount, !Self.isReplicated(report) {
            self = Self.copying(report, among: staying)
        } else if let old = report.leaving?.first(where: { $0.successor == own.id }) {
            self = .waiting("replacing \(report.shownName(old.node))")
        } else if !report.missing.isEmpty {
            // Loading data has no time limit, like copying it.
            let reason = report.missing.joined(separator: "; ")
            self = report.ownProgress == nil ? .blocked(reason) : .waiting(reason)
        } else {
            self = staying.count < Self.replicaCount ? .needsThirdNode : .replicated
        }
    }

    private static func isReplicated(_ report: StatusReport) -> Bool {
        report.directory != nil && report.groups.allSatisfy { isReplicated($0, report) }
    }

    private static func isReplicated(_ group: StatusReport.Shard, _ report: StatusReport) -> Bool {
        // Until its addition is recorded, a voter may belong to a joint configuration, which still needs the old voters.
        let isGrowing = report.moving?.copies.contains { $0.shard == group.id && $0.from == nil }
        return group.leader != nil && isGrowing != true
            && report.nodes.count { $0.isAlive && group.hasVoter($0.id) } >= replicaCount
    }

    private static func copying(_ report: StatusReport, among nodes: [StatusReport.Node]) -> Self {
        guard report.cluster.balance != false else {
            return .blocked("no replicas are added until CONFIG SET cluster-balance yes")
        }
        let copies = report.moving?.copies ?? []
        if copies.isEmpty, let node = nodes.first(where: { $0.obstacle != nil }) {
            return .blocked("\(node.shownName) can't receive replicas: \(node.obstacle ?? "")")
        }
        if copies.isEmpty, let delay = report.moving?.delay { return .waiting(delay) }
        let doneCount = report.shards.count { isReplicated($0, report) }
        let count = "\(doneCount) of \(report.shards.count) shards have \(replicaCount) replicas"
        guard copies.isEmpty, report.moving?.waiting ?? 0 == 0 else { return .waiting(count) }
        return .blocked("\(count), and no copy is running or planned")
    }
}
