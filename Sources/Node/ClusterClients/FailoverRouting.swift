import Primitives
import Sessions
import ShardState

/// Keeps cluster clients away from a failed leader: it delays replies that would name one, and finds a detour around a node that is cut off.
struct FailoverRouting {
    /// How long a failover may delay replies. Without a quorum they must become prompt again.
    private static let holdMilliseconds = 3000

    /// When a client first met each shard without a reachable leader, and in which term.
    private var outages = SortedMap<GroupID, (since: Instant, term: Term)>()
    /// The peers that have refused a connection since their link was last up.
    private var stopped: [NodeID] = []

    func isStopped(_ node: NodeID) -> Bool { stopped.contains(node) }

    mutating func note(_ node: NodeID, isStopped: Bool) {
        stopped.removeAll { $0 == node }
        if isStopped { stopped.append(node) }
    }

    /// Whether a reply that names the leaders of `groups` should wait for an election.
    mutating func holds(
        _ index: SessionIndex, for groups: [GroupID], as reason: WaitReason, now: Moment,
        _ services: borrowing LoopServices
    ) -> Bool {
        var isElecting = false
        for group in groups {
            guard let entry = services.cluster.leaders[group], lacksLeader(group, services) else {
                continue
            }
            let since =
                outages[group].flatMap { $0.term == entry.term ? $0.since : nil } ?? now.boot
            outages[group] = (since, entry.term)
            if now.boot.milliseconds(since: since) < Self.holdMilliseconds { isElecting = true }
        }
        return isElecting && !services.isCutOff
            && services.connections.waitedMilliseconds(index, for: reason, now: now)
                < services.settings.parkMilliseconds
    }

    /// Ends the outages that are over, so that the next one in the same term gets its full time.
    mutating func tick(_ services: borrowing LoopServices) {
        for group in outages.keys where !lacksLeader(group, services) { outages[group] = nil }
    }

    /// A stopping node is absent, and refuses clients while its links are still up.
    private func lacksLeader(_ group: GroupID, _ services: borrowing LoopServices) -> Bool {
        guard let entry = services.cluster.leaders[group], entry.lastLeader != nil else {
            return false
        }
        guard let leader = entry.leader else { return true }
        return isStopped(leader) || !services.isLinked(to: leader)
            || services.cluster.absentNodes.contains(leader)
    }

    /// The node to name in `MOVED`. An event loop without the shard's replica may know of a `leader` that has long stopped.
    func destination(for group: GroupID, leader: NodeID?, _ services: borrowing LoopServices)
        -> NodeID?
    {
        if let leader, !(services.isCutOff && isStopped(leader)) { return leader }
        return detour(for: group, services)
    }

    /// Where a node that is cut off sends a leaderless shard's clients: to a replica that may know the leader.
    ///
    /// - Returns: `nil` if too many replicas have stopped for there to be one.
    func detour(for group: GroupID, _ services: borrowing LoopServices) -> NodeID? {
        guard services.isCutOff, let entry = services.cluster.leaders[group],
            entry.leader.map(isStopped) ?? true,
            let last = entry.lastLeader,
            let replicas = services.cluster.metadata.shards[group]?.replicas
        else { return nil }
        let own = services.cluster.nodeID
        let others = replicas.map(\.node).filter { $0 != own && !stopped.contains($0) }
        guard others.count > replicas.count / 2 else { return nil }
        return others.contains(last) ? last : others[Int(group.rawValue) % others.count]
    }
}

extension LoopServices {
    var isCutOff: Bool { connections.isolation != nil }

    func isLinked(to node: NodeID) -> Bool {
        node == settings.nodeID || outbox.bulkLinks[node] != nil
    }
}
