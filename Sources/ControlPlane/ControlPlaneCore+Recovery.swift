import NodeProtocol
package import Primitives
import Topology

/// Lets a cluster go on that has lost more nodes than it can bear.
extension ControlPlaneCore {
    /// Takes an operator's word that these nodes are gone for good.
    ///
    /// - Returns: Why it can't be done, as far as this node knows; `nil` when all others are told.
    mutating func recover(
        without lost: [NodeID], now: Instant, into effects: inout [ControlPlaneEffect]
    ) -> String? {
        if let reason = objection(toLosing: lost, now: now) { return reason }
        for link in peers.links where !lost.contains(link.node) {
            peers.send(.goOn(without: lost), to: link.node, into: &effects)
        }
        goOn(without: lost, now: now, into: &effects)
        return nil
    }

    /// The metadata, or what is left of it where the node has found no leader of it since it started.
    var knownMetadata: ClusterMetadata { metadata.isCreated ? metadata : formerMetadata }

    private func objection(toLosing lost: [NodeID], now: Instant) -> String? {
        let known = knownMetadata
        guard known.isCreated else {
            return "this node has no cluster data: connect to one that has"
        }
        if let node = lost.first(where: { !isSilent($0) }) {
            return "node \(label(node)) is reachable, so it isn't lost. "
                + "If it has only just stopped, repeat the command in ten seconds"
        }
        if !lost.isEmpty, !lost.contains(where: { known.nodes[$0] != nil }) {
            return "there is no node \(lost.map { label($0) }.joined(separator: ", "))"
        }
        let others = known.nodes.keys.filter { !lost.contains($0) && isSilent($0) }
        guard others.isEmpty else {
            let names = others.map { label($0) }.joined(separator: ", ")
            return
                "these nodes are also unreachable: \(names). Start them, since they may hold newer data, or "
                + "declare them lost too"
        }
        let all = [GroupID.metadata] + known.shards.keys + known.splits.values.map(\.child)
        let leaderless = all.filter { !groups.hasLeader($0, now: now) }
        if leaderless.isEmpty {
            return "every shard has a leader: there is nothing to recover. "
                + "If a node has only just stopped, repeat the command in ten seconds"
        }
        guard
            !lost.isEmpty
                || unusableReplicas(now: now).contains(where: { leaderless.contains($0.group) })
        else {
            return
                "every node is reachable and its replicas are usable: the leaderless shards should elect leaders soon"
        }
        return nil
    }

    /// Quarantined replicas, and voters whose node already hosts their successor and so no longer reports them.
    private func unusableReplicas(now: Instant) -> [QuarantinedReplica] {
        var unusable = quarantines.all
        // Corruption can take a replica's ID with it. An expired report may concern an earlier replica of that node.
        let nameless = quarantines.reported(now: now).filter { $0.replica.replica == .unknown }
        for (group, report) in groups.own {
            let members = report.status.configuration.members
            for member in members {
                if let lost = nameless.first(where: {
                    $0.node == member.node && $0.replica.group == group
                }) {
                    unusable.append(
                        QuarantinedReplica(
                            group: group, replica: member.replica, reason: lost.replica.reason))
                }
                let planned = [metadata, formerMetadata].compactMap {
                    group == .metadata
                        ? $0.nodes[member.node]?.metadataReplica
                        : $0.shards[group]?.replica(on: member.node)
                }
                let listed = members.filter { $0.node == member.node }.map(\.replica)
                guard (planned + listed).contains(where: { $0 > member.replica }) else { continue }
                unusable.append(
                    QuarantinedReplica(
                        group: group, replica: member.replica, reason: "it was replaced"))
            }
        }
        return unusable
    }

    private func isSilent(_ node: NodeID) -> Bool {
        [.dead, .left, .unknown].contains(healthByGossip(of: node))
    }

    /// Begins to let the shards go on that have no leader: the nodes first tell each other how far their logs are.
    mutating func goOn(
        without lost: [NodeID], now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        recovery.begin(without: lost, now: now)
        let ends = groups.own.values.map { LogEnd($0.status) }
        for node in recoveringPeers { peers.send(.logEnds(ends), to: node, into: &effects) }
        continueRecovery(now: now, into: &effects)
    }

    /// The other nodes that go on, and whose release tells how far their logs are.
    private var recoveringPeers: [NodeID] {
        peers.links.map(\.node).filter {
            !recovery.lostNodes.contains($0) && !isSilent($0)
                && peers.featureVersion(of: $0) >= FeatureVersion.growth
        }
    }

    /// Lets the leaderless shards continue, once all surviving peers have reported their logs.
    mutating func continueRecovery(now: Instant, into effects: inout [ControlPlaneEffect]) {
        let (survivors, lost, unusable) = (
            recoveringPeers, recovery.lostNodes, unusableReplicas(now: now)
        )
        // The voters would wait forever for a learner of an earlier release.
        let mayPromote = survivors.allSatisfy {
            peers.featureVersion(of: $0) >= FeatureVersion.spreadRules
        }
        guard
            let (outdated, promoted, logs) = recovery.decide(
                own: groups.own.values.map { LogEnd($0.status) }, survivors: survivors,
                unusable: unusable,
                mayPromote: mayPromote, now: now)
        else { return }
        let names = lost.map { label($0) }.joined(separator: ", ")
        effects.append(
            .log(
                .warning,
                "an operator forced recovery of leaderless shards from the surviving replicas"
                    + (lost.isEmpty ? "" : ", without \(names)")))
        let abandoned = abandonment.abandon(lost, in: knownMetadata, logs, unusable: unusable)
        if !abandoned.isEmpty { effects.append(.persistAbandonedPeers(abandonment.peers)) }
        for node in abandoned { effects.append(.disconnect(node)) }
        let message = CoreMessage.goOn(
            without: lost, unusable: unusable, outdated: outdated, promoted: promoted)
        if settings.fault != .lostNodesAwaited { post(toEachLoop: message, into: &effects) }
    }

    /// `survivor` has refused a link, because its forced recovery abandoned this node.
    package mutating func abandoned(
        by survivor: NodeID, now: Moment, into effects: inout [ControlPlaneEffect]
    ) {
        guard abandonment.noteAbandoned(by: survivor, now: now.boot) else { return }
        effects.append(.persistAbandonment(reason: text(ofAbandonmentBy: survivor)))
        stopIfAbandoned(now: now.boot, into: &effects)
    }

    mutating func stopIfAbandoned(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard let survivor = abandonment.takeDueStop(now: now) else { return }
        effects.append(.stop(.unusable(text(ofAbandonmentBy: survivor))))
    }

    private func text(ofAbandonmentBy survivor: NodeID) -> String {
        let remedy =
            abandonment.peers.contains(survivor)
            ? "Both sides have forced a recovery, so both stop. On the side to keep, delete the file 'abandoned' in each "
                + "data directory. On the other, remove the data directories"
            : "Remove the data directory to start it as a new, empty node"
        return
            "node \(label(nodeID)) was abandoned in a forced recovery, as node \(label(survivor)) reports. \(remedy); "
            + "martlet recover can first save its writes \(StopReason.removalCode)"
    }
}
