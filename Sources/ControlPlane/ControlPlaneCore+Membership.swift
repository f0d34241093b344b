import Gossip
import NodeProtocol
import Primitives
import Topology

/// Finding the cluster and the other nodes.
extension ControlPlaneCore {
    mutating func carryOut(
        _ steps: [BootstrapEffect], now: Moment, into effects: inout [ControlPlaneEffect]
    ) {
        for step in steps {
            switch step {
            case .send(let message, let address):
                send(.bootstrap, message.encode(), to: address, into: &effects)
            case .persist(let identity): effects.append(.persistIdentity(identity.encode()))
            case .joined(let membership): join(membership, into: &effects)
            case .registrationAsked(let node, let addresses):
                passOn(node, addresses, now: now.boot, into: &effects)
            case .note(let text): effects.append(.log(.info, text))
            case .problem(let text): effects.append(.log(.warning, text))
            case .stop(let text): effects.append(.stop(.unusable(text)))
            }
        }
    }

    private mutating func join(_ membership: Membership, into effects: inout [ControlPlaneEffect]) {
        gossip.setClusterID(membership.clusterID)
        peers.requestSurvey()
        post(toEachLoop: .cluster(membership.clusterID), into: &effects)
        let host = CoreMessage.hostMetadata(
            membership.replica, membership.bootstrapConfiguration)
        effects.append(.post(host, to: .loop(0)))
    }

    /// Returns why this node can't join through `address` now.
    mutating func join(
        through address: Address, now: Moment, into effects: inout [ControlPlaneEffect]
    ) -> String? {
        var steps: [BootstrapEffect] = []
        let objection = bootstrap.requestJoin(through: address, now: now.boot, into: &steps)
        carryOut(steps, now: now, into: &effects)
        if objection == nil { gossip.add(seeds: [address], now: now.boot) }
        return objection
    }

    /// Says ``bootstrapWarning`` once in the log.
    mutating func warnOfBootstrap(into effects: inout [ControlPlaneEffect]) {
        guard !hasWarnedOfBootstrap, let warning = bootstrapWarning else { return }
        hasWarnedOfBootstrap = true
        effects.append(.log(.warning, warning))
    }

    /// A warning, if the cluster was bootstrapped by too few nodes to survive a failure.
    var bootstrapWarning: String? {
        guard let membership = bootstrap.membership else { return nil }
        let count = membership.initialMembers.count
        // It may have grown since, which a node that starts doesn't know until its metadata has caught up.
        guard progress.hasCaughtUpMetadata else { return nil }
        let voterCount = groups.leaders[.metadata]?.status.configuration.voters.count ?? 0
        let replicaCount = min(3, metadata.replicationFactor)
        guard count < 3,
            voterCount < 3
                || metadata.shards.values.contains(where: { $0.replicas.count < replicaCount })
        else { return nil }
        return
            "this cluster was bootstrapped with \(count == 1 ? "one seed" : "two seeds") and tolerates no "
            + "node failure: it needs at least three nodes with replicas"
    }

    /// A warning, if the cluster has another kind of database 0 than this node's setting says.
    var databaseZeroWarning: String? {
        let (own, cluster) = (settings.cluster.plainDatabaseZero, metadata.plainDatabaseZero)
        guard metadata.isCreated, own != cluster else { return nil }
        return
            "plain.database0 = \"\(own.kindName)\" of node \(label(nodeID)) has no effect: the cluster was "
            + "bootstrapped with \"\(cluster.kindName)\", which can't be changed"
    }

    // MARK: Gossip

    mutating func carryOut(_ news: [GossipEffect], into effects: inout [ControlPlaneEffect]) {
        var hints: [LeaderHint] = []
        for piece in news {
            switch piece {
            case .datagram(let address, let bytes):
                send(.gossip, bytes, to: address, into: &effects)
            case .stream(let node, let bytes): peers.send(.gossip(bytes), to: node, into: &effects)
            case .memberChanged(let member):
                logChange(of: member, into: &effects)
                peers.requestSurvey()
            case .hintChanged(let hint): hints.append(hint)
            case .epochSeen(let epoch, let node):
                effects.append(
                    .log(
                        .debug,
                        "node \(label(node)) is at metadata epoch \(epoch), this node at \(metadata.epoch)"
                    ))
            case .identityConflict(let isOursLater):
                noteConflict(isOursLater: isOursLater, into: &effects)
            }
        }
        if !hints.isEmpty { post(toEachLoop: .leaderHints(hints), into: &effects) }
    }

