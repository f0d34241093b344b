import Commands
import Primitives
import Sessions
import ShardState

/// Requests that were sent and get no reply.
extension Forwarding {
    /// A request that was lost so often is given up: it may be what crashes its leaders.
    static var lossLimit: Int { 3 }

    /// Gives up requests that were sent and whose answers take too long, and sends keepalives for the others.
    package mutating func failOverdue(now: Moment, using services: inout LoopServices) {
        // It looks at every client.
        guard
            now.boot.milliseconds(since: lastOverdueCheckAt) >= 100
                || seenLeaderChanges != services.cluster.leaders.changeCount
        else { return }
        (lastOverdueCheckAt, seenLeaderChanges) = (now.boot, services.cluster.leaders.changeCount)
        if !hasEndedUnpinned, services.cluster.metadata.featureVersion >= FeatureVersion.failover {
            endUnpinnedAttempts()
        }
        var leaders: [NodeID] = []
        for session in services.connections.indices
        where services.connections[session].forwardsToPeers
            && services.connections[session].isOpen
            && !services.connections[session].hasNoPendingReplies
        {
            clients[session].requests.forget(
                before: services.connections[session].replies.head)
            for flow in clients[session].flows.indices {
                guard case .node(let node) = clients[session].flows[flow].target else {
                    continue
                }
                if !leaders.contains(node) { leaders.append(node) }
                if needsSettlement(flow, of: session, now: now, services) {
                    beginSettlement(flow, of: session, isLinkLost: false, now: now, services)
                }
                guard isOverdue(flow, of: session, now: now, services),
                    !services.stalls.isRecovering(now: now.boot)
                else { continue }
                cancelWait(in: flow, of: session, using: &services)
                let group = clients[session].flows[flow].group
                let leader = services.cluster.leaders[group]?.leader
                let isLeaderless = leader.map { services.cluster.absentNodes.contains($0) } ?? true
                giveUp(flow, of: session, isLeaderless: isLeaderless, now: now, using: &services)
            }
        }
        for node in leaders where services.cluster.knows(FeatureVersion.keepalives, node) {
            services.outbox.sendKeepalive(to: node)
        }
    }

    /// Connections from before an upgrade get pinned attempts too.
    private mutating func endUnpinnedAttempts() {
        hasEndedUnpinned = true
        for session in clients.indices {
            for flow in clients[session].flows.indices
            where clients[session].flows[flow].pin == nil {
                if case .node = clients[session].flows[flow].target {
                    clients[session].flows[flow].isOver = true
                }
            }
        }
    }

    /// Whether a pinned attempt gets no replies although its term is over, or its leader has reconnected.
    private func needsSettlement(
        _ flow: Int, of session: SessionIndex, now: Moment, _ services: borrowing LoopServices
    ) -> Bool {
        let state = clients[session].flows[flow]
        guard let pin = state.pin, state.settlement == nil,
            let sentAt = firstOpen(in: flow, of: session, services)?.sentAt
        else { return false }
        let leader = services.cluster.leaders[state.group]
        return
            (leader.map { $0.term > pin.term && $0.leader != nil } ?? false
            || sentAt <= state.relinkedAt)
            && now.boot.milliseconds(since: max(sentAt, state.lastReplyAt))
                >= settleAfterMilliseconds
    }

    /// A node has the requests for a shard, and a long command delays their replies.
    mutating func noteBusy(_ group: GroupID, at node: NodeID, now: Moment) {
        for session in clients.indices {
            guard let flow = clients[session].flow(to: group),
                clients[session].flows[flow].target == .node(node)
                    || clients[session].flows[flow].settlement != nil
            else { continue }
            clients[session].flows[flow].lastReplyAt = now.boot
        }
    }

    /// A node has reconnected. It has cancelled the waits of this loop's clients, and what it said of them may be lost.
    package mutating func doubtWaits(at node: NodeID, now: Moment) {
        for session in clients.indices {
            for flow in clients[session].flows.indices
            where clients[session].flows[flow].target == .node(node) {
                clients[session].flows[flow].relinkedAt = now.boot
            }
            guard let last = clients[session].requests.indices.last,
                clients[session].requests[last].waits,
                let flow = clients[session].flow(to: clients[session].requests[last].group),
                clients[session].flows[flow].target == .node(node)
            else { continue }
            clients[session].flows[flow].doubtedSince = now.boot
        }
    }

