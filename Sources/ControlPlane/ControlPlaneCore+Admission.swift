import NodeProtocol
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
    /// The other node's data directory lacks the start by which this node knows it: it is an old copy.
    case oldCopy = 9
    /// An earlier process of the node is still connected: its data directory was copied, or it ends just now.
    case otherProcess = 10
    /// It has broken a rule of Raft.
    case contradiction = 11
    /// It refuses this node, or most other nodes do.
    case mutual = 12
    /// A forced recovery has abandoned it.
    case abandoned = 20
}

/// Keeps out nodes that run on an old copy of their data directory (docs/decisions/0034).
extension ControlPlaneCore {
    /// Decides on a link that `node` has made; it has proven that it knows the cluster's secret.
    ///
    /// - Parameters:
    ///   - node: The other node.
    ///   - starts: What its data directory has kept of its starts, the present one included.
    ///   - featureVersion: The highest that it knows.
    ///   - now: The time.
    ///   - effects: Receives what must be done.
    /// - Returns: Whether the link may be used.
    package mutating func admit(
        _ node: NodeID, starts: StartHistory, featureVersion: UInt16 = FeatureVersion.first,
        now: Moment, into effects: inout [ControlPlaneEffect]
    ) -> Admission {
        guard !abandonment.peers.contains(node) else {
            _ = admission.refuse(node, starts.latest, because: .abandoned, now: now.boot)
            return .refused(.abandoned)
        }
        let known = bootstrap.identity.peers[node]
        // A process that began on probation is safe on a stale data directory, and Raft repairs it.
        let repairsItself =
            rollbackGuard != nil && featureVersion >= FeatureVersion.livenessReports
            && known?.isSameProcess(as: starts.latest) == false
        if let reason = admission.objection(
            to: node, starts, known: repairsItself ? nil : known, peerCount: peers.links.count,
            now: now.boot)
        {
            let isNews = admission.refuse(node, starts.latest, because: reason, now: now.boot)
            if isNews, reason != .otherProcess, let text = text(ofRefused: node, reason) {
                effects.append(.log(.error, text))
            }
            return .refused(reason)
        }
        guard known?.isSameProcess(as: starts.latest) == true else {
            // Without the minutes: another link that the process makes just now may still show fewer.
            var start = starts.latest
            start.minutes = 0
            learn(start, of: node, now: now, into: &effects)
            return .undecided
        }
        admission.linkOpened(by: node, starts.latest)
        return .admitted
    }

    private mutating func learn(
        _ start: ProcessStart, of node: NodeID, now: Moment,
        into effects: inout [ControlPlaneEffect]
    ) {
        var steps: [BootstrapEffect] = []
        bootstrap.learn(start, of: node, into: &steps)
        carryOut(steps, now: now, into: &effects)
    }

    /// Tells the others every minute how far this node's directory has come, and notes that it goes on.
    mutating func countMinutes(now: Moment, into effects: inout [ControlPlaneEffect]) {
        guard now.boot >= nextMinuteAt, bootstrap.isStartDurable else { return }
        nextMinuteAt = now.boot.advanced(milliseconds: settings.minuteMilliseconds)
        // This was written a minute ago: all loops have shown it since.
        peers.broadcast(.running(peers.shownStarts.latest), into: &effects)
        var steps: [BootstrapEffect] = []
        bootstrap.countMinute(into: &steps)
        carryOut(steps, now: now, into: &effects)
    }

    /// `node` has told how far its directory has come.
    mutating func learnRunning(
        _ start: ProcessStart, of node: NodeID, now: Moment,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard let known = bootstrap.identity.peers[node], known.isSameProcess(as: start),
            start.minutes > known.minutes
        else { return }
        learn(start, of: node, now: now, into: &effects)
    }

    /// A link that was admitted has ended.
    package mutating func linkEnded(from node: NodeID, _ start: ProcessStart, now: Instant) {
        admission.linkEnded(from: node, start, now: now)
    }

    // MARK: Datagrams in place of a link

    /// Sends messages of Raft with the start of this process: they count only as long as its links would.
    mutating func send(
        raftMessages: [UInt8], to node: NodeID, into effects: inout [ControlPlaneEffect]
    ) {
        guard let link = peers.links.first(where: { $0.node == node }),
            settings.fault != .noRaftDatagrams
        else { return }
        var plain: [UInt8] = []
        plain.append(littleEndian: nodeID.rawValue)
        bootstrap.identity.starts.latest.encode(into: &plain)
        send(.consensus, plain + raftMessages, to: link.address, into: &effects)
    }

    /// Takes such messages from a process that is let in, or was until lately.
    mutating func receive(
        raftDatagram plain: [UInt8], now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        var reader = ByteReader(plain)
        guard let node = (try? reader.read(UInt64.self, "node")).map(NodeID.init),
            let start = try? ProcessStart(reading: &reader),
            let messages = try? reader.readBytes(reader.remainingByteCount, "messages")
        else { return noteUnreadable() }
        guard admission.acceptsDatagram(from: node, start, peerCount: peers.links.count, now: now),
            !abandonment.peers.contains(node)
        else { return }
        effects.append(.post(.raftDatagram(node, messages), to: .loop(0)))
    }

