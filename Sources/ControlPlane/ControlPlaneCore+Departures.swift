import NodeProtocol
package import Primitives
import Topology

/// This node leaves the cluster because its process is to end (`node.stop = "leave"`).
struct OwnDeparture: Sendable {
    /// When it began, or last had nothing in its way.
    var since: Instant
    var askedAt: Instant?
    /// Whether the metadata has shown it.
    var isPlanned = false
}

/// Nodes that leave the cluster: what operators ask for, and the last steps. ``Balance`` moves their copies.
extension ControlPlaneCore {
    // MARK: Requests

    /// Takes an operator's request; the metadata decides again when it is applied.
    ///
    /// - Returns: Why it can't be done, as far as this node knows; `nil` when it is on its way to the leader.
    package mutating func request(
        _ request: AdminRequest, now: Moment, into effects: inout [ControlPlaneEffect]
    ) -> String? {
        switch request {
        case .bootstrap:
            (clusterID == nil ? settings.bootstrapObjection : nil)
                ?? bootstrap.requestBootstrap(now: now.boot)
        case .join(let address): join(through: address, now: now, into: &effects)
        case .recover(let lost): recover(without: lost, now: now.boot, into: &effects)
        case .replace(let node, let successor):
            ask(
                forOneOf: [
                    .replaceNode(node, by: successor), .leaveNode(node, successor: successor),
                ],
                unless: silenceObjection(to: successor, replacing: node)
                    ?? voteObjection(toLeaving: node, for: successor), into: &effects)
        case .remove(let node): askToRemove(node, into: &effects)
        case .forget(let node):
            ask(
                forOneOf: [.forgetNode(node), .leaveNode(node, successor: nil)],
                unless: voteObjection(toLeaving: node, for: nil), into: &effects)
        case .keep(let node): ask(forOneOf: [.keepNode(node)], unless: nil, into: &effects)
        }
    }

    private func askToRemove(_ node: NodeID, into effects: inout [ControlPlaneEffect]) -> String? {
        ask(
            forOneOf: [.leaveNode(node, successor: nil)],
            unless: voteObjection(toLeaving: node, for: nil), into: &effects)
    }

    /// Has a command proposed, unless the metadata refuses it or there is an objection. Of two, the second one does the same
    /// in more cases, and needs a later feature version.
    ///
    /// - Returns: Why none is proposed.
    private func ask(
        forOneOf commands: [MetadataCommand], unless objection: String?,
        into effects: inout [ControlPlaneEffect]
    ) -> String? {
        guard metadata.isCreated else {
            return
                "this node has not received the cluster's metadata yet: try again, or ask another node"
        }
        var refusal: String?
        for command in commands where command.featureVersion <= metadata.featureVersion {
            var copy = metadata
            if case .refused(let reason) = copy.apply(command) {
                refusal = refusal.map { $0 == reason ? $0 : "\($0); \(reason)" } ?? reason
                continue
            }
            if let reason = objection ?? shortageObjection(to: command) { return reason }
            return submit(command, into: &effects) ? nil : "the metadata group has no known leader"
        }
        return refusal
            ?? "this requires feature version \(FeatureVersion.growth), and the cluster is at \(metadata.featureVersion): "
            + "it advances once every node runs this release and hold-level is off (see martlet cluster status)"
    }

    /// Sends a command to the leader of group 0.
    ///
    /// - Returns: Whether one is known.
    func submit(_ command: MetadataCommand, into effects: inout [ControlPlaneEffect]) -> Bool {
        guard let leader = metadataLeader else { return false }
        if leader == nodeID {
            propose(command, into: &effects)
        } else {
            peers.send(.propose(command), to: leader, into: &effects)
        }
        return true
    }

    private func isGone(_ node: NodeID) -> Bool {
        [.dead, .left].contains(healthByGossip(of: node))
    }

    /// Why a node can't take another's place: it is gone itself. Perhaps the two were given in the wrong order, and a node
    /// that works would be removed.
    private func silenceObjection(to successor: NodeID, replacing node: NodeID) -> String? {
        guard isGone(successor) else { return nil }
        return
            "node \(label(successor)) is unreachable, so it can't replace node \(label(node)). The first "
            + "argument is the node to remove"
    }

