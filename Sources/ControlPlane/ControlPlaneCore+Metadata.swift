import NodeProtocol
import Primitives
import Topology

/// A node's request to be in the metadata with certain addresses.
struct RegistrationRequest: Sendable {
    var addresses: AdvertisedAddresses
    var at: Instant
    var proposedAt: Instant?
}

/// When the leader of group 0 last made each kind of proposal, so that it repeats none too soon.
struct MetadataProposals: Sendable {
    var createdAt: Instant?
    var formedAt: Instant?
    var labelsAt: Instant?
    var membersAt: Instant?
    var movesAt: Instant?
    var featureVersionsAt: Instant?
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
extension ControlPlaneCore {
    mutating func leadMetadata(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard let status = groups.ledMetadata, let membership = bootstrap.membership else { return }
        guard metadata.isCreated else {
            guard isDue(proposals.createdAt, now: now) else { return }
            proposals.createdAt = now
            let bootstrap = ClusterBootstrap(
                clusterID: membership.clusterID, name: settings.cluster.name,
                hashSecret: generator.next(),
                replicationFactor: UInt8(clamping: settings.cluster.replicationFactor),
                initialMembers: membership.initialMembers,
                plainDatabaseZero: settings.cluster.plainDatabaseZero
            )
            return propose(.createCluster(bootstrap), into: &effects)
        }
        noteRegistration(nodeID, settings.addresses, now: now)
        proposeRegistrations(now: now, into: &effects)
        noteFeatureVersions(now: now, into: &effects)
        formShards(status, now: now, into: &effects)
        continueMoves(status, now: now, into: &effects)
        balanceReplicas(now: now, into: &effects)
        adjustMembers(status, now: now, into: &effects)
        balanceLeaders(now: now, into: &effects)
    }

    func propose(_ command: MetadataCommand, into effects: inout [ControlPlaneEffect]) {
        effects.append(.post(.proposeMetadata(command), to: .loop(0)))
    }

    /// The end of a planner's rest. Planning takes time in proportion to the shards, and so does the rest.
    func endOfRest(from now: Instant) -> Instant {
        now.advanced(milliseconds: 10 * max(0, metadata.shards.count - 64))
    }

    /// Whether what was proposed at `last` should be proposed, or proposed again.
    func isDue(_ last: Instant?, now: Instant) -> Bool {
        last.map { now.milliseconds(since: $0) >= settings.retryMilliseconds } ?? true
    }

    // MARK: Registration

    /// Makes sure that the metadata has this node with its addresses.
    mutating func registerSelf(now: Instant, into effects: inout [ControlPlaneEffect]) {
        reportLabels(now: now, into: &effects)
        guard bootstrap.membership != nil, groups.ledMetadata == nil, now >= nextRegistrationAt,
            metadata.nodes[nodeID]?.addresses != settings.addresses,
            let leader = metadataLeader, leader != nodeID
        else { return }
        nextRegistrationAt = now.advanced(milliseconds: settings.retryMilliseconds)
        peers.send(.register(nodeID, settings.addresses), to: leader, into: &effects)
    }

    /// Repeats this node's zone and weight to the metadata leader until the shards exist.
    private mutating func reportLabels(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard !metadata.isFormed, isDue(proposals.labelsAt, now: now),
            let leader = metadataLeader, leader != nodeID,
            peers.featureVersion(of: leader) >= FeatureVersion.bootstrapLabels
        else { return }
        proposals.labelsAt = now
        peers.send(.labels(settings.labels), to: leader, into: &effects)
    }

    /// Passes another node's request to be registered on to the leader of group 0.
    mutating func passOn(
        _ node: NodeID, _ addresses: AdvertisedAddresses, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        if groups.ledMetadata != nil {
            noteRegistration(node, addresses, now: now)
            leadMetadata(now: now, into: &effects)
        } else if let leader = metadataLeader, leader != nodeID {
            peers.send(.register(node, addresses), to: leader, into: &effects)
        }
    }

    mutating func noteRegistration(_ node: NodeID, _ addresses: AdvertisedAddresses, now: Instant) {
        guard groups.ledMetadata != nil, metadata.nodes[node]?.addresses != addresses else {
            return
        }
        if let known = registrations[node], known.addresses == addresses {
            registrations[node]?.at = now
        } else if registrations[node] != nil || registrations.count < settings.maxRegistrationCount
        {
            registrations[node] = RegistrationRequest(addresses: addresses, at: now)
        }
    }

    private mutating func proposeRegistrations(
        now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        let metadata = metadata
        let lifetime = settings.registrationMilliseconds
        registrations.removeAll { node, request in
            metadata.nodes[node]?.addresses == request.addresses
                || now.milliseconds(since: request.at) >= lifetime
        }
        for (node, request) in registrations where isDue(request.proposedAt, now: now) {
            registrations[node]?.proposedAt = now
            let isKnown = metadata.nodes[node] != nil
            propose(
                isKnown
                    ? .updateAddresses(node, request.addresses)
                    : .registerNode(node, request.addresses),
                into: &effects)
        }
    }

    // MARK: Shards

    /// Creates the shards once all initial members are registered, or, where some will never come, once
    /// others have taken their places. Zones and weights are recorded first, and the metadata voters are spread over zones.
    private mutating func formShards(
        _ status: GroupStatus, now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        guard !metadata.isFormed, isDue(proposals.formedAt, now: now) else { return }
        roster.note(settings.labels, of: nodeID)
        let descriptions = roster.descriptions(missingFrom: metadata)
        if !descriptions.isEmpty, isDue(proposals.labelsAt, now: now) {
            proposals.labelsAt = now
            for command in descriptions { propose(command, into: &effects) }
        }
        let initialMembers = metadata.initialMembers.map(\.node)
        let registered = metadata.nodes.keys
        let areAllRegistered =
            settings.firstNodeCount == 0 && initialMembers.allSatisfy { metadata.nodes[$0] != nil }
        guard
            areAllRegistered
                || registered.count >= max(initialMembers.count, settings.firstNodeCount)
        else { return }
        guard
            let holders = roster.holders(
                seeds: areAllRegistered ? initialMembers : registered,
                joining: bootstrap.recentAskers(now: now), featureVersions: peers.featureVersions,
                metadata: metadata,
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
            shardCount: settings.cluster.shardCount, replicationFactor: metadata.replicationFactor)
        propose(.createShards(plans), into: &effects)
    }
}
