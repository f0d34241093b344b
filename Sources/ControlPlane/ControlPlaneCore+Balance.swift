import Gossip
import NodeProtocol
package import Primitives
import Topology

/// Which nodes lead and which are alive, and since when both have stayed the same.
struct BalanceWatch: Sendable {
    var leaders = SortedMap<GroupID, NodeID>()
    var aliveNodes: [NodeID] = []
    var calmSince: Instant?
}

/// When this node hands over what it leads because it is slow.
///
/// While it stays slow, that is whenever it leads something. But if it becomes slow again, it waits: a load that makes
/// every leader slow would else go round.
struct SlowLead: Sendable {
    private var isEnding = false
    private var lastAt: Instant?
    private var pauseMilliseconds = Self.leastPauseMilliseconds

    private static let leastPauseMilliseconds = 300_000
    private static let mostPauseMilliseconds = 3_600_000

    mutating func isToEnd(isSlow: Bool, now: Instant) -> Bool {
        guard isSlow, !isEnding else {
            isEnding = isSlow
            return isSlow
        }
        if let lastAt {
            let waited = now.milliseconds(since: lastAt)
            guard waited >= pauseMilliseconds else { return false }
            pauseMilliseconds =
                waited < 2 * pauseMilliseconds
                ? min(2 * pauseMilliseconds, Self.mostPauseMilliseconds)
                : Self.leastPauseMilliseconds
        }
        lastAt = now
        isEnding = true
        return true
    }
}

/// Spreading the leaders of shards evenly, and handing them over before a stop.
extension ControlPlaneCore {
    /// Moves a few leaders, once nothing has changed for a while. Each move is a change, after which the wait
    /// begins again.
    mutating func balanceLeaders(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard metadata.isFormed, drain == nil, now >= proposals.leadersRestUntil,
            growthSettings.isBalancing
        else { return }
        let leaders = freshLeaders(now: now)
        let alive = nodesFitToLead(now: now)
        guard leaders == balance.leaders, alive == balance.aliveNodes,
            let calmSince = balance.calmSince, leaders.count == metadata.shards.count
        else {
            if leaders != balance.leaders || alive != balance.aliveNodes || balance.calmSince == nil
            {
                balance = BalanceWatch(leaders: leaders, aliveNodes: alive, calmSince: now)
            }
            return
        }
        guard now.milliseconds(since: calmSince) >= settings.calmMilliseconds else { return }
        let planned = Placement.leaderMoves(
            metadata: metadata, leaders: leaders, aliveNodes: alive, loads: growth.loads,
            policy: leaderPolicy, loopCounts: loopCounts,
            limit: max(settings.maxMoveCount, alive.count / 4, leaders.count / 32)
        )
        var moves = planned.filter {
            !groups.isHalted($0.shard, on: $0.to) && !isServingCatchUp($0.shard)
        }
        // Half of an exchange would unbalance the load, and be undone.
        if moves.count < planned.count { moves.removeAll { $0.reason == .loops } }
        balance.calmSince = now
        if moves.isEmpty { proposals.leadersRestUntil = endOfRest(from: now) }
        for move in moves {
            effects.append(
                .log(
                    .info,
                    "moving the leadership of shard \(move.shard) from node \(label(move.from)) to \(label(move.to)) "
                        + reason(for: move)))
            if move.from == nodeID {
                moveLeader(of: move.shard, to: move.to, into: &effects)
            } else {
                peers.send(
                    .transferLeadership(move.shard, to: move.to), to: move.from, into: &effects)
            }
        }
    }

    private var leaderPolicy: LeaderPolicy {
        var policy = LeaderPolicy()
        (policy.zones, policy.distances) = (metadata.leaderZones, distanceWatch.distances)
        if metadata.parameters["cluster-leader-affinity"] != "no" {
            growth.affinity.apply(to: &policy)
        }
        return policy
    }

    private func reason(for move: LeaderMove) -> String {
        switch move.reason {
        case .zoneSetting: "because its zone is preferred (cluster-leader-zones)"
        case .clients: reason(following: move.shard)
        case .distance: "because it is nearer to the other replicas"
        case .load: "to rebalance load"
        case .loops: "so that more event loops lead a shard"
        }
    }

    /// The live replicas that should lead a shard once its present leader is gone; empty if it makes no difference.
    private func heirs(of status: GroupStatus, by policy: LeaderPolicy) -> [NodeID] {
        guard !policy.isNeutral, let shard = metadata.shards[status.group],
            let leader = status.leader
        else { return [] }
        let followers = shard.replicas.map(\.node).filter {
            $0 != leader.node && healthByGossip(of: $0) == .alive && !slowNodes.contains($0)
        }
        return policy.candidates(for: shard, among: followers, in: metadata).nodes
    }

    private func reason(following shard: GroupID) -> String {
        let numbers = DatabaseID.all.filter { $0.slot.flatMap { metadata.shard(of: $0) } == shard }
            .compactMap { $0.number.map(String.init) }
        return
            "because most requests for database \(numbers.joined(separator: ", ")) come from there (cluster-leader-affinity)"
    }

