import NodeProtocol
import Primitives
import Topology

/// Lets a cluster go on that has lost more nodes than it can bear.
extension HomeCore {
    /// Takes an operator's word that these nodes are gone for good.
    ///
    /// - Returns: Why it can't be done, as far as this node knows; `nil` when all others are told.
    mutating func recover(
        without lost: [NodeID], now: Instant, into effects: inout [HomeEffect]
    ) -> String? {
        if let reason = objection(toLosing: lost, now: now) { return reason }
        for link in links where !lost.contains(link.node) {
            send(.goOn(without: lost), to: link.node, into: &effects)
        }
        goOn(without: lost, now: now, into: &effects)
        return nil
    }

    /// The directory, or what is left of it where the node has found no leader of it since it started.
    var knownDirectory: DirectoryState { directory.isCreated ? directory : formerDirectory }

    private func objection(toLosing lost: [NodeID], now: Instant) -> String? {
        let known = knownDirectory
        guard known.isCreated else {
            return "this node has no cluster data: connect to one that has"
        }
        if let node = lost.first(where: { !isSilent($0) }) {
            return "node \(label(node)) is reachable, so it isn't lost"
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
        let groups = [GroupID.directory] + known.shards.keys + known.splits.values.map(\.child)
        let leaderless = groups.filter { !hasLeader($0, now: now) }
        if leaderless.isEmpty { return "every shard has a leader: there is nothing to recover" }
        guard !lost.isEmpty || unusable.contains(where: { leaderless.contains($0.group) }) else {
            return
                "every node is reachable and its replicas are usable: the leaderless shards should elect leaders soon"
        }
        return nil
    }

    private func isSilent(_ node: NodeID) -> Bool {
        [.dead, .left, .unknown].contains(healthByGossip(of: node))
    }

    func hasLeader(_ group: GroupID, now: Instant) -> Bool {
        leaderReports[group].map { isFresh($0, now) } ?? false
    }

    /// Tells the directory which nodes were given up, once it has a leader again.
    func surrenders() -> [DirectoryCommand] {
        guard directory.level >= ApplyLevel.negotiated else { return [] }
        return givenUp.filter { directory.nodes[$0] != nil && directory.departures[$0] == nil }
            .map { .giveUpNode($0) }
    }

    /// Replicas that their nodes must not use any more.
    private var unusable: [QuarantinedReplica] {
        quarantineReports.values.flatMap(\.replicas) + quarantines.flatMap { $0 }
    }

    /// Begins to let the shards go on that have no leader: the nodes first tell each other how far their logs are.
    mutating func goOn(without lost: [NodeID], now: Instant, into effects: inout [HomeEffect]) {
        givenUp = lost
        recoveryBeganAt = now
        let ends = ownReports.values.map { LogEnd($0.status) }
        for node in recoveringPeers { send(.logEnds(ends), to: node, into: &effects) }
        continueRecovery(now: now, into: &effects)
    }

    /// The other nodes that go on, and whose release tells how far their logs are.
    private var recoveringPeers: [NodeID] {
        links.map(\.node).filter {
            !givenUp.contains($0) && !isSilent($0)
                && peerLevels[$0] ?? ApplyLevel.first >= ApplyLevel.growth
        }
    }

    /// Has all loops let their shards go on, once all have told. A node that was away may have a replica that has been replaced
    /// since: by its own log it would be the only one left, and lead beside another leader.
    mutating func continueRecovery(now: Instant, into effects: inout [HomeEffect]) {
        let limit = settings.wishMilliseconds
        logEnds.removeAll { _, told in now.milliseconds(since: told.at) >= limit }
        let peers = recoveringPeers
        guard let beganAt = recoveryBeganAt, now.milliseconds(since: beganAt) < limit,
            peers.allSatisfy({ logEnds[$0] != nil })
        else { return }
        recoveryBeganAt = nil
        var logs = SurvivingLogs()
        for node in peers { logs.add(logEnds[node]?.ends ?? [], of: node) }
        let ends = ownReports.values.map { LogEnd($0.status) }
        logs.add(ends, of: nodeID)
        // The voters would wait forever for a learner of an earlier release.
        let mayPromote = peers.allSatisfy {
            peerLevels[$0] ?? ApplyLevel.first >= ApplyLevel.spreadRules
        }
        var (outdated, promoted): ([GroupID], [GroupID]) = ([], [])
        for end in ends {
            let learners = mayPromote ? logs.learnersAhead(in: end.group, unusable: unusable) : []
            if learners.contains(nodeID) {
                promoted.append(end.group)
            } else if !learners.isEmpty || logs.isOutdated(end) {
                outdated.append(end.group)
            }
        }
        let names = givenUp.map { label($0) }.joined(separator: ", ")
        effects.append(
            .log(
                .warning,
                "an operator forced recovery of leaderless shards from the surviving replicas"
                    + (givenUp.isEmpty ? "" : ", without \(names)")))
        let message = CoreMessage.goOn(
            without: givenUp, unusable: unusable, outdated: outdated, promoted: promoted)
        if settings.fault != .lostNodesAwaited { post(toEachLoop: message, into: &effects) }
    }
}
