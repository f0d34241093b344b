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
    /// One node founded it, and it has never had another.
    case alone
    /// One node founded it, and others have joined.
    case grown
    /// Several nodes founded it together.
    case joint

    init(founders: [Member], hasGrown: Bool) {
        self = founders.count > 1 ? .joint : hasGrown ? .grown : .alone
    }
}

/// Finds nodes that belong to different clusters of one name, though one list of seeds names them: each of them founded
/// its own before it had the list (docs/decisions/0038).
extension Founding {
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
    ///   - directory: As far as this node has applied it.
    ///   - now: The time.
    /// - Returns: Whether this node's cluster is the one that serves.
    package func standing(directory: DirectoryState, now: Instant) -> Standing {
        // Without a directory it serves nobody anyway.
        guard let membership, directory.isCreated else { return .serves }
        let others = otherMembers(now: now)
        let rank = self.rank(membership, directory)
        if others.contains(where: { $0.rank > rank }) { return .yields }
        let listed = contacts.filter { settings.cluster.seeds.contains($0.address) }
        let rivals = others.filter { settings.cluster.seeds.contains($0.address) }
        let hasMost = listed.count { isOwn($0, directory) } * 2 > listed.count
        // No answer can make it yield.
        if rank == .joint, hasMost { return .serves }
        guard !rivals.isEmpty else {
            // Lists go on naming nodes that have left, and the directory doesn't keep their addresses.
            let silentCount = listed.count { $0.answer == nil && !isOwn($0, directory) }
            let isUnsure = silentCount > directory.removedNodes.count
            return isUnsure && isYoung(now: now) ? .unsure : .serves
        }
        return hasMost || rivals.allSatisfy { $0.rank < rank } ? .serves : .yields
    }

    /// Whether a node may join. By growing, a cluster that has to yield would displace the other one.
    func takesNewNodes(directory: DirectoryState, now: Instant) -> Bool {
        guard let membership, standing(directory: directory, now: now) != .yields else {
            return false
        }
        // Without seeds it learns of another cluster only when that one asks, twice.
        let mayBeUnaware =
            settings.cluster.seeds.isEmpty
            && now.milliseconds(since: startedAt) < settings.patienceMilliseconds
        return !mayBeUnaware || rank(membership, directory) > .alone
    }

    private func rank(_ membership: Membership, _ directory: DirectoryState) -> ClusterRank {
        ClusterRank(founders: membership.founders, hasGrown: hasGrown(membership, directory))
    }

    /// Whether the cluster has ever had a node besides its founders.
    func hasGrown(_ membership: Membership, _ directory: DirectoryState) -> Bool {
        ([node] + directory.nodes.keys + directory.removedNodes).contains { known in
            !membership.founders.contains { $0.node == known }
        }
    }

    /// Whether the address belongs to this node's cluster: the node there says so or, if it is silent, the directory.
    private func isOwn(_ contact: Contact, _ directory: DirectoryState) -> Bool {
        if let answer = contact.answer { return answer.clusterID == membership?.clusterID }
        return contact.address == settings.addresses.peer
            || directory.nodes.values.contains { $0.peer == contact.address }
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
                rank: ClusterRank(founders: answer.founders, hasGrown: answer.hasGrown))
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
    package func obstacle(_ standing: Standing, directory: DirectoryState, now: Instant)
        -> Obstacle?
    {
        guard membership != nil else {
            if awaitsApproval(now: now) { return missingApproval }
            return isUndecided
                ? Self.undecided : Obstacle(problem(now: now)?.text ?? "contacting the other nodes")
        }
        switch standing {
        case .unsure: return Obstacle("querying the seeds for their cluster id")
        case .yields: return otherClusters(directory, now: now)
        case .serves:
            return nodeAtOwnAddress(now: now).map { other in
                Obstacle(
                    "\(label(other)) answers at this node's advertised address",
                    remedy: "Correct advertise.host here, and restart this node.")
            }
        }
    }

    private func otherClusters(_ directory: DirectoryState, now: Instant) -> Obstacle? {
        guard let membership else { return nil }
        let others = otherMembers(now: now)
        let list = others.map { "\($0.address) has \($0.cluster)" }.joined(separator: ", ")
        let folder = settings.dataDirectory
        let rank = self.rank(membership, directory)
        let remedy =
            if rank == .joint {
                "Correct cluster.seeds here."
            } else if let better = others.first(where: { $0.rank > rank }) {
                "To let this node join, stop it, empty \(folder) and start it again, with \(better.address) in "
                    + "cluster.seeds. That loses its data. To keep the data, or to keep the node separate, correct "
                    + "cluster.seeds."
            } else {
                "If you need none of their data, stop them all, empty their data directories (here \(folder)) "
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