    /// Performs a move of the balancer on the shard's leader, unless the target is stopping or clients would wait for its backlog.
    func moveLeader(of group: GroupID, to node: NodeID, into effects: inout [ControlPlaneEffect]) {
        guard let report = groups.own[group], gossip.member(node)?.status != .left,
            !report.status.followers.contains(where: {
                $0.member.node == node && $0.hasApplyBacklog
            })
        else { return }
        effects.append(.post(.transferLeadership(group, to: node), to: .loop(report.loop)))
    }

    /// Another leader would have to start the snapshot over, and may lack the log.
    private func isServingCatchUp(_ shard: GroupID) -> Bool {
        guard let status = groups.leaders[shard]?.status else { return false }
        return status.followers.contains {
            $0.impairment == .none
                && $0.lastHeardMilliseconds <= settings.maxMoveSilenceMilliseconds
                && !isClose($0, to: status)
        }
    }

    /// The leaders of shards, by reports that are not too old.
    private func freshLeaders(now: Instant) -> SortedMap<GroupID, NodeID> {
        var leaders = SortedMap<GroupID, NodeID>()
        for (group, report) in groups.leaders
        where group != .metadata && groups.isFresh(report, now) {
            leaders[group] = report.leader
        }
        return leaders
    }

    /// Nodes that may become leaders: they are alive, not slow and stay in the cluster, follow closely, and their disks
    /// work.
    private func nodesFitToLead(now: Instant) -> [NodeID] {
        var lagging = SortedMap<NodeID, Bool>()
        for report in groups.leaders.values where groups.isFresh(report, now) {
            for follower in report.status.followers where !isClose(follower, to: report.status) {
                lagging[follower.member.node] = true
            }
        }
        let impairments = groups.impairments(now: now)
        return metadata.nodes.keys.filter { node in
            (node == nodeID || gossip.member(node)?.status == .alive) && impairments[node] == nil
                && !slowNodes.contains(node) && metadata.departures[node] == nil
                && lagging[node] == nil && !laggingNodes.contains(node)
        }
    }

    func isClose(_ follower: FollowerStatus, to leader: GroupStatus) -> Bool {
        follower.matchIndex > .zero
            && follower.lastHeardMilliseconds <= settings.maxMoveSilenceMilliseconds
            && leader.commitIndex - follower.matchIndex <= settings.maxMoveLag
    }

    // MARK: Slow nodes

    /// Measures how long the other nodes take to answer, and tells them, as well as how long this node's disk takes. If
    /// this node is the slow one, it hands over what it leads to others that are fit.
    mutating func watchDelays(now: Instant, into effects: inout [ControlPlaneEffect]) {
        for question in slowNodes.questions(to: peers.probed, now: now) {
            peers.send(.question(question.number), to: question.node, into: &effects)
        }
        guard now >= nextComparisonAt else { return }
        nextComparisonAt = now.next(multipleOf: settings.reportMilliseconds)
        watchDistances(now: now, into: &effects)
        let disk = telemetry.diskMilliseconds
        let delays = slowNodes.measured + [NodeDelay(node: nodeID, milliseconds: disk)]
        slowNodes.learn(delays, isSlow: isSlow, from: nodeID, now: now)
        let memory = telemetry.measureMemory(now: now)
        let isLagging = !progress.behind(groups, on: nodeID, in: metadata, now: now).isEmpty
        let catchUp = progress.sample(groups, isMember: clusterID != nil, now: now)
        laggingNodes.note(nodeID, isLagging: isLagging, progress: catchUp, now: now)
        laggingNodes.expire(now: now)
        let condition = ControlPlaneMessage.condition(
            delays, isSlow: isSlow, memory: memory, isLagging: isLagging,
            progress: catchUp,
            refused: admission.refusals(now: now).map(\.node), isCopy: isOnCopyProbation)
        peers.broadcast(condition, into: &effects)
        // `label` reads this core, so the comparison can't mutate it in place.
        var compared = slowNodes
        let lines = compared.compare(now: now) { label($0) }
        slowNodes = compared
        for line in lines {
            effects.append(.log(line.level, line.text))
        }
        guard slowLead.isToEnd(isSlow: isSlow, now: now), drain == nil else { return }
        handOver(to: nodesFitToLead(now: now), into: &effects)
    }

    /// Reports this node's round trips to its peers, and tells the event loops what follows from them.
    private mutating func watchDistances(now: Instant, into effects: inout [ControlPlaneEffect]) {
        if let report = distanceWatch.measure(
            slowNodes.roundTrips, on: nodeID, in: metadata, now: now)
        {
            for link in peers.links
            where peers.featureVersion(of: link.node) >= FeatureVersion.proximity {
                peers.send(.distances(report), to: link.node, into: &effects)
            }
        }
        guard now >= nextDeferralAt else { return }
        nextDeferralAt = endOfRest(from: now)
        let policy = leaderPolicy
        let deferring: [GroupID] = groups.own.values.compactMap { report in
            let heirs = heirs(of: report.status, by: policy)
            return report.status.isLeader || heirs.isEmpty || heirs.contains(nodeID)
                ? nil : report.status.group
        }
        if let proximity = distanceWatch.proximity(deferring: deferring) {
            post(toEachLoop: .proximity(proximity), into: &effects)
        }
    }

