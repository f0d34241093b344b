import Journal
import NodeProtocol
import Primitives
import Topology

/// Rebuilds replicas, and confirms those that have moved. The plans are in the metadata, so that the next leader of
/// group 0 goes on with them.
extension ControlPlaneCore {
    // MARK: Any node

    /// Tells all nodes, and so the leader of group 0 too, which replicas here are to be rebuilt.
    mutating func reportQuarantines(now: Instant, into effects: inout [ControlPlaneEffect]) {
        let replicas = quarantines.takeDueReport(in: metadata, now: now)
        guard !replicas.isEmpty else { return }
        take(replicas, from: nodeID, now: now, into: &effects)
        peers.broadcast(.quarantined(replicas), into: &effects)
    }

    // MARK: The leader of group 0

    /// A node has said which of its replicas it must not use.
    mutating func take(
        _ replicas: [QuarantinedReplica], from node: NodeID, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        // A forced recovery needs the report even if no leader has confirmed the metadata since the start.
        guard metadata.nodes[node] != nil || !areUsersCurrent && formerMetadata.nodes[node] != nil
        else { return }
        quarantines.record(replicas, of: node, now: now)
        guard groups.isMetadataCurrent, let record = metadata.nodes[node] else { return }
        for lost in replicas {
            if lost.group == .metadata, lost.replica < record.metadataReplica {
                tell(
                    node, .metadata, record.metadataReplica, metadata.bootstrapConfiguration,
                    into: &effects)
            } else if lost.replica == .unknown, let shard = metadata.shards[lost.group],
                let replica = shard.replica(on: node)
            {
                tell(node, shard.id, replica, shard.initialConfiguration, into: &effects)
            }
        }
    }

    /// Tells every node which replica of group 0 it should have. A node that has given up its replica, and
    /// was stopped before it learnt of the new one, gets no news of the metadata otherwise.
    func sendMetadataReplicas(into effects: inout [ControlPlaneEffect]) {
        guard groups.isMetadataCurrent else { return }
        for link in peers.links {
            guard let record = metadata.nodes[link.node] else { continue }
            tell(
                link.node, .metadata, record.metadataReplica, metadata.bootstrapConfiguration,
                into: &effects)
        }
    }

    private func tell(
        _ node: NodeID, _ group: GroupID, _ replica: ReplicaID, _ configuration: Configuration,
        into effects: inout [ControlPlaneEffect]
    ) {
        if node == nodeID {
            learnReplica(group, replica, configuration, from: nodeID, into: &effects)
        } else {
            peers.send(.currentReplica(group, replica, configuration), to: node, into: &effects)
        }
    }

    func learnReplica(
        _ group: GroupID, _ replica: ReplicaID, _ configuration: Configuration, from leader: NodeID,
        into effects: inout [ControlPlaneEffect]
    ) {
        let loop = group.loop(of: settings.loopCount)
        effects.append(
            .post(.currentReplica(group, replica, configuration, from: leader), to: .loop(loop)))
    }

    mutating func continueMoves(
        _ status: GroupStatus, now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        guard isDue(proposals.movesAt, now: now) else { return }
        let commands =
            recovery.commands(for: metadata) + finishedSplits() + confirmations(now: now)
            + rebuilds(now: now)
            + removals(status, now: now)
        guard !commands.isEmpty else { return }
        proposals.movesAt = now
        for command in commands { propose(command, into: &effects) }
    }

    /// Children whose state a majority of their voters has: their parents may move then.
    private func finishedSplits() -> [MetadataCommand] {
        metadata.splits.values.filter { split in
            guard let status = groups.leaders[split.child]?.status else { return false }
            let count = 1 + status.followers.count { $0.matchIndex > .zero }
            return 2 * count > status.configuration.voters.count
        }
        .map { .confirmSplit(child: $0.child) }
    }

    /// Shards whose new replicas are voters, and whose leaving ones are gone, as their leaders report. After a recovery
    /// (docs/decisions/0044) others may be missing still, which are to be replaced too.
    private func confirmations(now: Instant) -> [MetadataCommand] {
        metadata.shards.values.compactMap { shard in
            guard shard.isMoving, let report = groups.fresh(shard.id, now: now),
                report.status.isSettled
            else { return nil }
            let voters = report.status.configuration.voters
            guard shard.coming.allSatisfy(voters.contains), voters.allSatisfy(shard.target.contains)
            else { return nil }
            return .confirmReplicas(shard.id, shard.target.map(\.replica))
        }
    }

    /// New replicas for those that their nodes must not use. They can only be built while the group has a
    /// leader.
    private func rebuilds(now: Instant) -> [MetadataCommand] {
        quarantines.reported(now: now).compactMap { report in
            let (node, lost) = (report.node, report.replica)
            if lost.group == .metadata {
                guard metadata.nodes[node]?.metadataReplica == lost.replica else { return nil }
                return .replaceMetadataReplica(node, leaving: lost.replica)
            }
            guard let shard = metadata.shards[lost.group],
                shard.target.contains(Member(replica: lost.replica, node: node)),
                metadata.departures[node] == nil, groups.hasLeader(lost.group, now: now)
            else { return nil }
            return .moveReplica(lost.group, leaving: lost.replica, to: node)
        }
    }
}