    /// How the log calls a node.
    func label(_ node: NodeID) -> String { node.label(named: name(of: node)) }

    /// A node's name for status output, or its id if it has no name.
    func shownName(_ node: NodeID) -> String {
        let nodeName = name(of: node)
        return nodeName.isEmpty ? node.description : nodeName
    }

    private func name(of node: NodeID) -> String {
        if node == nodeID { return settings.addresses.name }
        return (gossip.member(node)?.addresses ?? knownMetadata.nodes[node]?.addresses)?.name ?? ""
    }

    private func logChange(of member: GossipMember, into effects: inout [ControlPlaneEffect]) {
        guard !metadata.removedNodes.contains(member.id) || member.status == .alive else { return }
        let name = "node \(label(member.id)) at \(member.addresses.peer)"
        switch member.status {
        case .alive: effects.append(.log(.info, "\(name) is alive"))
        case .suspect: effects.append(.log(.info, "\(name) is suspected down"))
        case .dead: effects.append(.log(.warning, "\(name) is declared dead"))
        case .left: effects.append(.log(.info, "\(name) has left"))
        }
    }

    /// Does the work that looks at every node: after a change of membership, and otherwise once a second for every ten nodes.
    mutating func surveyPeers(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard peers.beginSurvey(periodMilliseconds: settings.reportMilliseconds, now: now) else {
            return
        }
        updateLinks(into: &effects)
        tellAbsences(now: now, into: &effects)
        let present = peers.links.map(\.node).filter { node in
            !isOutdated(node) && gossip.member(node).map { $0.status <= .suspect } ?? false
        }
        peers.chooseProbed(among: present, in: metadata, hosting: groups.own.keys)
    }

    /// Tells the loops which nodes don't answer, for `CLUSTER NODES`: clients would wait for each of them.
    private mutating func tellAbsences(now: Instant, into effects: inout [ControlPlaneEffect]) {
        let knowsAll = now.milliseconds(since: startedAt) >= Self.introductionMilliseconds
        let absent = metadata.nodes.keys.filter { node in
            switch healthByGossip(of: node) {
            case .dead, .left: true
            case .unknown: knowsAll
            case .alive, .slow, .suspect: false
            }
        }
        bootstrap.watch(absent: absent.compactMap { metadata.nodes[$0]?.peer })
        if peers.update(absent: absent) { post(toEachLoop: .absentNodes(absent), into: &effects) }
    }

    /// After its start a node may not have heard of the others for so long.
    private static let introductionMilliseconds = 10_000

    /// Gives gossip a hint that it may not know yet.
    ///
    /// - Returns: Whether it is news.
    mutating func offer(_ hint: LeaderHint) -> Bool {
        guard gossip.hint(hint.group).map({ $0.term < hint.term }) ?? true else { return false }
        gossip.offer(hint: hint)
        return true
    }

    // MARK: Links

    /// Keeps links to every node of the metadata. The metadata may be empty or old here: so also to every
    /// node that answers at the seeds or is alive in gossip, even to one that was removed and doesn't know it
    /// yet. Gossip's addresses are the newest.
    mutating func updateLinks(into effects: inout [ControlPlaneEffect]) {
        // Otherwise a node could become known by a start that its directory lacks later.
        guard bootstrap.isStartDurable else { return }
        var addresses = SortedMap<NodeID, Address>()
        for seed in bootstrap.knownSeeds { addresses[seed.node] = seed.address }
        for (node, record) in metadata.nodes { addresses[node] = record.peer }
        for member in gossip.members {
            let isReachable = member.status <= .suspect
            if isReachable || metadata.nodes[member.id] != nil {
                addresses[member.id] = member.addresses.peer
            }
        }
        for node in metadata.removedNodes where gossip.member(node)?.status != .alive {
            addresses[node] = nil
        }
        addresses[nodeID] = nil
        let wanted = addresses.map { PeerLink(node: $0.0, address: $0.1, name: name(of: $0.0)) }
        peers.update(wanted, starts: bootstrap.identity.starts, into: &effects)
    }
}