    /// Why a node that works can't leave: too many of the others are gone. Perhaps one of those was meant.
    private func shortageObjection(to command: MetadataCommand) -> String? {
        guard case .leaveNode(let node, _) = command, !isGone(node),
            metadata.departures[node] == nil
        else { return nil }
        let staying = metadata.staying(without: node)
        let gone = staying.filter { isGone($0) }
        guard staying.count - gone.count < metadata.neededNodeCount else { return nil }
        return
            "too few live nodes would remain for \(metadata.neededNodeCount) replicas per shard; unreachable: "
            + gone.map { label($0) }.joined(separator: ", ")
    }

    // MARK: The leader of group 0

    /// Nodes that leave the cluster, and that nobody needs any more.
    func removals(_ status: GroupStatus, now: Instant) -> [MetadataCommand] {
        guard status.isSettled else { return [] }
        return metadata.departures.keys.filter { node in
            !status.configuration.voters.contains { $0.node == node }
                && metadata.shards.values.allSatisfy { $0.replica(on: node) == nil }
                && !votesInShard(node, now: now) && lingeringMilliseconds(of: node, now: now) == 0
        }.map { .removeNode($0) }
    }

    private func votesInShard(_ node: NodeID, now: Instant) -> Bool {
        groups.leaders.contains { group, report in
            let configuration = report.status.configuration
            return group != .metadata && groups.isFresh(report, now)
                && (configuration.voters + configuration.outgoing).contains { $0.node == node }
        }
    }

    /// For how long clients may still take a node that is removed for a leader. It tells them better.
    func lingeringMilliseconds(of node: NodeID, now: Instant) -> Int {
        guard metadata.departures[node]?.isOrderly == true, let watch = growth.nodes[node],
            watch.unreachableMilliseconds == nil, let ledAt = watch.ledAt
        else { return 0 }
        return max(0, settings.cluster.growth.leaveMilliseconds - now.milliseconds(since: ledAt))
    }

    // MARK: The node that leaves

    func stopAsRemoved(into effects: inout [ControlPlaneEffect]) {
        let text =
            "node \(label(nodeID)) was removed from the cluster; remove the data directory to start it as a "
            + "new, empty node \(StopReason.removalCode)"
        // Not a process that was started after the removal, and has only read of the plan in its directory.
        guard growth.leavesInOrder, progress.hasCaughtUpMetadata else {
            return effects.append(.stop(.unusable(text)))
        }
        effects.append(.end(text))
    }

    /// Has this node removed from the cluster. It ends by ``ControlPlaneEffect/end(_:)`` then, unless ``isLeaving`` becomes false.
    package mutating func beginLeaving(now: Moment, into effects: inout [ControlPlaneEffect]) {
        effects.append(
            .log(
                .info,
                "this node is leaving the cluster before it exits; a second signal stops it immediately"
            ))
        ownDeparture = OwnDeparture(since: now.boot)
        continueLeaving(now: now.boot, into: &effects)
    }

    /// Whether the node is to wait for its removal.
    package var isLeaving: Bool { ownDeparture != nil }

    mutating func continueLeaving(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard let departure = ownDeparture, !metadata.removedNodes.contains(nodeID) else { return }
        guard isDue(departure.askedAt, now: now) else { return }
        ownDeparture?.askedAt = now
        let isOverdue =
            now.milliseconds(since: departure.since) >= settings.registrationMilliseconds
        let obstacle: String?
        if metadata.departures[nodeID] != nil {
            ownDeparture?.isPlanned = true
            let found = obstacleToLeaving(now: now)
            if found == nil { ownDeparture?.since = now }
            obstacle = isOverdue ? found : nil
            if obstacle != nil { _ = submit(.keepNode(nodeID), into: &effects) }
        } else if departure.isPlanned {
            obstacle = "an operator cancelled the removal"
        } else {
            obstacle =
                isOverdue
                ? "the metadata group is not responding" : askToRemove(nodeID, into: &effects)
        }
        guard let obstacle else { return }
        effects.append(.log(.warning, "this node exits without leaving the cluster: \(obstacle)"))
        ownDeparture = nil
    }

    private func obstacleToLeaving(now: Instant) -> String? {
        guard groups.hasLeader(.metadata, now: now) else {
            return
                "the metadata group has no leader. This node will be removed later; to prevent that: martlet cluster remove --cancel \(nodeID)"
        }
        return balancePlan(now: now).obstacles[nodeID].map { sentence(of: $0) }
    }
}
