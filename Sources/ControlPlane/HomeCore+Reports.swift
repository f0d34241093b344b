import Consensus
import Gossip
import NodeProtocol
import Primitives
import Telemetry

/// Who leads what: from this node's loops, and from the other homes.
extension HomeCore {
    mutating func take(
        _ reports: [GroupStatus], loop: Int, now: Instant, into effects: inout [HomeEffect]
    ) {
        var hasNews = false
        var won: [GroupStatus] = []
        for status in reports {
            let known = ownReports[status.group]?.status
            let wasLeader = known?.isLeader ?? false
            ownReports[status.group] = OwnReport(status: status, loop: loop)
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
            if status.group == .directory {
                if !status.isLeader || !wasLeader { proposals = DirectoryProposals() }
                noteLead(of: status)
            }
            if known == nil { inheritProgress(status, now: now) }
            noteProgress(of: status.group, now: now)
            if hasMovedAway(status, now: now) {
                effects.append(.post(.dropReplica(status.group, status.replica), to: .loop(loop)))
            }
        }
        if hasNews { nextReportAt = now }
        // Nodes without a replica hold their clients' requests until they learn the winner.
        if !won.isEmpty { broadcast(.reports(won), into: &effects) }
    }

    /// Whether a replica of this node is no member of its shard any more. The directory's word isn't enough: a plan may be
    /// taken back when the shard has carried it out already.
    private func hasMovedAway(_ own: GroupStatus, now: Instant) -> Bool {
        guard let record = directory.shards[own.group], !record.names(own.replica),
            own.replica.rawValue < directory.nextReplica, let report = leaderReports[own.group],
            isFresh(report, now)
        else { return false }
        return report.status.isSettled && report.status.configuration.member(own.replica) == nil
    }

    /// Remembers how far the directory's log went when this node was first seen to lead it in a term.
    private mutating func noteLead(of status: GroupStatus) {
        guard status.isLeader else {
            directoryLead = nil
            return
        }
        guard directoryLead?.term != status.term else { return }
        directoryLead = DirectoryLead(term: status.term, lastIndex: status.lastIndex)
    }

    mutating func receiveReports(
        _ reports: [GroupStatus], from node: NodeID, now: Instant,
        into effects: inout [HomeEffect]
    ) {
        var hints: [LeaderHint] = []
        for status in reports where status.isLeader {
            adopt(status, from: node, now: now)
            noteProgress(of: status.group, now: now)
            let hint = LeaderHint(group: status.group, term: status.term, leader: node)
            if offer(hint) { hints.append(hint) }
        }
        if !hints.isEmpty { post(toEachLoop: .leaderHints(hints), into: &effects) }
        if isCutOff { watchIsolation(now: now, into: &effects) }
    }

    private mutating func adopt(_ status: GroupStatus, from node: NodeID, now: Instant) {
        if let known = leaderReports[status.group], known.status.term > status.term { return }
        if let known = leaderReports[status.group]?.status, known.term == status.term,
            status.requestCount > known.requestCount
        {
            let count = status.requestCount - known.requestCount
            growth.loads.add(requestCount: count, of: status.group)
            growth.affinity.add(requestCount: count, of: status.group)
        }
        moveRates.record(status, now: now)
        leaderReports[status.group] = LeaderReport(status: status, leader: node, at: now)
    }

    /// What this node leads.
    var ledReports: [GroupStatus] { ownReports.values.map(\.status).filter(\.isLeader) }

    /// Tells every other node what this one leads: once a second, and at once when it leads another shard or
    /// the replicas of one have changed.
    mutating func sendReports(now: Instant, into effects: inout [HomeEffect]) {
        guard now >= nextReportAt else { return }
        nextReportAt = now.next(multipleOf: settings.reportMilliseconds)
        for link in links where directory.removedNodes.contains(link.node) {
            send(.removed, to: link.node, into: &effects)
        }
        sendDirectoryReplicas(into: &effects)
        renewLoopPorts(now: now, into: &effects)
        let reports = ledReports
        guard !reports.isEmpty else { return }
        let abbreviation = repeatedReports.abbreviate(reports)
        broadcast(.reports(reports), abbreviation: abbreviation, into: &effects)
    }

