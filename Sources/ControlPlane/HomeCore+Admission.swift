package import Primitives
package import Topology

/// Whether a link that another node has made to this one may be used.
package enum Admission: Equatable, Sendable {
    case admitted
    /// The other node's start is being written down: ask again in a few milliseconds.
    case undecided
    case refused(LinkRefusal)
}

/// Why a node refuses another one. The numbers go over the wire: append only.
package enum LinkRefusal: UInt8, Sendable {
    /// The other node's data folder lacks the start by which this node knows it: it is an old copy.
    case oldCopy = 9
    /// An earlier process of the node is still connected: its data folder was copied, or it ends just now.
    case otherProcess = 10
    /// It has broken a rule of Raft.
    case contradiction = 11
    /// It refuses this node, or most other nodes do.
    case mutual = 12
}

/// What a node remembers of the nodes that make links to it.
struct LinkBook: Sendable {
    /// The process of a node that has links to this one, and how many.
    struct OpenLinks: Sendable {
        var start: ProcessStart
        var count = 0
    }

    struct Refusal: Sendable {
        var reason: LinkRefusal
        /// The first and the latest of consecutive refusals for this reason.
        var since: Instant
        var at: Instant
    }

    /// The process that broke a rule, and how.
    struct Contradiction: Sendable {
        var start: ProcessStart?
        var text: String
    }

    var open = SortedMap<NodeID, OpenLinks>()
    /// The process whose last link has ended, and when.
    var ended = SortedMap<NodeID, (start: ProcessStart, at: Instant)>()
    /// The nodes that were refused lately.
    var refused = SortedMap<NodeID, Refusal>()
    /// The processes that were refused as running on an old copy.
    var oldCopies = SortedMap<NodeID, ProcessStart>()
    var contradictions = SortedMap<NodeID, Contradiction>()
    /// The nodes that want another password of their clients than this one.
    var otherPasswords: [NodeID] = []
    /// Where a datagram that can't be opened came from last, and when.
    var stranger: (address: Address, heardAt: Instant)?
    var nextStrangerReportAt = Instant.zero
    /// The nodes that took this node's folder for an old copy, and when they last said so.
    var refusers = SortedMap<NodeID, Instant>()
    var reports = RefusalReports()
}

/// Keeps out nodes that run on an old copy of their data folder (docs/decisions/0034).
extension HomeCore {
    /// How long a refusal counts. A refused node tries again at least once a second.
    private static let refusalMilliseconds = 3_000
    /// After an ordinary restart, the previous process's links end sooner than this.
    private static let otherProcessMilliseconds = 5_000
    private static let strangerMilliseconds = 30_000
    /// How long datagrams of a process count after its last link has ended.
    private static let endedMilliseconds = 5_000
    /// How long a later process with this node's identity may take until some node lets it in.
    private static let conflictMilliseconds = 2_000

    /// Decides on a link that `node` has made; it has proven that it knows the cluster's secret.
    ///
    /// - Parameters:
    ///   - node: The other node.
    ///   - starts: What its data folder has kept of its starts, the present one included.
    ///   - now: The time.
    ///   - effects: Receives what must be done.
    /// - Returns: Whether the link may be used.
    package mutating func admit(
        _ node: NodeID, starts: StartHistory, now: Moment, into effects: inout [HomeEffect]
    ) -> Admission {
        if let reason = refusal(of: node, starts, now: now.boot), settings.fault != .oldCopyAdmitted
        {
            if reason == .oldCopy { linkBook.oldCopies[node] = starts.latest }
            let isNews = linkBook.refused[node]?.reason != reason
            let since = isNews ? now.boot : linkBook.refused[node]?.since ?? now.boot
            linkBook.refused[node] = LinkBook.Refusal(reason: reason, since: since, at: now.boot)
            if isNews, reason != .otherProcess, let text = text(ofRefused: node, reason) {
                effects.append(.log(.error, text))
            }
            return .refused(reason)
        }
        guard founding.identity.peers[node]?.isSameProcess(as: starts.latest) == true else {
            // Without the minutes: another link that the process makes just now may still show fewer.
            var start = starts.latest
            start.minutes = 0
            learn(start, of: node, now: now, into: &effects)
            return .undecided
        }
        linkBook.refused[node] = nil
        linkBook.oldCopies[node] = nil
        linkBook.contradictions[node] = nil
        linkBook.open[node, default: .init(start: starts.latest)].count += 1
        return .admitted
    }

