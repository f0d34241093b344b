import NodeProtocol
import Primitives
import Topology

/// A node's wish to be in the directory with certain addresses.
struct RegistrationWish: Sendable {
    var addresses: AdvertisedAddresses
    var at: Instant
    var proposedAt: Instant?
}

/// When the leader of group 0 last made each kind of proposal, so that it repeats none too soon.
struct DirectoryProposals: Sendable {
    var createdAt: Instant?
    var formedAt: Instant?
    var labelsAt: Instant?
    var membersAt: Instant?
    var movesAt: Instant?
    var levelsAt: Instant?
    var plannedAt: Instant?
    /// The planners rest until then, because they have found nothing to move. A change of the metadata ends that.
    var replicasRestUntil = Instant.zero
    var leadersRestUntil = Instant.zero
    var sentinelAt: Instant?
    var replicaPortAt: Instant?
    var masterAt: Instant?
}

/// The duties of the node that leads group 0. All it proposes is checked again when it is applied, so
/// that proposing twice, or by two nodes that both think they lead, does no harm.
extension HomeCore {
    mutating func leadDirectory(now: Instant, into effects: inout [HomeEffect]) {
        guard let status = groups.ledDirectory, let membership = founding.membership else { return }
        guard directory.isCreated else {
            guard isDue(proposals.createdAt, now: now) else { return }
            proposals.createdAt = now
            let founding = ClusterFounding(
                clusterID: membership.clusterID, name: settings.cluster.name,
                hashSecret: generator.next(),
                replicationFactor: UInt8(clamping: settings.cluster.replicationFactor),
                founders: membership.founders, plainDatabaseZero: settings.cluster.plainDatabaseZero
            )
            return propose(.createCluster(founding), into: &effects)
        }
        noteWish(nodeID, settings.addresses, now: now)
        proposeWishes(now: now, into: &effects)
        noteLevels(now: now, into: &effects)
        formShards(status, now: now, into: &effects)
        continueMoves(status, now: now, into: &effects)
        balanceCopies(now: now, into: &effects)
        adjustMembers(status, now: now, into: &effects)
        balanceLeaders(now: now, into: &effects)
    }

    func propose(_ command: DirectoryCommand, into effects: inout [HomeEffect]) {
        effects.append(.post(.proposeDirectory(command), to: .loop(0)))
    }

    /// The end of a planner's rest. Planning takes time in proportion to the shards, and so does the rest.
    func endOfRest(from now: Instant) -> Instant {
        now.advanced(milliseconds: 10 * max(0, directory.shards.count - 64))
    }

    /// Whether what was proposed at `last` should be proposed, or proposed again.
    func isDue(_ last: Instant?, now: Instant) -> Bool {
        last.map { now.milliseconds(since: $0) >= settings.retryMilliseconds } ?? true
    }

    // MARK: Registration

    /// Makes sure that the directory has this node with its addresses.
    mutating func registerSelf(now: Instant, into effects: inout [HomeEffect]) {
        reportLabels(now: now, into: &effects)
        guard founding.membership != nil, groups.ledDirectory == nil, now >= nextRegistrationAt,
            directory.nodes[nodeID]?.addresses != settings.addresses,
            let leader = directoryLeader, leader != nodeID
        else { return }
        nextRegistrationAt = now.advanced(milliseconds: settings.retryMilliseconds)
        peers.send(.register(nodeID, settings.addresses), to: leader, into: &effects)
    }

    /// Repeats this node's zone and weight to the metadata leader until the shards exist.
    private mutating func reportLabels(now: Instant, into effects: inout [HomeEffect]) {
        guard !directory.isFormed, isDue(proposals.labelsAt, now: now),
            let leader = directoryLeader, leader != nodeID,
            peers.level(of: leader) >= ApplyLevel.bootstrapLabels
        else { return }
        proposals.labelsAt = now
        peers.send(.labels(settings.labels), to: leader, into: &effects)
    }

    /// Passes another node's wish to be registered on to the leader of group 0.
    mutating func passOn(
        _ node: NodeID, _ addresses: AdvertisedAddresses, now: Instant,
        into effects: inout [HomeEffect]
    ) {
        if groups.ledDirectory != nil {
            noteWish(node, addresses, now: now)
            leadDirectory(now: now, into: &effects)
        } else if let leader = directoryLeader, leader != nodeID {
            peers.send(.register(node, addresses), to: leader, into: &effects)
        }
    }

    mutating func noteWish(_ node: NodeID, _ addresses: AdvertisedAddresses, now: Instant) {
        guard groups.ledDirectory != nil, directory.nodes[node]?.addresses != addresses else {
            return
        }
        if let known = wishes[node], known.addresses == addresses {
            wishes[node]?.at = now
        } else if wishes[node] != nil || wishes.count < settings.maxWishCount {
            wishes[node] = RegistrationWish(addresses: addresses, at: now)
        }
    }

    private mutating func proposeWishes(now: Instant, into effects: inout [HomeEffect]) {
        let directory = directory
        let lifetime = settings.wishMilliseconds
        wishes.removeAll { node, wish in
            directory.nodes[node]?.addresses == wish.addresses
                || now.milliseconds(since: wish.at) >= lifetime
        }
        for (node, wish) in wishes where isDue(wish.proposedAt, now: now) {
            wishes[node]?.proposedAt = now
            let isKnown = directory.nodes[node] != nil
            propose(
                isKnown
                    ? .updateAddresses(node, wish.addresses) : .registerNode(node, wish.addresses),
                into: &effects)
        }
    }

    // MARK: Shards

    /// Creates the shards once all founders are registered, or, where some will never come, once
    /// others have taken their places. Zones and weights are recorded first, and the metadata voters are spread over zones.
    private mutating func formShards(
        _ status: GroupStatus, now: Instant, into effects: inout [HomeEffect]
    ) {
        guard !directory.isFormed, isDue(proposals.formedAt, now: now) else { return }
        roster.note(settings.labels, of: nodeID)
        let descriptions = roster.descriptions(missingFrom: directory)
        if !descriptions.isEmpty, isDue(proposals.labelsAt, now: now) {
            proposals.labelsAt = now
            for command in descriptions { propose(command, into: &effects) }
        }
        let founders = directory.founders.map(\.node)
        let registered = directory.nodes.keys
        let areAllRegistered =
            settings.firstNodeCount == 0 && founders.allSatisfy { directory.nodes[$0] != nil }
        guard areAllRegistered || registered.count >= max(founders.count, settings.firstNodeCount)
        else { return }
        guard
            let holders = roster.holders(
                seeds: areAllRegistered ? founders : registered,
                joining: founding.recentAskers(now: now), levels: peers.levels,
                directory: directory,
                now: now)
        else { return }
        if !roster.isOverdue(now: now) {
            guard spreadVoters(over: holders, status, now: now, into: &effects) else { return }
        } else if proposals.formedAt == nil {
            let text =
                "creating the shards without waiting longer for all nodes: until they are rebalanced, "
                + "replicas may not follow node.zone and node.weight"
            effects.append(.log(.warning, text))
        }
        proposals.formedAt = now
        let plans = Placement.initialShards(
            on: holders.keys, labels: settings.fault == .zoneIgnored ? SortedMap() : holders,
            shardCount: settings.cluster.shardCount, replicationFactor: directory.replicationFactor)
        propose(.createShards(plans), into: &effects)
    }
}
