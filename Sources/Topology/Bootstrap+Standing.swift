package import Primitives

/// Whether a member may serve clients, by what the addresses of its seeds have answered.
package enum Standing: Equatable, Sendable {
    case serves
    /// Some addresses haven't answered since the start. They may belong to another cluster.
    case unsure
    /// They do, and this node's cluster isn't the one to stay.
    case yields
}

/// How likely a cluster is the one that was meant, by the number of nodes that it began with and has had.
enum ClusterRank: Comparable, Sendable {
    /// One node bootstrapped it, and it has never had another.
    case alone
    /// One node bootstrapped it, and others have joined.
    case grown
    /// Several nodes bootstrapped it together.
    case joint

    init(initialMembers: [Member], hasGrown: Bool) {
        self = initialMembers.count > 1 ? .joint : hasGrown ? .grown : .alone
    }
}

/// Finds nodes that belong to different clusters of one name, though one list of seeds names them: each of them bootstrapped
/// its own before it had the list (docs/decisions/0038).
extension Bootstrap {
    /// The cluster of this name at an address of the list, if it isn't this node's own.
    func otherCluster(at contact: Contact) -> ClusterID? {
        guard let membership, let answer = contact.answer, answer.name == settings.cluster.name,
            answer.clusterID != membership.clusterID
        else { return nil }
        return answer.clusterID
    }

    /// Whether the process has started so lately that others may not have answered yet.
    func isYoung(now: Instant) -> Bool {
        now.milliseconds(since: startedAt) < settings.freshMilliseconds
    }

    /// Of two clusters that one list names, at most one serves clients: the one of the higher ``ClusterRank``; with the
    /// same rank, the one that has most addresses of the list.
    ///
    /// - Parameters:
    ///   - metadata: As far as this node has applied it.
    ///   - now: The time.
    /// - Returns: Whether this node's cluster is the one that serves.
    package func standing(metadata: ClusterMetadata, now: Instant) -> Standing {
        // Without metadata it serves nobody anyway.
        guard let membership, metadata.isCreated else { return .serves }
        let others = otherMembers(now: now)
        let rank = self.rank(membership, metadata)
        if others.contains(where: { $0.rank > rank }) { return .yields }
        let listed = contacts.filter { settings.cluster.seeds.contains($0.address) }
        let rivals = others.filter { settings.cluster.seeds.contains($0.address) }
        let hasMost = listed.count { isOwn($0, metadata) } * 2 > listed.count
        // No answer can make it yield.
        if rank == .joint, hasMost { return .serves }
        guard !rivals.isEmpty else {
            // Lists go on naming nodes that have left, and the metadata doesn't keep their addresses.
            let silentCount = listed.count { $0.answer == nil && !isOwn($0, metadata) }
            let isUnsure = silentCount > metadata.removedNodes.count
            return isUnsure && isYoung(now: now) ? .unsure : .serves
        }
        return hasMost || rivals.allSatisfy { $0.rank < rank } ? .serves : .yields
    }

    /// Whether a node may join. By growing, a cluster that has to yield would displace the other one.
    func takesNewNodes(metadata: ClusterMetadata, now: Instant) -> Bool {
        guard let membership, standing(metadata: metadata, now: now) != .yields else {
            return false
        }
        // Without seeds it learns of another cluster only when that one asks, twice.
        let mayBeUnaware =
            settings.cluster.seeds.isEmpty
            && now.milliseconds(since: startedAt) < settings.patienceMilliseconds
        return !mayBeUnaware || rank(membership, metadata) > .alone
    }

    private func rank(_ membership: Membership, _ metadata: ClusterMetadata) -> ClusterRank {
        ClusterRank(
            initialMembers: membership.initialMembers, hasGrown: hasGrown(membership, metadata))
    }

    /// Whether the cluster has ever had a node besides its initial members.
    func hasGrown(_ membership: Membership, _ metadata: ClusterMetadata) -> Bool {
        ([node] + metadata.nodes.keys + metadata.removedNodes).contains { known in
            !membership.initialMembers.contains { $0.node == known }
        }
    }

    /// Whether the address belongs to this node's cluster: the node there says so or, if it is silent, the metadata.
    private func isOwn(_ contact: Contact, _ metadata: ClusterMetadata) -> Bool {
        if let answer = contact.answer { return answer.clusterID == membership?.clusterID }
        return contact.address == settings.addresses.peer
            || metadata.nodes.values.contains { $0.peer == contact.address }
    }

    /// A node of another cluster of this name.
    struct OtherMember: Sendable {
        var address: Address
        var cluster: ClusterID
        var rank: ClusterRank
    }