    private func refusal(of node: NodeID, _ starts: StartHistory, now: Instant) -> LinkRefusal? {
        if let known = founding.identity.peers[node], !starts.contains(known) { return .oldCopy }
        // A machine that was put back with its memory goes on counting minutes.
        if linkBook.oldCopies[node]?.isSameProcess(as: starts.latest) == true { return .oldCopy }
        if let open = linkBook.open[node], !open.start.isSameProcess(as: starts.latest) {
            return .otherProcess
        }
        if linkBook.contradictions[node]?.start?.isSameProcess(as: starts.latest) == true {
            return .contradiction
        }
        return isRefused(by: node, now: now) || isRefusedByMost(now: now) ? .mutual : nil
    }

    /// Whether more than half of the other nodes take this node's folder for an old copy. Then it keeps away from all:
    /// one that was away can't tell, and the two could be the majority of a shard.
    private func isRefusedByMost(now: Instant) -> Bool {
        2 * linkBook.refusers.keys.count { isRefused(by: $0, now: now) } > links.count
    }

    private func isRefused(by node: NodeID, now: Instant) -> Bool {
        linkBook.refusers[node].map {
            now.milliseconds(since: $0) < Self.refusalMilliseconds
        } ?? false
    }

    private mutating func learn(
        _ start: ProcessStart, of node: NodeID, now: Moment, into effects: inout [HomeEffect]
    ) {
        var steps: [FoundingEffect] = []
        founding.learn(start, of: node, into: &steps)
        carryOut(steps, now: now, into: &effects)
    }

    /// Tells the others every minute how far this node's folder has come, and notes that it goes on.
    mutating func countMinutes(now: Moment, into effects: inout [HomeEffect]) {
        guard now.boot >= nextMinuteAt, founding.isStartDurable else { return }
        nextMinuteAt = now.boot.advanced(milliseconds: settings.minuteMilliseconds)
        // This was written a minute ago: all loops have shown it since.
        for link in links { send(.running(shownStarts.latest), to: link.node, into: &effects) }
        var steps: [FoundingEffect] = []
        founding.countMinute(into: &steps)
        carryOut(steps, now: now, into: &effects)
    }

    /// `node` has told how far its folder has come.
    mutating func learnRunning(
        _ start: ProcessStart, of node: NodeID, now: Moment, into effects: inout [HomeEffect]
    ) {
        guard let known = founding.identity.peers[node], known.isSameProcess(as: start),
            start.minutes > known.minutes
        else { return }
        learn(start, of: node, now: now, into: &effects)
    }

    /// A link that was admitted has ended.
    package mutating func linkEnded(from node: NodeID, _ start: ProcessStart, now: Instant) {
        guard linkBook.open[node]?.start.isSameProcess(as: start) == true else { return }
        linkBook.open[node]?.count -= 1
        guard linkBook.open[node]?.count == 0 else { return }
        linkBook.open[node] = nil
        linkBook.ended[node] = (start, now)
    }

    // MARK: Datagrams in place of a link

    /// Sends messages of Raft with the start of this process: they count only as long as its links would.
    mutating func send(
        raftMessages: [UInt8], to node: NodeID, into effects: inout [HomeEffect]
    ) {
        guard let link = links.first(where: { $0.node == node }), settings.fault != .noRaftDatagrams
        else { return }
        var plain: [UInt8] = []
        plain.append(littleEndian: nodeID.rawValue)
        founding.identity.starts.latest.encode(into: &plain)
        send(.consensus, plain + raftMessages, to: link.address, into: &effects)
    }