    /// Whether this node answers much later than others, and so is to lead nothing.
    package var isSlow: Bool { slowNodes.finds(nodeID) }

    /// Offers each leadership of this node to the best of the followers, or of those among `nodes`.
    private func handOver(to nodes: [NodeID]? = nil, into effects: inout [ControlPlaneEffect]) {
        for (group, report) in groups.own where report.status.isLeader {
            guard let successor = successor(of: report.status, among: nodes) else { continue }
            effects.append(
                .post(.transferLeadership(group, to: successor), to: .loop(report.loop)))
        }
    }

    // MARK: Stopping

    /// The node is about to stop: it says goodbye and hands over what it leads.
    struct Drain: Sendable {
        var nextAt: Instant
    }

    /// Prepares for the stop of the process. ``isDrained`` tells when every leadership that another node can
    /// take is handed over.
    package mutating func beginDraining(now: Moment, into effects: inout [ControlPlaneEffect]) {
        guard drain == nil else { return }
        drain = Drain(nextAt: now.boot.advanced(milliseconds: settings.retryMilliseconds))
        var news: [GossipEffect] = []
        gossip.leave(now: now.boot, into: &news)
        carryOut(news, into: &effects)
        spreadLeaderships(among: nil, into: &effects)
    }

    /// Offers each leadership to the node that leads least, of those that follow closely and are among `nodes`. What isn't
    /// taken is offered again later.
    ///
    /// If one node got everything, it would be the only one that `CLUSTER SLOTS` names. redis-py forgets all others,
    /// and loses the cluster when that node is restarted in its turn.
    func spreadLeaderships(among nodes: [NodeID]?, into effects: inout [ControlPlaneEffect]) {
        var ledCounts = SortedMap<NodeID, Int>()
        for (group, report) in groups.leaders where group != .metadata {
            ledCounts[report.leader, default: 0] += 1
        }
        for (group, report) in groups.own where report.status.isLeader {
            // One that is stopping too leads least of all.
            let close = fittest(of: report.status, among: nodes).filter {
                isClose($0, to: report.status)
                    && gossip.member($0.member.node)?.status == .alive
            }.map(\.member.node)
            let least = close.min { ledCounts[$0, default: 0] < ledCounts[$1, default: 0] }
            guard let successor = least ?? successor(of: report.status, among: nodes) else {
                continue
            }
            if group != .metadata { ledCounts[successor, default: 0] += 1 }
            effects.append(
                .post(.transferLeadership(group, to: successor), to: .loop(report.loop)))
        }
    }

    /// Whether this node leads no group that another could lead.
    package var isDrained: Bool { groups.led.allSatisfy { successor(of: $0) == nil } }

    mutating func continueDraining(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard let drain, now >= drain.nextAt else { return }
        self.drain?.nextAt = now.advanced(milliseconds: settings.retryMilliseconds)
        handOver(into: &effects)
    }

    /// The voter with the longest log among those heard lately; one that has room on its disk and no backlog, isn't slow and
    /// stays in the cluster, if there is any.
    private func successor(of status: GroupStatus, among nodes: [NodeID]? = nil) -> NodeID? {
        fittest(of: status, among: nodes).max {
            ($0.matchIndex, $1.member.replica) < ($1.matchIndex, $0.member.replica)
        }?.member.node
    }

    private func fittest(of status: GroupStatus, among nodes: [NodeID]?) -> [FollowerStatus] {
        let candidates = status.followers.filter { follower in
            nodes?.contains(follower.member.node) != false && follower.impairment != .stalled
                && follower.impairment != .halted
                && follower.lastHeardMilliseconds <= settings.maxMoveSilenceMilliseconds
                && status.configuration.voters.contains(follower.member)
        }
        let best = candidates.map { fitness(of: $0) }.max()
        let fittest = candidates.filter { fitness(of: $0) == best }
        guard let shard = metadata.shards[status.group] else { return fittest }
        // A follower that is stopping or behind must not displace a more distant one.
        let able = fittest.filter {
            isClose($0, to: status) && healthByGossip(of: $0.member.node) == .alive
        }
        let policy = leaderPolicy
        guard !policy.isNeutral, !able.isEmpty else { return fittest }
        let preferred = policy.candidates(for: shard, among: able.map(\.member.node), in: metadata)
            .nodes
        return able.filter { preferred.contains($0.member.node) }
    }

    private func fitness(of follower: FollowerStatus) -> Int {
        (follower.impairment == .none ? 8 : 0) + (follower.hasApplyBacklog ? 0 : 4)
            + (slowNodes.contains(follower.member.node) ? 0 : 2)
            + (metadata.departures[follower.member.node] == nil ? 1 : 0)
    }
}