    /// Notes whether a node that was let in wants the same password of its clients as this one.
    package mutating func compared(
        password isSame: Bool, with node: NodeID, into effects: inout [ControlPlaneEffect]
    ) {
        guard admission.notePassword(isSame: isSame, of: node) else { return }
        effects.append(.log(.warning, text(ofOtherPassword: node)))
    }

    /// `node` takes this node's data directory for an old copy. It may be right, or have one itself: so the two have
    /// nothing to do with each other, and all others decide who is without a majority.
    package mutating func refused(
        by node: NodeID, now: Moment, into effects: inout [ControlPlaneEffect]
    ) {
        if admission.noteRefusal(by: node, now: now.boot) {
            effects.append(.log(.error, text(ofRefuser: node)))
            effects.append(.disconnect(node))
        }
        guard admission.isRefusedByMost(of: peers.links.count, now: now.boot) else { return }
        for other in admission.connectedNodes where other != node {
            effects.append(.disconnect(other))
        }
    }

    // MARK: Two processes with one identity

    /// Another live process has this node's identity. The one that other nodes have let in stays: an old copy that was left
    /// running must not end the original.
    mutating func settleConflict(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard admission.losesConflict(persists: gossip.hasDuplicateIdentity, now: now) else {
            return
        }
        effects.append(.stop(.clonedIdentity(conflictText)))
    }

    mutating func noteConflict(isOursLater: Bool, into effects: inout [ControlPlaneEffect]) {
        admission.noteConflict(isOursLater: isOursLater)
        effects.append(.log(.error, conflictText))
    }

    private var conflictText: String {
        "another live process has this node's identity, \(label(nodeID)): its data directory was cloned. "
            + "The process that peers reject exits; restart it with an empty data directory"
    }

    // MARK: Nodes that can't be trusted

    /// `node` has said something that can't be true if both it and this node have kept their data.
    mutating func contradicted(
        by node: NodeID, _ text: String, into effects: inout [ControlPlaneEffect]
    ) {
        guard admission.noteContradiction(by: node, text) else { return }
        effects.append(.disconnect(node))
    }

    /// A datagram from `source` can't be opened: most likely another `cluster.secret` is set there.
    mutating func noteOtherSecret(
        _ kind: DatagramKind, at source: Address, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard admission.noteStranger(at: source, now: now) else { return }
        effects.append(.log(.warning, text(ofStranger: source)))
        // Who looks for a cluster gets no other answer. It can't open this one, and so learns what is wrong.
        if kind == .bootstrap { send(.gossip, gossip.greeting, to: source, into: &effects) }
    }

    // MARK: What operators see

    /// Of nodes that refuse each other, a line each.
    func refusalWarnings(now: Instant) -> [ClusterWarning] {
        let refusals = admission.refusals(now: now)
        let refused = refusals.map(\.node)
        var warnings: [ClusterWarning] = refusals.compactMap { node, reason in
            guard let message = text(ofRefused: node, reason) else { return nil }
            let code: ProblemCode =
                switch reason {
                case .contradiction: .logConflict
                case .otherProcess: .nodeRefused
                case .oldCopy, .mutual: .staleDataDirectory
                case .abandoned: .abandonedNodeRunning
                }
            return ClusterWarning(code, message)
        }
        for (node, refusers) in admission.peerReports.refusers(now: now)
        where !refused.contains(node) && !metadata.removedNodes.contains(node) {
            let names = refusers.map { label($0) }.joined(separator: ", ")
            warnings.append(
                ClusterWarning(
                    .nodeRefused,
                    "node \(label(node)) is refused by some peers: it can't replicate with \(names). Run martlet "
                        + "cluster status there for the cause and the fix"))
        }
        for node in admission.refusers(now: now) {
            warnings.append(ClusterWarning(.staleDataDirectory, text(ofRefuser: node)))
        }
        for node in admission.passwordMismatches {
            warnings.append(ClusterWarning(.passwordMismatch, text(ofOtherPassword: node)))
        }
        if let message = strangerText(now: now) {
            warnings.append(ClusterWarning(.secretMismatch, message))
        }
        return warnings
    }

    /// Says that another server was heard lately that has another secret.
    func strangerText(now: Instant) -> String? {
        admission.stranger(now: now).map { text(ofStranger: $0) }
    }

    private func text(ofRefused node: NodeID, _ reason: LinkRefusal) -> String? {
        switch reason {
        case .oldCopy:
            "node \(label(node)) is refused because its data directory is stale: it lacks the node's later "
                + "writes. Stop that node, remove its data directory, start it as a new node, then run: martlet "
                + "cluster replace \(node) NEW-ID"
        case .contradiction:
            "node \(label(node)) is refused until it restarts. Its Raft log conflicts with this node's, so "
                + "one of them has lost data: \(admission.contradiction(by: node) ?? ""). Stop any nodes "
                + "abandoned by martlet cluster recover immediately: in a split brain both sides may acknowledge "
                + "writes. Otherwise replace the node that several peers refuse"
        case .otherProcess:
            "node \(label(node)) is refused because an earlier process of it is still connected: stop that "
                + "process, or any proxy that keeps its connections open"
        case .abandoned:
            "node \(label(node)) is refused because a forced recovery abandoned it. If it doesn't stop by "
                + "itself, stop it"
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