    /// Takes such messages from a process that is let in, or was until lately.
    mutating func receive(
        raftDatagram plain: [UInt8], now: Instant, into effects: inout [HomeEffect]
    ) {
        var reader = ByteReader(plain)
        guard let node = (try? reader.read(UInt64.self, "node")).map(NodeID.init),
            let start = try? ProcessStart(reading: &reader),
            let messages = try? reader.readBytes(reader.remainingByteCount, "messages")
        else { return noteUnreadable() }
        let open = linkBook.open[node]?.start
        let ended = linkBook.ended[node].flatMap {
            open == nil && now.milliseconds(since: $0.at) < Self.endedMilliseconds ? $0.start : nil
        }
        guard let known = open ?? ended, known.isSameProcess(as: start), !isRefusedByMost(now: now)
        else { return }
        effects.append(.post(.raftDatagram(node, messages), to: .loop(0)))
    }

    /// Notes whether a node that was let in wants the same password of its clients as this one.
    package mutating func compared(
        password isSame: Bool, with node: NodeID, into effects: inout [HomeEffect]
    ) {
        let wasSame = !linkBook.otherPasswords.contains(node)
        guard isSame != wasSame else { return }
        linkBook.otherPasswords.removeAll { $0 == node }
        guard !isSame else { return }
        linkBook.otherPasswords.append(node)
        effects.append(.log(.warning, text(ofOtherPassword: node)))
    }

    /// `node` takes this node's data folder for an old copy. It may be right, or have one itself: so the two have
    /// nothing to do with each other, and all others decide who is without a majority.
    package mutating func refused(
        by node: NodeID, now: Moment, into effects: inout [HomeEffect]
    ) {
        let isNews = !isRefused(by: node, now: now.boot)
        linkBook.refusers[node] = now.boot
        if isNews {
            effects.append(.log(.error, text(ofRefuser: node)))
            effects.append(.disconnect(node))
        }
        guard isRefusedByMost(now: now.boot) else { return }
        for other in linkBook.open.keys where other != node { effects.append(.disconnect(other)) }
    }

    // MARK: Two processes with one identity

    /// Another live process has this node's identity. The one that other nodes have let in stays: an old copy that was left
    /// running must not end the original.
    mutating func settleConflict(now: Instant, into effects: inout [HomeEffect]) {
        guard let found = conflict else { return }
        guard gossip.hasDuplicateIdentity else {
            conflict = nil
            return
        }
        let since = found.since ?? now
        conflict?.since = since
        let isTurnedAway = linkBook.refusers.keys.contains { isRefused(by: $0, now: now) }
        let isLeftOut =
            found.isOursLater && now.milliseconds(since: since) >= Self.conflictMilliseconds
        // Another node may run on an old copy too, and refuse this one wrongly.
        guard !isLetIn, isTurnedAway || isLeftOut else { return }
        conflict = nil
        effects.append(.stop(.clonedIdentity(conflictText)))
    }

    mutating func noteConflict(isOursLater: Bool, into effects: inout [HomeEffect]) {
        conflict = (isOursLater, nil)
        effects.append(.log(.error, conflictText))
    }

    private var conflictText: String {
        "another live process has this node's identity, \(label(nodeID)): its data directory was cloned. "
            + "The process that peers reject exits; restart it with an empty data directory"
    }

    // MARK: Nodes that can't be trusted

    /// `node` has said something that can't be true if both it and this node have kept their data.
    mutating func contradicted(
        by node: NodeID, _ text: String, into effects: inout [HomeEffect]
    ) {
        guard linkBook.contradictions[node] == nil else { return }
        linkBook.contradictions[node] = LinkBook.Contradiction(
            start: linkBook.open[node]?.start, text: text)
        effects.append(.disconnect(node))
    }

    /// A datagram from `source` can't be opened: most likely another `cluster.secret` is set there.
    mutating func noteOtherSecret(
        _ kind: DatagramKind, at source: Address, now: Instant, into effects: inout [HomeEffect]
    ) {
        linkBook.stranger = (source, now)
        guard now >= linkBook.nextStrangerReportAt else { return }
        linkBook.nextStrangerReportAt = now.advanced(milliseconds: Self.strangerMilliseconds)
        effects.append(.log(.warning, text(ofStranger: source)))
        // Who looks for a cluster gets no other answer. It can't open this one, and so learns what is wrong.
        if kind == .founding { send(.gossip, gossip.greeting, to: source, into: &effects) }
    }

