import Primitives

/// What keeps a node from serving clients, and what to do.
package struct Obstacle: Equatable, Sendable {
    package var text: String
    /// `nil` where the text says it.
    package var remedy: String?

    package init(_ text: String, remedy: String? = nil) {
        self.text = text
        self.remedy = remedy
    }

    /// Both, for the log.
    package var sentence: String { remedy.map { "\(text). \($0)" } ?? text }
}

/// Tells the operator why there is no cluster yet. ``Bootstrap/obstacle(_:metadata:now:)`` is for members too.
extension Bootstrap {
    mutating func advise(now: Instant, into effects: inout [BootstrapEffect]) {
        if isUndecided { return report(10, Self.undecided.sentence, now: now, into: &effects) }
        if awaitsApproval(now: now) {
            guard needsInit else { return }
            let key: UInt8 = existingCluster.obstacle == nil ? 12 : 13
            return report(key, missingApproval.sentence, now: now, into: &effects)
        }
        guard now.milliseconds(since: startedAt) >= settings.patienceMilliseconds,
            let problem = problem(now: now)
        else { return }
        report(problem.key, problem.text, now: now, into: &effects)
    }

    /// Whether nobody has said yet if the node shall be a cluster of its own or belong to one.
    var isUndecided: Bool {
        identity.phase == .fresh && settings.cluster.seeds.isEmpty && !settings.bootstrapsAlone
            && contacts.isEmpty
    }

    static let undecided = Obstacle(
        "this node is configured neither as standalone nor as a cluster member",
        remedy:
            "Set cluster.seeds and cluster.secret, or cluster.standalone = true, and restart it.")

    static let probing = Obstacle("checking for an existing cluster")

    /// What the node waits for while ``awaitsApproval(now:)``.
    var missingApproval: Obstacle {
        if let obstacle = existingCluster.obstacle { return obstacle }
        guard needsInit else { return Self.probing }
        let cause =
            if !settings.cluster.isBootstrapManual {
                "members of an existing cluster have contacted it"
            } else if settings.cluster.seeds.isEmpty {
                "cluster.bootstrap is \"manual\""
            } else {
                "seeds don't bootstrap a cluster by themselves"
            }
        return Obstacle(
            "this node has no data, and \(cause)",
            remedy:
                "For a new cluster, run martlet cluster init. If the cluster already exists, check that the data volume is "
                + "mounted, or join it with martlet cluster join HOST.")
    }

    /// Why this node can't join through `address`, which has sent `answer`.
    func objection(toJoining address: Address, _ answer: BootstrapMessage.Answer?) -> String? {
        guard let answer else {
            return
                "no answer from \(address). Check that it is the peer port of a running node, that UDP reaches it, "
                + "and that both nodes have the same cluster.secret and a listen.peer that the other can reach"
        }
        let direction = "Run the command on the new node, and name the node that has the data"
        guard answer.sender != node else { return "\(address) is this node. \(direction)" }
        guard let cluster = answer.clusterID else {
            return "\(address) belongs to no cluster. \(direction)"
        }
        guard answer.name == settings.cluster.name else {
            return
                "\(address) has cluster.name \"\(answer.name)\", and this node \"\(settings.cluster.name)\""
        }
        let manual = "with cluster.bootstrap = \"manual\""
        if let own = membership?.clusterID, own != cluster {
            return
                "this node has its own cluster, \(own), and \(address) has \(cluster). Clusters can't be merged. If "
                + "you need none of this node's data, stop it, empty \(settings.dataDirectory) and start it \(manual)"
        }
        if membership == nil,
            identity.phase != .fresh || clustersHeard.contains(where: { $0 != cluster })
        {
            return "this node is about to enter another cluster than that of \(address)"
        }
        guard answer.mayBootstrapAlone || mayBootstrapAlone else { return nil }
        return
            "\(answer.mayBootstrapAlone ? "\(address)" : "this node") would bootstrap an empty cluster if it ever "
            + "started without its data. Restart it \(manual)"
    }

