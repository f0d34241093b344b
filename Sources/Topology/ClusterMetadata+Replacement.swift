package import Primitives

/// Replacing replicas and nodes. The metadata holds the plan, the leaders of the shards carry it out, and
/// the leader of group 0 has it confirmed.
extension ClusterMetadata {
    /// A node's id and name, for messages.
    package func label(_ node: NodeID) -> String {
        node.label(named: nodes[node]?.addresses.name ?? "")
    }

    /// Plans a new replica, with an id that was never used, in the place of `leaving`.
    mutating func move(
        _ shard: GroupID, leaving: ReplicaID, to node: NodeID
    ) -> MetadataOutcome {
        guard var record = shards[shard] else { return .refused("shard \(shard) does not exist") }
        if let reason = splitObjection(toChanging: shard) { return .refused(reason) }
        guard let old = record.target.first(where: { $0.replica == leaving }) else {
            return .refused("replica \(leaving) of shard \(shard) is not a member")
        }
        guard nodes[node] != nil else { return .refused("node \(node) is not registered") }
        let others = record.target.filter { $0 != old }
        guard !others.contains(where: { $0.node == node }) else {
            return .refused("node \(label(node)) has another replica of shard \(shard)")
        }
        let coming = Member(replica: allocateReplica(), node: node)
        record.target = (others + [coming]).sorted()
        shards[shard] = record
        return changed()
    }

    /// Records that a shard has the voters that were planned.
    mutating func confirm(_ shard: GroupID, _ replicas: [ReplicaID]) -> MetadataOutcome {
        guard var record = shards[shard] else { return .refused("shard \(shard) does not exist") }
        guard record.target.map(\.replica) == replicas else {
            return .refused("the placement of shard \(shard) has changed")
        }
        guard record.isMoving else { return .unchanged }
        let known = record.replicas
        record.replicas = record.target
        if !record.replicas.contains(where: { $0.node == record.preferredLeader }) {
            let heir = record.replicas.first { !known.contains($0) } ?? record.replicas.first
            record.preferredLeader = heir?.node ?? record.preferredLeader
        }
        shards[shard] = record
        return changed()
    }

    /// Gives a node another replica of group 0.
    mutating func replaceMetadataReplica(
        of node: NodeID, leaving: ReplicaID
    ) -> MetadataOutcome {
        guard var record = nodes[node] else { return .refused("node \(node) is not registered") }
        guard record.metadataReplica == leaving else {
            return .refused("node \(label(node)) has another replica of the metadata group by now")
        }
        record.metadataReplica = allocateReplica()
        nodes[node] = record
        return changed()
    }

    // MARK: Nodes that leave

    /// Why `node` can't leave, or `successor` can't take its place, whatever replicas they have.
    func objection(toLeaving node: NodeID, for successor: NodeID?) -> String? {
        guard nodes[node] != nil else { return "node \(node) is not registered" }
        if let successor {
            guard nodes[successor] != nil else {
                return removedNodes.contains(successor)
                    ? "node \(successor) was removed" : "node \(successor) is not registered"
            }
            guard node != successor else { return "node \(label(node)) can't replace itself" }
            guard departures[successor] == nil else {
                return "node \(label(successor)) is itself leaving"
            }
        }
        return departures.first { $0.0 != node && $0.1.successor == node }.map {
            "node \(label(node)) is replacing node \(label($0.0))"
        }
    }

    mutating func replace(_ node: NodeID, by successor: NodeID) -> MetadataOutcome {
        if let reason = objection(toLeaving: node, for: successor) { return .refused(reason) }
        if departures[node]?.successor == successor { return .unchanged }
        let shared = shards.values.filter { shard in
            shard.target.contains { $0.node == node }
                && (shard.target + shard.replicas).contains { $0.node == successor }
        }
        if let shard = shared.first {
            return .refused(
                "node \(label(successor)) has a replica of shard \(shard.id) already, as node \(label(node)) has"
            )
        }
        departures[node] = NodeDeparture(successor: successor)
        return changed()
    }

    mutating func forget(_ node: NodeID) -> MetadataOutcome {
        guard nodes[node] != nil else {
            return removedNodes.contains(node)
                ? .unchanged : .refused("node \(node) is not registered")
        }
        if let departure = departures[node] {
            guard let successor = departure.successor else { return .unchanged }
            return .refused("node \(label(node)) is being replaced by node \(label(successor))")
        }
        let hosted = shards.values.filter { shard in
            (shard.target + shard.replicas).contains { $0.node == node }
        }
        guard hosted.isEmpty else {
            return .refused(
                "node \(label(node)) has replicas of \(hosted.count) shards; replace it by another node"
            )
        }
        if let other = departures.first(where: { $0.1.successor == node })?.0 {
            return .refused("node \(label(node)) is replacing node \(label(other))")
        }
        guard nodes.count > 1 else { return .refused("node \(label(node)) is the last one") }
        departures[node] = NodeDeparture(successor: nil)
        return changed()
    }

    /// A lost node leaves as soon as others have its replicas. Until then it may have some.
    mutating func giveUp(_ node: NodeID) -> MetadataOutcome {
        guard nodes[node] != nil, departures[node] == nil else { return .unchanged }
        departures[node] = NodeDeparture(successor: nil)
        return changed()
    }

    mutating func remove(_ node: NodeID) -> MetadataOutcome {
        guard nodes[node] != nil else {
            return removedNodes.contains(node)
                ? .unchanged : .refused("node \(node) is not registered")
        }
        if let shard = shards.values.first(where: { $0.replica(on: node) != nil }) {
            return .refused("node \(label(node)) has a replica of shard \(shard.id)")
        }
        nodes[node] = nil
        departures[node] = nil
        parameterChanges[node] = nil
        sentinels.setAddress(nil, of: node)
        sentinels.replicaPorts[node] = nil
        removedNodes = (removedNodes + [node]).sorted()
        return changed()
    }
}