    private mutating func isOverdue(
        _ flow: Int, of session: SessionIndex, now: Moment, _ services: borrowing LoopServices
    ) -> Bool {
        let group = clients[session].flows[flow].group
        guard case .node(let node) = clients[session].flows[flow].target else {
            return false
        }
        let isDeposed = services.cluster.leaders[group]?.leader.map { $0 != node } ?? false
        let deposedSince =
            isDeposed ? clients[session].flows[flow].deposedSince ?? now.boot : nil
        clients[session].flows[flow].deposedSince = deposedSince
        if let settlement = clients[session].flows[flow].settlement, !settlement.isDecided {
            let lastSign = max(settlement.startedAt, clients[session].flows[flow].lastReplyAt)
            return now.boot.milliseconds(since: lastSign) >= services.settings.unknownMilliseconds
        }
        for record in clients[session].requests.indices
        where clients[session].requests[record].group == group
            && isUnanswered(record, of: session, services)
        {
            guard case .sent(_, let since) = clients[session].requests[record].state else {
                continue
            }
            // One that waits to be served may take as long as it likes, but not with a leader of the past.
            let doubtedSince = deposedSince ?? clients[session].flows[flow].doubtedSince
            guard let since = clients[session].requests[record].waits ? doubtedSince : since
            else { continue }
            // A long reply to an earlier request may take its time.
            let lastSign = max(since, clients[session].flows[flow].lastReplyAt)
            let silence = now.boot.milliseconds(since: lastSign)
            let patience =
                clients[session].requests[record].byteCount / slowLinkBytesPerMillisecond
            let limit =
                doubtedSince != nil ? deposedMilliseconds : services.settings.unknownMilliseconds
            guard silence >= limit + patience else { return false }
            // A leader that takes long over a large reply may have lost its place by that alone. What it has taken away is
            // nowhere but in this reply.
            return silence >= services.settings.unknownMilliseconds + patience
                || clients[session].requests[record].waits
                || !services.executor.handsOut(
                    clients[session].requests.request(clients[session].requests[record]))
        }
        return false
    }

    /// The link to a node is lost: what it had and did not answer may or may not be done.
    package mutating func linkLost(to node: NodeID, now: Moment, using services: inout LoopServices)
    {
        for session in services.connections.indices
        where services.connections[session].forwardsToPeers
            && services.connections[session].isOpen
        {
            for flow in clients[session].flows.indices
            where clients[session].flows[flow].target == .node(node) {
                if clients[session].flows[flow].pin == nil
                    || clients[session].flows[flow].settlement?.isDecided == true
                    || services.settings.fault == .unknownForwardSentAgain
                    || services.settings.fault == .lostReadSentAgain
                {
                    giveUp(flow, of: session, now: now, using: &services)
                } else {
                    beginSettlement(flow, of: session, isLinkLost: true, now: now, services)
                }
            }
        }
    }

    /// Ends a flow's attempt without a verdict. The fate of its writes is unknown, but for one that waited to be served: the next
    /// leader may know that it wasn't. Its reads are sent again, but not those
    /// before a write, answered or not, or before an answered read: they could see a state that is too new.
    /// Nor is a read sent again that was lost with several leaders: it may be what crashed them. While the shard `isLeaderless`, the time
    /// since a read was sent counts as its wait for a leader.
    mutating func giveUp(
        _ flow: Int, of session: SessionIndex, isLeaderless: Bool = false, now: Moment,
        using services: inout LoopServices
    ) {
        let fault = services.settings.fault
        let group = clients[session].flows[flow].group
        let attempt = clients[session].flows[flow].attempt
        clients[session].flows[flow].isOver = true
        clients[session].flows[flow].settlement?.end()
        var open: [Int] = []
        var lastBarrier = -1
        for record in clients[session].requests.indices
        where clients[session].requests[record].group == group {
            let isUnanswered = isUnanswered(record, of: session, services)
            if clients[session].requests[record].isWrite || !isUnanswered,
                fault != .lostReadSentAgain
            {
                lastBarrier = record
            }
            guard case .sent(let number, _) = clients[session].requests[record].state,
                number.attempt == attempt, isUnanswered
            else { continue }
            open.append(record)
        }
        for record in open {
            let isWrite = clients[session].requests[record].isWrite
            clients[session].requests.noteLoss(at: record)
            let isLostTooOften = clients[session].requests[record].lossCount >= Self.lossLimit
            var hasTimedOut = false
            if isLeaderless, case .sent(_, let sentAt) = clients[session].requests[record].state {
                hasTimedOut =
                    now.boot.milliseconds(since: sentAt) >= services.settings.unknownMilliseconds
            }
            guard !clients[session].requests[record].waits,
                isWrite || record < lastBarrier || isLostTooOften || hasTimedOut,
                fault != .unknownForwardSentAgain
            else {
                setRefused(record, of: session, now: now, using: &services)
                continue
            }
            let error: CommandError =
                if isWrite {
                    .unknownFate
                } else if hasTimedOut, record > lastBarrier {
                    .clusterDown
                } else {
                    isLostTooOften ? .lostTooOften : .lostRead
                }
            fail(record, of: session, error, using: &services)
        }
    }
}

/// A leader that hands over has answered or refused its requests by then, so they need no settlement.
private let settleAfterMilliseconds = 250
/// A link that takes a request more slowly than this counts as broken: 2 MiB a second.
private let slowLinkBytesPerMillisecond = 2 << 10
/// How long the answer of a leader may take once another one is known.
private let deposedMilliseconds = 1000