    func problem(now: Instant) -> (key: UInt8, text: String)? {
        if let other = contacts.first(where: {
            $0.answer.map { $0.name != settings.cluster.name } ?? false
        }
        ) {
            return (
                1,
                "\(other.address) belongs to a cluster named \"\(other.answer?.name ?? "")\", not "
                    + "\"\(settings.cluster.name)\": correct cluster.name or cluster.seeds"
            )
        }
        let clusters = clustersHeard
        if clusters.count > 1 {
            let list = contacts.compactMap { contact in
                contact.answer?.clusterID.map { "\(contact.address) has \($0)" }
            }
            return (
                2,
                "cluster.seeds leads to several clusters: \(list.joined(separator: ", ")). Keep one of them: "
                    + "stop the nodes of the others, empty their data directories and start them again"
            )
        }
        if let cluster = clusters.first {
            return (
                3,
                "cluster \(cluster) has not registered this node yet: check that it has a leader and serves clients"
            )
        }
        if let other = otherDatabaseZero() { return (9, other) }
        if let replaced = replacedSeed() { return (4, replaced) }
        if let twin = sharedNode() { return (5, twin) }
        if let claim = sharedAddress(now: now) { return (11, claim) }
        let silent = contacts.filter {
            $0.answer == nil || now.milliseconds(since: $0.answeredAt) > settings.freshMilliseconds
        }
        if !silent.isEmpty {
            let list = silent.map(\.address.description).joined(separator: ", ")
            return (
                6,
                "no answer from \(list), \(silent.count) of \(contacts.count) seeds: bootstrap requires all of "
                    + "them. If one is permanently lost, replace it in cluster.seeds on every node. If it is running, "
                    + "check that its address has the port of listen.peer"
            )
        }
        guard contacts.contains(where: { $0.answer?.sender == node }) else {
            return (
                7,
                "this node is not at any address of cluster.seeds, and those nodes have no "
                    + "cluster yet for it to join"
            )
        }
        return disagreement(now: now).map { (8, $0) }
    }

    /// A seed that would found a cluster with another kind of database 0.
    private func otherDatabaseZero() -> String? {
        let own = settings.cluster.plainDatabaseZero
        for contact in contacts {
            guard let answer = contact.answer, answer.plainDatabaseZero != own else { continue }
            return
                "\(contact.address) has plain.database0 = \"\(answer.plainDatabaseZero.kindName)\", and this "
                + "node \"\(own.kindName)\": all initial members need the same value"
        }
        return nil
    }

    /// A seed of the promised set whose address answers as another node now.
    private func replacedSeed() -> String? {
        guard case .promised(let set) = identity.phase else { return nil }
        for seed in set.seeds {
            guard let contact = contacts.first(where: { $0.address == seed.address }),
                let found = contact.answer?.sender, found != seed.node
            else { continue }
            return
                "\(seed.address) was node \(seed.node) when this node agreed to bootstrap a cluster with it, and "
                + "is node \(found) now. If the old node's data directory is gone, bootstrap can't complete: stop "
                + "all seeds, remove the data directories of those that are in no cluster (they hold no data), and "
                + "start them again"
        }
        return nil
    }

    /// Two addresses at which the same node answers.
    private func sharedNode() -> String? {
        for (place, contact) in contacts.enumerated() {
            guard let node = contact.answer?.sender,
                let twin = contacts[..<place].first(where: { $0.answer?.sender == node })
            else { continue }
            return "\(twin.address) and \(contact.address) of cluster.seeds are the same node, "
                + "\(node): each seed must be listed once"
        }
        return nil
    }

    /// A seed that sees or has promised itself to another set.
    private func disagreement(now: Instant) -> String? {
        var own = visibleSet(now: now)?.digest
        if case .promised(let set) = identity.phase { own = set.digest }
        for contact in contacts {
            guard let answer = contact.answer, let own, answer.sender != node,
                let theirs = answer.promise ?? answer.seen, theirs != own
            else { continue }
            return answer.promise == nil
                ? "\(contact.address) sees other seeds than this node: cluster.seeds must list the "
                    + "same nodes everywhere"
                : "\(contact.address) has agreed to bootstrap a cluster of other nodes than those at "
                    + "cluster.seeds: either the lists differ, or a seed's data directory was replaced. Stop all "
                    + "seeds, remove the data directories of those that are in no cluster (they hold no data), and "
                    + "start them again"
        }
        return missingQuestion(own)
    }

    /// A seed that looks for others than this node, or can't find it.
    private func missingQuestion(_ own: UInt64?) -> String? {
        let others = contacts.filter { $0.answer.map { $0.sender != node } ?? false }
        if let deaf = others.first(where: { $0.answer.map { askers[$0.sender] == nil } ?? false }) {
            return
                "\(deaf.address) is not contacting this node: its cluster.seeds has a different or unreachable "
                + "address for it"
        }
        let waiting = others.filter {
            $0.answer.map { $0.promise == nil && $0.seen == nil } ?? false
        }
        guard own != nil, !waiting.isEmpty else { return nil }
        return "not all seeds find each other: compare cluster.seeds here with that of "
            + waiting.map(\.address.description).joined(separator: " and ")
    }
}