    // MARK: What operators see

    /// The nodes that this one refuses, as far as an operator should know.
    func refusedNodes(now: Instant) -> [NodeID] {
        linkBook.refused.compactMap { node, refusal -> NodeID? in
            let isTransient =
                refusal.reason == .otherProcess
                && refusal.at.milliseconds(since: refusal.since) < Self.otherProcessMilliseconds
            let isCurrent = now.milliseconds(since: refusal.at) < Self.refusalMilliseconds
            return isCurrent && !isTransient && refusal.reason != .mutual ? node : nil
        }
    }

    /// Of nodes that refuse each other, a line each.
    func refusalWarnings(now: Instant) -> [ClusterWarning] {
        let refused = refusedNodes(now: now)
        var warnings: [ClusterWarning] = refused.compactMap { node in
            guard let reason = linkBook.refused[node]?.reason,
                let message = text(ofRefused: node, reason)
            else { return nil }
            let code: ProblemCode =
                switch reason {
                case .contradiction: .logConflict
                case .otherProcess: .nodeRefused
                case .oldCopy, .mutual: .staleDataDirectory
                }
            return ClusterWarning(code, message)
        }
        for (node, peers) in linkBook.reports.refusers(now: now)
        where !refused.contains(node) && !directory.removedNodes.contains(node) {
            let names = peers.map { label($0) }.joined(separator: ", ")
            warnings.append(
                ClusterWarning(
                    .nodeRefused,
                    "node \(label(node)) is refused by some peers: it can't replicate with \(names). Run martlet "
                        + "cluster status there for the cause and the fix"))
        }
        for node in linkBook.refusers.keys where isRefused(by: node, now: now) {
            warnings.append(ClusterWarning(.staleDataDirectory, text(ofRefuser: node)))
        }
        for node in linkBook.otherPasswords where linkBook.open[node] != nil {
            warnings.append(ClusterWarning(.passwordMismatch, text(ofOtherPassword: node)))
        }
        if let message = strangerText(now: now) {
            warnings.append(ClusterWarning(.secretMismatch, message))
        }
        return warnings
    }

    /// Says that another server was heard lately that has another secret.
    func strangerText(now: Instant) -> String? {
        guard let stranger = linkBook.stranger,
            now.milliseconds(since: stranger.heardAt) < Self.strangerMilliseconds
        else { return nil }
        return text(ofStranger: stranger.address)
    }

    private func text(ofRefused node: NodeID, _ reason: LinkRefusal) -> String? {
        switch reason {
        case .oldCopy:
            "node \(label(node)) is refused because its data directory is stale: it lacks the node's later "
                + "writes. Stop that node, remove its data directory, start it as a new node, then run: martlet "
                + "cluster replace \(node) NEW-ID"
        case .contradiction:
            "node \(label(node)) is refused until it restarts. Its Raft log conflicts with this node's, so "
                + "one of them has lost data: \(linkBook.contradictions[node]?.text ?? ""). Stop any nodes "
                + "abandoned by martlet cluster recover immediately: in a split brain both sides may acknowledge "
                + "writes. Otherwise replace the node that several peers refuse"
        case .otherProcess:
            "node \(label(node)) is refused because an earlier process of it is still connected: stop that "
                + "process, or any proxy that keeps its connections open"
        // Reported as a refusal of this node.
        case .mutual: nil
        }
    }

    private func text(ofOtherPassword node: NodeID) -> String {
        "security.password of node \(label(node)) differs from this node's: set the same password on all "
            + "nodes and restart those that changed"
    }

    private func text(ofStranger address: Address) -> String {
        "messages from \(address) can't be decrypted: cluster.secret differs from this node's. Set the same secret on all nodes and restart those that changed"
    }

    private func text(ofRefuser node: NodeID) -> String {
        "node \(label(node)) refuses this node because one of their data directories is stale: this "
            + "node's, if other peers refuse it too. In that case stop this node, remove its data directory, "
            + "start it as a new node, then run: martlet cluster replace \(nodeID) NEW-ID"
    }
}