    // MARK: What the nodes do for clients

    /// Keeps what a loop did in the last second. With that of the first loop, the node tells the others what it did.
    mutating func take(
        _ activity: LoopActivity, loop: Int, now: Instant, into effects: inout [HomeEffect]
    ) {
        let former = loopActivities[loop].slowCommands
        loopActivities[loop] = activity
        loopActivities[loop].slowCommands += former
        loopActivities[loop].slowCommands.keepSlowest(NodeActivity.slowCommandLimit)
        guard loop == 0 else { return }
        var activity = NodeActivity(loopActivities, folder: folder)
        activity.credentials = credentials
        activity.loopCount = settings.loopCount
        let use = memory(of: nodeID, now: now)
        backlogForecast.record(activity.backlog, memory: use, now: now)
        activity.backlog?.secondsUntilFull = backlogForecast.secondsUntilFull
        for index in loopActivities.indices { loopActivities[index].slowCommands = [] }
        note(activity, of: nodeID, now: now)
        if !proxyTraffic.proxies(now: now).isEmpty {
            history.add(ofProxies: proxyTraffic.total(now: now), now: now)
        }
        broadcast(.activity(activity), into: &effects)
    }

    mutating func note(_ activity: NodeActivity, of node: NodeID, now: Instant) {
        activities[node] = (activity, now)
        history.add(activity, of: node, now: now)
        for (number, count) in (activity.roundTrips ?? []).enumerated() {
            guard let shard = DatabaseID.whole(number).slot.flatMap({ directory.shard(of: $0) })
            else { continue }
            let zone = directory.nodes[node]?.labels.zone ?? ""
            growth.affinity.add(roundTripCount: count, from: node, in: zone, to: shard)
        }
    }

    // MARK: Disks and leaders

    /// What is wrong with the disks of nodes, as each node itself reports it, or the leaders that it follows. Without the nodes
    /// whose disks work.
    func hindrances(now: Instant) -> SortedMap<NodeID, Hindrance> {
        var worst = SortedMap<NodeID, Hindrance>()
        func consider(_ hindrance: Hindrance, of node: NodeID) {
            guard hindrance != .none, hindrance != .halted else { return }
            if hindrance.rawValue > (worst[node] ?? .none).rawValue { worst[node] = hindrance }
        }
        for report in leaderReports.values where isFresh(report, now) {
            consider(report.status.hindrance, of: report.leader)
            for follower in report.status.followers {
                consider(follower.hindrance, of: follower.member.node)
            }
        }
        worst[nodeID] = nil
        for report in ownReports.values { consider(report.status.hindrance, of: nodeID) }
        return worst
    }

    /// Whether the replica of `group` on a node is known to be halted.
    func isHalted(_ group: GroupID, on node: NodeID) -> Bool {
        guard let report = leaderReports[group] else { return false }
        if report.leader == node { return report.status.hindrance == .halted }
        return report.status.followers.contains {
            $0.member.node == node && $0.hindrance == .halted
        }
    }

    /// Who leads `group`, and in which term, as far as is known here.
    func leader(of group: GroupID) -> (node: NodeID, term: Term)? {
        var best: (node: NodeID, term: Term)?
        func consider(_ node: NodeID?, _ term: Term) {
            if let node, best.map({ $0.term <= term }) ?? true { best = (node, term) }
        }
        if let hint = gossip.hint(group) { consider(hint.leader, hint.term) }
        if let report = leaderReports[group] { consider(report.leader, report.status.term) }
        if let own = ownReports[group]?.status { consider(own.leader?.node, own.term) }
        return best
    }

    var directoryLeader: NodeID? { leader(of: .directory)?.node }
}