    /// Those at addresses of the list, and those whose lists name this node, as far as they have answered lately. One that
    /// is only started again isn't forgotten meanwhile.
    func otherMembers(now: Instant) -> [OtherMember] {
        contacts.compactMap { contact in
            guard now.milliseconds(since: contact.answeredAt) <= settings.memoryMilliseconds,
                let answer = contact.answer, let cluster = otherCluster(at: contact)
            else { return nil }
            return OtherMember(
                address: contact.address, cluster: cluster,
                rank: ClusterRank(initialMembers: answer.initialMembers, hasGrown: answer.hasGrown))
        }
    }

    // MARK: Addresses that two nodes claim

    /// Where others reach a node, as it says; `nil` until it has.
    func peerAddress(of node: NodeID) -> Address? {
        node == self.node ? settings.addresses.peer : askers[node]?.addresses.peer
    }

    /// Two live nodes that say the same of where others reach them.
    func sharedAddress(now: Instant) -> String? {
        var claims = [(node: node, address: settings.addresses.peer)]
        for (node, asker) in askers
        where now.milliseconds(since: asker.askedAt) <= settings.patienceMilliseconds {
            let address = asker.addresses.peer
            if let other = claims.first(where: { $0.address == address }) {
                return
                    "\(label(other.node)) and \(label(node)) both advertise \(address): correct advertise.host of "
                    + "one of them, and restart it"
            }
            claims.append((node, address))
        }
        return nil
    }

    /// Another node that answers where this one says that others reach it.
    private func nodeAtOwnAddress(now: Instant) -> NodeID? {
        guard let contact = contacts.first(where: { $0.address == settings.addresses.peer }),
            now.milliseconds(since: contact.answeredAt) <= settings.patienceMilliseconds,
            let found = contact.answer?.sender, found != node
        else { return nil }
        return found
    }

    /// How people know a node: by where it answers, or by its name.
    private func label(_ node: NodeID) -> String {
        if node == self.node { return "this node" }
        return contacts.first { $0.answer?.sender == node }.map { "the node at \($0.address)" }
            ?? "server \(node.label(named: askers[node]?.addresses.name ?? ""))"
    }

    // MARK: What operators see

    /// What keeps a node of this standing from serving clients; `nil` when nothing does that its settings could mend.
    package func obstacle(_ standing: Standing, metadata: ClusterMetadata, now: Instant)
        -> Obstacle?
    {
        guard membership != nil else {
            if awaitsApproval(now: now) { return missingApproval }
            return isUndecided
                ? Self.undecided : Obstacle(problem(now: now)?.text ?? "contacting the other nodes")
        }
        switch standing {
        case .unsure: return Obstacle("querying the seeds for their cluster id")
        case .yields: return otherClusters(metadata, now: now)
        case .serves:
            return nodeAtOwnAddress(now: now).map { other in
                Obstacle(
                    "\(label(other)) answers at this node's advertised address",
                    remedy: "Correct advertise.host here, and restart this node.")
            }
        }
    }

    private func otherClusters(_ metadata: ClusterMetadata, now: Instant) -> Obstacle? {
        guard let membership else { return nil }
        let others = otherMembers(now: now)
        let list = others.map { "\($0.address) has \($0.cluster)" }.joined(separator: ", ")
        let directory = settings.dataDirectory
        let rank = self.rank(membership, metadata)
        let remedy =
            if rank == .joint {
                "Correct cluster.seeds here."
            } else if let better = others.first(where: { $0.rank > rank }) {
                "To let this node join, stop it, empty \(directory) and start it again, with \(better.address) in "
                    + "cluster.seeds. That loses its data. To keep the data, or to keep the node separate, correct "
                    + "cluster.seeds."
            } else {
                "If you need none of their data, stop them all, empty their data directories (here \(directory)) "
                    + "and start them again: they bootstrap one cluster. Otherwise do so only with the nodes of the "
                    + "clusters that you don't need, or correct cluster.seeds."
            }
        return Obstacle(
            "there are other clusters named \"\(settings.cluster.name)\": \(list), and this node has "
                + "\(membership.clusterID)", remedy: remedy)
    }

    /// What is wrong with other nodes, and doesn't keep this one from serving clients.
    package func warnings(_ standing: Standing, now: Instant) -> [String] {
        guard let membership else { return [] }
        var texts: [String] = []
        if standing == .serves {
            texts = otherMembers(now: now).map { other in
                "\(other.address) has another cluster named \"\(settings.cluster.name)\", \(other.cluster), and this "
                    + "node has \(membership.clusterID): "
                    + (other.rank > .alone
                        ? "correct cluster.seeds here or there"
                        : "if you don't need its data, stop that node, empty its data directory and start it again, with "
                            + "\(settings.addresses.peer) in its cluster.seeds, so that it joins; or correct cluster.seeds")
            }
        }
        if nodeAtOwnAddress(now: now) == nil, let claim = sharedAddress(now: now) {
            texts.append(claim)
        }
        return texts
    }
}
