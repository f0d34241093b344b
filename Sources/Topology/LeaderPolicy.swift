package import Primitives

/// Narrows down which replicas should lead a shard. Load is balanced only among those.
///
/// The rules, in order: the operator's zones, the node or zone that the shard's requests come from, and the time to commit. A rule
/// that would leave no node is skipped.
package struct LeaderPolicy: Sendable {
    /// Why a leadership moves.
    package enum Reason: Sendable {
        case zoneSetting
        case clients
        case distance
        case load
        case loops
    }

    /// `cluster-leader-zones`.
    package var zones: [String] = []
    /// See ``LeaderAffinity``.
    package var clientNodes = SortedMap<GroupID, NodeID>()
    package var clientZones = SortedMap<GroupID, String>()
    package var distances = Distances()

    package init() {}

    /// Whether every node is as good as any other.
    package var isNeutral: Bool {
        zones.isEmpty && clientNodes.isEmpty && clientZones.isEmpty && distances.isEmpty
    }

    /// The best of `nodes` to lead a shard.
    ///
    /// - Parameters:
    ///   - shard: The shard.
    ///   - nodes: Those of its replicas that are able to lead.
    ///   - leader: The present leader. It may be a little slower than a new one, so that jitter moves nothing.
    ///   - metadata: Has the nodes' labels.
    /// - Returns: The candidates, and the rule that has excluded the leader, if any has.
    package func candidates(
        for shard: ShardRecord, among nodes: [NodeID], leader: NodeID? = nil,
        in metadata: ClusterMetadata
    ) -> (nodes: [NodeID], reason: Reason) {
        var (best, reason) = (nodes, Reason.load)
        guard !isNeutral else { return (best, reason) }
        func keep(_ rule: Reason, _ isWanted: (NodeID) -> Bool) {
            let wanted = best.filter(isWanted)
            guard !wanted.isEmpty else { return }
            if let leader, best.contains(leader), !wanted.contains(leader) { reason = rule }
            best = wanted
        }
        func zone(_ node: NodeID) -> String { metadata.nodes[node]?.labels.zone ?? "" }
        keep(.load) { metadata.nodes[$0]?.labels.weight != 0 }
        keep(.zoneSetting) { zones.contains(zone($0)) }
        keep(.clients) { $0 == clientNodes[shard.id] }
        keep(.clients) { !zone($0).isEmpty && zone($0) == clientZones[shard.id] }
        let (voters, measured) = (shard.replicas.map(\.node), best)
        let times = measured.compactMap { distances.commitTime(of: $0, among: voters) }
        guard times.count == measured.count, let least = times.min() else { return (best, reason) }
        let slack = max(Distances.nearMilliseconds + 1, least / 4)
        let near = zip(measured, times).filter { $1 <= least + slack * ($0 == leader ? 2 : 1) }.map(
            \.0)
        keep(.distance) { near.contains($0) }
        return (best, reason)
    }
}
