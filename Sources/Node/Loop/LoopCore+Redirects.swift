import Commands
package import Primitives
import RESP
import Sessions
import ShardState

/// Redirections of cluster clients.
extension LoopCore {
    /// Handles a cluster client's request for a shard that this node doesn't lead.
    @inline(never)
    mutating func readOrRedirect(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        of group: GroupID, for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        guard !isWrite, requester.sequence == nil, !services.connections[index].forwardsToPeers,
            services.executor.table.rows[row].kind.concernsShard,
            ReplicaReads.accepts(
                group, from: index, now: now.boot, subscribers, services)
        else {
            return redirect(
                slot: location.slot, group: group, isRead: !isWrite, for: requester, now: now)
        }
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        ReplicaReads.begin(group, for: index, now: now.boot, replicas, &forwarding, &services)
        return forward(request, row, isWrite: false, at: location, for: requester, now: now)
    }

    /// Sends the client to the node that leads the slot's shard, once one is known.
    mutating func redirect(
        slot: SlotID, group: GroupID, isRead: Bool = false, for requester: Requester, now: Moment
    ) -> Disposition {
        if refuseForwarded(requester) { return .accepted }
        guard
            let node = failoverRouting.destination(
                for: group, leader: replicas.otherLeader(of: group, by: services.cluster), services),
            let text = services.cluster.movedError(slot, to: node)
        else { return waitForLeader(group, for: requester, now: now) }
        if failoverRouting.holds(
            requester.session, for: [group], as: .leader(group), now: now, services)
        {
            return .wait(.leader(group))
        }
        if !isRead {
            services.connections[requester.session].changeClient { $0.writeRedirectedAt = now.boot }
        }
        services.statistics.redirections += 1
        return services.refuse(requester, CommandError(text))
    }

    /// On the cluster listener: sends the client to another node if that leads the shard of `slot`.
    ///
    /// - Returns: `nil` when this node does, or the client is one of the plain listener.
    mutating func redirectIfElsewhere(
        _ slot: SlotID, for requester: Requester, now: Moment
    ) -> Disposition? {
        if services.connections[requester.session].isStandaloneClient { return nil }
        guard let group = services.cluster.metadata.shard(of: slot) else {
            return waitForLeader(.metadata, for: requester, now: now)
        }
        switch target(of: group, slot, now: now) {
        case .here, .loop: return nil
        case .node, nil: return redirect(slot: slot, group: group, for: requester, now: now)
        }
    }

    /// A node has refused a connection, so cluster clients should avoid it.
    package mutating func noteStop(of node: NodeID, now: Moment) {
        guard services.cluster.metadata.nodes[node] != nil, !failoverRouting.isStopped(node) else {
            return
        }
        failoverRouting.note(node, isStopped: true)
        reloadPrompts.noteStop(of: node, now: now.boot)
    }
}
