import Gossip
import NodeProtocol
import Primitives
import Telemetry

/// Who leads what: from this node's loops, and from the other homes.
extension ControlPlaneCore {
    mutating func take(
        _ reports: [GroupStatus], loop: Int, now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        var hasNews = false
        var won: [GroupStatus] = []
        for status in reports {
            let known = groups.record(own: status, loop: loop)
            let wasLeader = known?.isLeader ?? false
            if let leader = status.leader {
                _ = offer(
                    LeaderHint(group: status.group, term: status.term, leader: leader.node))
            }
            if status.isLeader {
                adopt(status, from: nodeID, now: now)
                if !wasLeader || known?.term != status.term { won.append(status) }
                // The leader of group 0 waits for a settled configuration, to confirm it and go on.
                hasNews =
                    hasNews || !wasLeader || known?.configuration != status.configuration
                    || known?.isSettled != status.isSettled
            }
            if status.group == .metadata, !status.isLeader || !wasLeader {
                proposals = MetadataProposals()
            }
            if known == nil { progress.inherit(status) }
            progress.update(status.group, from: groups, now: now)
            if hasMovedAway(status, now: now) {
                effects.append(.post(.dropReplica(status.group, status.replica), to: .loop(loop)))
            }
        }
        if hasNews { nextReportAt = now }
        // Nodes without a replica hold their clients' requests until they learn the winner.
        if !won.isEmpty { peers.broadcast(.reports(won), into: &effects) }
    }

    /// Whether a replica of this node is no member of its shard any more. The metadata's word isn't enough: a plan may be
    /// taken back when the shard has carried it out already.
    private func hasMovedAway(_ own: GroupStatus, now: Instant) -> Bool {
        guard let record = metadata.shards[own.group], !record.names(own.replica),
            own.replica.rawValue < metadata.nextReplica,
            let report = groups.fresh(own.group, now: now)
        else { return false }
        return report.status.isSettled && report.status.configuration.member(own.replica) == nil
    }

    mutating func receiveReports(
        _ reports: [GroupStatus], from node: NodeID, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        var hints: [LeaderHint] = []
        for status in reports where status.isLeader {
            adopt(status, from: node, now: now)
            progress.update(status.group, from: groups, now: now)
            let hint = LeaderHint(group: status.group, term: status.term, leader: node)
            if offer(hint) { hints.append(hint) }
        }
        if !hints.isEmpty { post(toEachLoop: .leaderHints(hints), into: &effects) }
        if isCutOff { watchIsolation(now: now, into: &effects) }
    }

    private mutating func adopt(_ status: GroupStatus, from node: NodeID, now: Instant) {
        let count = groups.record(status, leader: node, now: now)
        guard count > 0 else { return }
        growth.loads.add(requestCount: count, of: status.group)
        growth.affinity.add(requestCount: count, of: status.group)
    }

    /// Tells every other node what this one leads: once a second, and at once when it leads another shard or
    /// the replicas of one have changed.
    mutating func sendReports(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard now >= nextReportAt else { return }
        nextReportAt = now.next(multipleOf: settings.reportMilliseconds)
        for link in peers.links where metadata.removedNodes.contains(link.node) {
            peers.send(.removed, to: link.node, into: &effects)
        }
        sendMetadataReplicas(into: &effects)
        renewLoopPorts(now: now, into: &effects)
        let reports = groups.led
        guard !reports.isEmpty else { return }
        let abbreviation = repeatedReports.abbreviate(reports)
        peers.broadcast(.reports(reports), abbreviation: abbreviation, into: &effects)
    }

    // MARK: What the nodes do for clients

    /// Keeps what a loop did in the last second. With that of the first loop, the node tells the others what it did.
    mutating func take(
        _ activity: LoopActivity, loop: Int, now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        telemetry.record(activity, loop: loop)
        guard loop == 0 else { return }
        var activity = telemetry.takeActivity(directory: directory, now: now)
        activity.credentials = credentials
        note(activity, of: nodeID, now: now)
        if !proxyTraffic.proxies(now: now).isEmpty {
            history.add(ofProxies: proxyTraffic.total(now: now), now: now)
        }
        peers.broadcast(.activity(activity), into: &effects)
    }

    mutating func note(_ activity: NodeActivity, of node: NodeID, now: Instant) {
        telemetry.record(activity, of: node, now: now)
        history.add(activity, of: node, now: now)
        let zone = metadata.nodes[node]?.labels.zone ?? ""
        note(roundTrips: activity.roundTrips ?? [], from: node, in: zone)
    }

    /// `roundTrips` are by database number.
    mutating func note(roundTrips: [Int], from node: NodeID, in zone: String) {
        for (number, count) in roundTrips.enumerated() {
            guard let shard = DatabaseID.whole(number).slot.flatMap({ metadata.shard(of: $0) })
            else { continue }
            growth.affinity.add(roundTripCount: count, from: node, in: zone, to: shard)
        }
    }

    // MARK: Leaders

    /// Who leads `group`, and in which term, as far as is known here.
    func leader(of group: GroupID) -> (node: NodeID, term: Term)? {
        var best: (node: NodeID, term: Term)?
        func consider(_ node: NodeID?, _ term: Term) {
            if let node, best.map({ $0.term <= term }) ?? true { best = (node, term) }
        }
        if let hint = gossip.hint(group) { consider(hint.leader, hint.term) }
        if let report = groups.leaders[group] { consider(report.leader, report.status.term) }
        if let own = groups.own[group]?.status { consider(own.leader?.node, own.term) }
        return best
    }

    var metadataLeader: NodeID? { leader(of: .metadata)?.node }
}
