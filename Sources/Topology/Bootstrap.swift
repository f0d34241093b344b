package import Primitives

/// Finds or bootstraps the cluster of a node.
///
/// Each node asks every address of its list who is there. When all have answered with distinct ids, one of
/// them its own, those nodes are the bootstrap set. Once every node of the set reports to see the same set,
/// each promises itself to it: that is written to disk, and never changes. A node that has the promises of
/// all bootstraps the cluster, whose id and membership follow from the set alone. A node that finds a cluster
/// at one of the addresses takes its place there if it is one of its initial members; otherwise it asks to be
/// registered as a new node.
///
/// Why two clusters can't arise from one list: to found one, there must have been a node at every address
/// that had promised itself to the set. Two sets from one list that are alive together share a node, which
/// has promised itself to only one of them.
///
/// A member goes on asking: its list may lead to nodes that bootstrapped other clusters before they had the list
/// (``standing(metadata:now:)``).
package struct Bootstrap: Sendable {
    /// An address of the list, or where a node of another cluster has asked from; and who answered there.
    struct Contact: Sendable {
        var address: Address
        /// Nonces of the questions that wait for an answer, the oldest first.
        var nonces: [UInt64] = []
        var answer: BootstrapMessage.Answer?
        var answeredAt: Instant = .zero
    }

    /// Another node that asked this one who it is.
    struct Asker: Sendable {
        var addresses: AdvertisedAddresses
        /// Where its question came from.
        var source: Address
        var askedAt: Instant
    }

    /// The identity as it is on disk.
    package private(set) var identity: NodeIdentity
    /// Whether the present start of the process is on disk.
    package private(set) var isStartDurable = false
    let settings: BootstrapSettings
    /// What is being written, in order.
    private var unwritten: [NodeIdentity] = []
    private(set) var contacts: [Contact] = []
    /// Who has asked this node lately, and with which addresses.
    private(set) var askers = SortedMap<NodeID, Asker>()
    /// Who has promised itself to the same set as this node.
    private var promises: [NodeID] = []
    /// Digest of the set that an operator has approved. It lapses when a seed is emptied or this process ends.
    private var approvedDigest: UInt64?
    private(set) var existingCluster = ExistingClusterProbe()
    private var joinProbe = JoinProbe()
    /// Where the cluster's unreachable members were. See ``watch(absent:)``.
    private var absentPeers: [Address] = []
    private var generator: SeededGenerator
    private var nextAskAt: Instant
    let startedAt: Instant
    /// Which problems were reported, and when.
    private var reports = SortedMap<UInt8, Instant>()

    /// - Parameters:
    ///   - identity: From the identity file; a fresh one for an empty directory.
    ///   - settings: From the configuration.
    ///   - seed: Of the nonces; another one at each start of the process.
    ///   - now: The time.
    package init(
        identity: NodeIdentity, settings: BootstrapSettings, seed: UInt64, now: Instant
    ) {
        self.identity = identity
        self.settings = settings
        generator = SeededGenerator(seed: seed)
        nextAskAt = now
        startedAt = now
    }

    package var node: NodeID { identity.node }

    /// The node's place in its cluster, once it is durable.
    package var membership: Membership? {
        if case .member(let membership) = identity.phase { membership } else { nil }
    }

    /// Who is known to be at addresses of the list or of the promised set; without this node, and those of other clusters.
    package var knownSeeds: [BootstrapSet.Seed] {
        var known: [BootstrapSet.Seed] = []
        if case .promised(let set) = identity.phase { known = set.seeds }
        for contact in contacts {
            guard let node = contact.answer?.sender, otherCluster(at: contact) == nil else {
                continue
            }
            known.removeAll { $0.node == node }
            known.append(BootstrapSet.Seed(address: contact.address, node: node))
        }
        return known.filter { $0.node != node }.sorted { $0.node < $1.node }
    }

    /// The nodes that list this one as a seed and have contacted it lately.
    package func recentAskers(now: Instant) -> [NodeID] {
        askers.compactMap { node, asker in
            now.milliseconds(since: asker.askedAt) <= settings.freshMilliseconds ? node : nil
        }
    }

    // MARK: Events

    /// `process`: drawn at random for this start. Other nodes may hear of it once it is on disk.
    package mutating func start(
        process: UInt64, now: Instant, into effects: inout [BootstrapEffect]
    ) {
        var next = identity
        next.starts.begin(process)
        write(next, into: &effects)
        contacts = addresses().map { Contact(address: $0) }
        if let membership {
            effects.append(.joined(membership))
        } else {
            advance(now: now, into: &effects)
        }
    }

    /// Called every 50 ms or so.
    package mutating func tick(now: Instant, into effects: inout [BootstrapEffect]) {
        guard isStartDurable else { return }
        if now >= nextAskAt {
            let isCalm = membership != nil && !isYoung(now: now)
            nextAskAt = now.advanced(
                milliseconds: isCalm ? settings.watchMilliseconds : settings.askMilliseconds)
            ask(now: now, into: &effects)
            if awaitsApproval(now: now) { probeAskers(now: now, into: &effects) }
        }
        guard membership == nil else { return }
        advance(now: now, into: &effects)
        advise(now: now, into: &effects)
    }

    /// The oldest ``BootstrapEffect/persist(_:)`` is on disk.
    package mutating func persisted(now: Instant, into effects: inout [BootstrapEffect]) {
        precondition(!unwritten.isEmpty, "no identity was being written")
        let before = identity.phase
        identity = unwritten.removeFirst()
        isStartDurable = true
        switch identity.phase {
        case _ where identity.phase == before: break
        case .fresh: break
        case .promised(let set):
            contacts = addresses().map { address in
                contacts.first { $0.address == address } ?? Contact(address: address)
            }
            effects.append(
                .note("agreed to bootstrap cluster \(set.clusterID) of \(set.seeds.count) nodes"))
        case .member(let membership):
            effects.append(.joined(membership))
            return
        }
        advance(now: now, into: &effects)
    }

    /// - Parameters:
    ///   - message: It arrived in a datagram that was encrypted with the cluster's secret.
    ///   - source: Where from; a question is answered there.
    ///   - metadata: As far as this node has applied it.
    ///   - now: The time.
    ///   - effects: Receives what is to be done.
    package mutating func receive(
        _ message: BootstrapMessage, from source: Address, metadata: ClusterMetadata, now: Instant,
        into effects: inout [BootstrapEffect]
    ) {
        switch message {
        // Others could promise themselves to a set with a node that forgets its id.
        case .question where !isStartDurable: break
        case .question(let question):
            note(question, from: source, now: now)
            if let joining = question.joining, joining == membership?.clusterID,
                question.name == settings.cluster.name, question.sender != node,
                metadata.nodes[question.sender] == nil,
                takesNewNodes(metadata: metadata, now: now)
            {
                effects.append(.registrationAsked(question.sender, question.addresses))
            }
            effects.append(
                .send(.answer(answer(question, metadata: metadata, now: now)), to: source))
        case .answer(let answer):
            existingCluster.take(answer, from: source, now: now)
            joinProbe.take(answer, now: now)
            take(answer, now: now)
            advance(now: now, into: &effects)
        }
    }

    /// Approves bootstrap with the current seeds, from the next tick on. Does nothing once that is under way or done.
    ///
    /// - Returns: Why the request is refused.
    package mutating func requestBootstrap(now: Instant) -> String? {
        guard identity.phase == .fresh else { return nil }
        guard let set = agreedSet(now: now) else {
            return isUndecided
                ? Self.undecided.sentence : problem(now: now)?.text ?? "contacting the other nodes"
        }
        if let obstacle = existingCluster.obstacle { return obstacle.sentence }
        if isProbing { return Self.probing.text }
        approvedDigest = set.digest
        return nil
    }

    /// Makes an empty node join the cluster of the node at `address`. Repeat the request until that node has answered.
    ///
    /// - Returns: Why the request is refused; `nil` if the node is joining that cluster, or is a member of it.
    package mutating func requestJoin(
        through address: Address, now: Instant, into effects: inout [BootstrapEffect]
    ) -> String? {
        let question = BootstrapMessage.Question(
            nonce: joinProbe.ask(address, using: &generator), sender: node,
            name: settings.cluster.name, joining: nil, addresses: settings.addresses)
        effects.append(.send(.question(question), to: address))
        let answer = joinProbe.answer(within: settings.freshMilliseconds, of: now)
        if let objection = objection(toJoining: address, answer) { return objection }
        if membership == nil, !contacts.contains(where: { $0.address == address }) {
            contacts.append(Contact(address: address, answer: answer, answeredAt: now))
        }
        return nil
    }

    /// Has a member without seeds query these addresses. A node that has lost its data there then learns of its cluster.
    package mutating func watch(absent addresses: [Address]) {
        if settings.cluster.seeds.isEmpty { absentPeers = addresses }
    }

    /// Whether this node would bootstrap a cluster of its own if it started without its data and met no other member.
    var mayBootstrapAlone: Bool {
        guard !settings.cluster.isBootstrapManual else { return false }
        guard !settings.cluster.seeds.isEmpty else { return settings.bootstrapsAlone }
        return settings.cluster.seeds.allSatisfy { seed in
            contacts.contains { $0.address == seed && $0.answer?.sender == node }
        }
    }

    /// Notes that the process has run for another minute.
    package mutating func countMinute(into effects: inout [BootstrapEffect]) {
        var next = unwritten.last ?? identity
        next.starts.countMinute()
        write(next, into: &effects)
    }

    /// Notes by which start this node knows `peer` from now on.
    package mutating func learn(
        _ start: ProcessStart, of peer: NodeID, into effects: inout [BootstrapEffect]
    ) {
        var next = unwritten.last ?? identity
        guard next.peers[peer] != start else { return }
        next.peers[peer] = start
        write(next, into: &effects)
    }

    // MARK: Asking and answering

    private mutating func ask(now: Instant, into effects: inout [BootstrapEffect]) {
        if membership != nil {
            contacts.removeAll {
                !settings.cluster.seeds.contains($0.address)
                    && now.milliseconds(since: $0.answeredAt) > settings.memoryMilliseconds
            }
        }
        let clusterToJoin = clusterToJoin
        for index in contacts.indices {
            let nonce = generator.next()
            // A member has nothing to join. Nodes of other clusters learn from this that its list names them.
            let joining =
                if let membership {
                    otherCluster(at: contacts[index]) == nil ? nil : membership.clusterID
                } else {
                    clusterToJoin
                }
            contacts[index].nonces = contacts[index].nonces.suffix(7) + [nonce]
            let question = BootstrapMessage.Question(
                nonce: nonce, sender: node, name: settings.cluster.name, joining: joining,
                addresses: settings.addresses)
            effects.append(.send(.question(question), to: contacts[index].address))
        }
        for address in absentPeers where !contacts.contains(where: { $0.address == address }) {
            let question = BootstrapMessage.Question(
                nonce: generator.next(), sender: node, name: settings.cluster.name, joining: nil,
                addresses: settings.addresses)
            effects.append(.send(.question(question), to: address))
        }
    }

    /// Asks the nodes that list this one as a seed, and are not its own seeds, whether they have a cluster.
    private mutating func probeAskers(now: Instant, into effects: inout [BootstrapEffect]) {
        let nonce = existingCluster.beginRound(now: now, using: &generator)
        let question = BootstrapMessage.Question(
            nonce: nonce, sender: node, name: settings.cluster.name, joining: nil,
            addresses: settings.addresses)
        for (sender, asker) in askers
        where now.milliseconds(since: asker.askedAt) <= settings.patienceMilliseconds
            && !contacts.contains(where: { $0.answer?.sender == sender })
        {
            effects.append(.send(.question(question), to: asker.source))
        }
    }

    private mutating func note(
        _ question: BootstrapMessage.Question, from source: Address, now: Instant
    ) {
        guard question.sender != node, question.name == settings.cluster.name else { return }
        // A server that was emptied is another node at the same place.
        askers.removeAll { $0 != question.sender && $1.source == source }
        if askers.count >= Self.maxAskerCount, askers[question.sender] == nil {
            askers.removeAll { now.milliseconds(since: $1.askedAt) > settings.patienceMilliseconds }
            guard askers.count < Self.maxAskerCount else { return }
        }
        askers[question.sender] = Asker(
            addresses: question.addresses, source: source, askedAt: now)
        // Its list names this node, and it belongs to another cluster: it is asked back.
        let address = question.addresses.peer
        if let membership, let joining = question.joining, joining != membership.clusterID,
            contacts.count < Self.maxAskerCount,
            !contacts.contains(where: { $0.address == address })
        {
            contacts.append(Contact(address: address, answeredAt: now))
        }
    }

    private static let maxAskerCount = 64

    private func answer(
        _ question: BootstrapMessage.Question, metadata: ClusterMetadata, now: Instant
    ) -> BootstrapMessage.Answer {
        var answer = BootstrapMessage.Answer(
            nonce: question.nonce, sender: node, name: settings.cluster.name, seen: nil,
            promise: nil,
            clusterID: nil, initialMembers: [], replica: nil,
            plainDatabaseZero: settings.cluster.plainDatabaseZero)
        switch identity.phase {
        case .fresh: answer.seen = visibleSet(now: now)?.digest
        case .promised(let set): answer.promise = set.digest
        case .member(let membership):
            answer.clusterID = membership.clusterID
            answer.initialMembers = membership.initialMembers
            answer.hasGrown = hasGrown(membership, metadata)
            answer.mayBootstrapAlone = mayBootstrapAlone
            answer.replica = metadata.nodes[question.sender]?.metadataReplica
        }
        return answer
    }

    private mutating func take(_ answer: BootstrapMessage.Answer, now: Instant) {
        for index in contacts.indices {
            guard let place = contacts[index].nonces.firstIndex(of: answer.nonce) else { continue }
            // Answers to earlier questions would be out of date.
            contacts[index].nonces.removeSubrange(...place)
            contacts[index].answer = answer
            contacts[index].answeredAt = now
        }
        guard case .promised(let set) = identity.phase, answer.promise == set.digest,
            set.contains(answer.sender), !promises.contains(answer.sender)
        else { return }
        promises.append(answer.sender)
    }

    // MARK: Deciding

    /// The set that this node would promise itself to: every address has answered recently, each with
    /// another node that wants the same cluster, one of them this one. Each has told where others reach it,
    /// and no two the same.
    func visibleSet(now: Instant) -> BootstrapSet? {
        var seeds: [BootstrapSet.Seed] = []
        var peers: [Address] = []
        for contact in contacts {
            guard let answer = contact.answer, answer.name == settings.cluster.name,
                answer.plainDatabaseZero == settings.cluster.plainDatabaseZero,
                now.milliseconds(since: contact.answeredAt) <= settings.freshMilliseconds,
                !seeds.contains(where: { $0.node == answer.sender }),
                let peer = peerAddress(of: answer.sender), !peers.contains(peer)
            else { return nil }
            peers.append(peer)
            seeds.append(BootstrapSet.Seed(address: contact.address, node: answer.sender))
        }
        let set = seeds.isEmpty ? nil : BootstrapSet(name: settings.cluster.name, seeds: seeds)
        return set?.contains(node) == true ? set : nil
    }

    /// The cluster at the addresses of the list; `nil` when there is none, or there are several.
    var clusterToJoin: ClusterID? {
        let clusters = clustersHeard
        return clusters.count == 1 ? clusters[0] : nil
    }

    /// Sorted, each once.
    var clustersHeard: [ClusterID] {
        var clusters: [ClusterID] = []
        for contact in contacts {
            guard let answer = contact.answer, answer.name == settings.cluster.name,
                let cluster = answer.clusterID, !clusters.contains(cluster)
            else { continue }
            clusters.append(cluster)
        }
        return clusters.sorted()
    }

    private mutating func advance(now: Instant, into effects: inout [BootstrapEffect]) {
        guard unwritten.isEmpty else { return }
        switch identity.phase {
        case .member: return
        case .fresh:
            guard clustersHeard.isEmpty else { return join(into: &effects) }
            guard let set = agreedSet(now: now), isApproved(set) else { return }
            if settings.cluster.seeds.isEmpty {
                bootstrap(set, into: &effects)
            } else {
                enter(.promised(set), into: &effects)
            }
        case .promised(let set):
            if clustersHeard.contains(set.clusterID)
                || set.seeds.allSatisfy({ $0.node == node || promises.contains($0.node) })
            {
                bootstrap(set, into: &effects)
            } else if !clustersHeard.isEmpty {
                join(into: &effects)
            }
        }
    }

    /// The set that a fresh node could bootstrap now.
    private func agreedSet(now: Instant) -> BootstrapSet? {
        guard settings.cluster.seeds.isEmpty else {
            return visibleSet(now: now).flatMap { isSeenByAll($0) ? $0 : nil }
        }
        let alone = BootstrapSet.Seed(address: settings.addresses.peer, node: node)
        // A contact comes from `martlet cluster join`.
        return settings.bootstrapsAlone && contacts.isEmpty
            ? BootstrapSet(name: settings.cluster.name, seeds: [alone]) : nil
    }

    /// One seed's promise carries the approval to the others, except to one that has met an existing cluster.
    private func isApproved(_ set: BootstrapSet) -> Bool {
        guard !isProbing, existingCluster.obstacle == nil else { return false }
        return !needsInit || approvedDigest == set.digest
            || !existingCluster.hasFoundCluster
                && contacts.contains { $0.answer?.promise == set.digest }
    }

    /// Whether members of an existing cluster may still turn up.
    private var isProbing: Bool {
        (settings.mayHaveLostData || settings.cluster.isBootstrapManual)
            && !existingCluster.isComplete
    }

    /// Whether a bootstrap takes `martlet cluster init`.
    var needsInit: Bool { settings.cluster.isBootstrapManual || existingCluster.hasFoundCluster }

    /// Whether only the ``ExistingClusterProbe`` or `martlet cluster init` delays the bootstrap.
    func awaitsApproval(now: Instant) -> Bool {
        guard isProbing || needsInit, identity.phase == .fresh, let set = agreedSet(now: now)
        else { return false }
        return !isApproved(set)
    }

    private func isSeenByAll(_ set: BootstrapSet) -> Bool {
        contacts.allSatisfy { contact in
            guard let answer = contact.answer else { return false }
            return answer.sender == node || (answer.promise ?? answer.seen) == set.digest
        }
    }

    private mutating func bootstrap(_ set: BootstrapSet, into effects: inout [BootstrapEffect]) {
        guard let membership = set.membership(of: node) else {
            preconditionFailure("node \(node) promised itself to a set without it")
        }
        effects.append(
            .note(
                "bootstrapped cluster \(membership.clusterID), named \"\(settings.cluster.name)\", with "
                    + "\(membership.initialMembers.count) voting nodes"))
        enter(.member(membership), into: &effects)
    }

    /// Becomes a member of the cluster at the list's addresses, once it is registered there.
    private mutating func join(into effects: inout [BootstrapEffect]) {
        guard let cluster = clusterToJoin else { return }
        let answers = contacts.compactMap(\.answer).filter { $0.clusterID == cluster }
        for answer in answers {
            if answer.initialMembers.contains(where: { $0.node == node }) {
                let text =
                    "cluster \(cluster) was bootstrapped with this node, but the data directory has no record of it: "
                    + "a stale copy was restored, or writes were lost. Remove the data directory to start as a new, "
                    + "empty node"
                effects.append(.stop(text))
                return
            }
            guard let replica = answer.replica else { continue }
            effects.append(.note("joined cluster \(cluster), named \"\(settings.cluster.name)\""))
            let membership = Membership(
                clusterID: cluster, replica: replica, initialMembers: answer.initialMembers)
            enter(.member(membership), into: &effects)
            return
        }
    }

    private mutating func enter(
        _ phase: NodeIdentity.Phase, into effects: inout [BootstrapEffect]
    ) {
        var next = identity
        next.phase = phase
        write(next, into: &effects)
    }

    private mutating func write(_ identity: NodeIdentity, into effects: inout [BootstrapEffect]) {
        unwritten.append(identity)
        effects.append(.persist(identity))
    }

    /// The addresses of the list and of the promised set, each once.
    private func addresses() -> [Address] {
        var all: [Address] = []
        var promised: [Address] = []
        if case .promised(let set) = identity.phase { promised = set.seeds.map(\.address) }
        for address in settings.cluster.seeds + promised where !all.contains(address) {
            all.append(address)
        }
        return all
    }

    // MARK: Reports

    /// Reports the problem, unless that was done recently.
    mutating func report(
        _ key: UInt8, _ text: String, now: Instant, into effects: inout [BootstrapEffect]
    ) {
        if let last = reports[key], now.milliseconds(since: last) < settings.reportMilliseconds {
            return
        }
        reports[key] = now
        effects.append(.problem(text))
    }
}
