import ControlPlane
import EventLoop
import NodeProtocol
import Primitives

extension LoopShell {
    /// The protocol versions of this version of Martlet.
    static let protocols: ClosedRange<UInt16> = 1...LinkHandshake.encryptedProtocol

    /// A new handshake, in the name of this loop.
    func handshake(_ role: LinkHandshake.Role, kind: LinkKind, expecting node: NodeID?)
        -> LinkHandshake
    {
        // A node without the cluster's feature version could follow neither the metadata nor a shard.
        let featureVersions = core.clusterFeatureVersion...FeatureVersion.newest
        var identity = LinkIdentity(
            protocols: Self.protocols, featureVersions: featureVersions, cluster: cluster,
            node: nodeID, starts: starts, loop: UInt16(index), kind: kind)
        identity.passwordMark = secrets[0].mark(
            ofPassword: context.configuration.settings.passwordBytes)
        identity.architecture = Architecture.current
        identity.isProxy = proxy != nil
        // Any node may answer at a seed's address, and must not take this link for the successor of the proxy's regular one.
        let isDiscovery = identity.isProxy && kind == .consensus
        if isDiscovery { identity.node = NodeID(max(SystemRandom.number(), 1)) }
        return LinkHandshake(
            role: role, identity: identity, expectedNode: isDiscovery ? nil : node,
            secrets: secrets, proxySecrets: proxyRouter?.secrets ?? [],
            privateKey: SystemRandom.bytes(LinkHandshake.challengeByteCount))
    }

    /// Goes by other secrets and certificates. Clients that are connected keep what they have.
    func use(_ credentials: NodeCredentials, now: Moment) {
        tlsOffer = credentials.offer
        core.adopt(credentials.tls)
        let former = secrets
        if !credentials.secrets.isEmpty { secrets = credentials.secrets.map(ClusterSecret.init) }
        controlPlane?.use(credentials, hasOtherSecrets: secrets != former)
        guard secrets != former else { return }
        let haveLostOne = !former.allSatisfy(secrets.contains)
        for link in links { link.secretsChanged(haveLostOne: haveLostOne, now: now.boot) }
        for link in incoming { link.secretsChanged(haveLostOne: haveLostOne) }
    }

    /// Makes links to the nodes that are new, and ends those to the ones that are gone.
    func keepLinks(to peers: [PeerLink]) {
        let peers = peers.filter { $0.node != nodeID }
        // Each change of the property rebuilds its index.
        var links = links
        links.removeAll { link in
            if let peer = peers.first(where: { $0.hasSameEnd(as: link.peer) }) {
                link.peer = peer
                return false
            }
            link.close()
            return true
        }
        for peer in peers where !links.contains(where: { $0.peer == peer }) {
            for kind in [LinkKind.consensus, .bulk] {
                links.append(OutgoingLink(shell: self, peer: peer, kind: kind))
            }
        }
        self.links = links
    }

    /// A peer's id and, if known, its name.
    func label(_ node: NodeID) -> String {
        links.first { $0.peer.node == node }?.peer.label ?? node.description
    }

    func send(_ frame: PeerFrame, to node: NodeID, _ kind: LinkKind) {
        for link in linksByNode[node] ?? [] where link.kind == kind { link.send(frame) }
        proxyRouter?.post(.send(frame), to: node)
    }

    func linkChanged(_ link: OutgoingLink) {
        let now = eventTime()
        needsEndOfTurn = true
        resumeRegularTicks()
        if let proxy { return proxy.linkChanged(link, now: now) }
        core.linkChanged(
            link.peer.node, link.kind, isUp: link.isUp, featureVersion: link.featureVersion,
            now: now)
        guard link.kind == .consensus else { return }
        let verb = link.isUp ? "up" : "down"
        context.log(.info, "link to node \(link.peer.label) at \(link.peer.address) is \(verb)")
        if link.isUp {
            controlPlane?.linkUp(link.peer.node, featureVersion: link.featureVersion, now: now)
        }
    }

    /// A link has sent all that it had, and was to say so.
    func linkIsFree(_ link: OutgoingLink) {
        needsEndOfTurn = true
        core.linkIsFree(to: link.peer.node, now: eventTime())
        // This turn may be at its end already.
        mailboxes[index].post(.wake)
    }

    /// Takes over a connection whose other end has not proven the secret yet. If there are too many of these, the
    /// oldest is closed: a node needs only a moment for the handshake.
    func accept(peer descriptor: Int32, _ place: ConnectionPlaces.Place, now: Moment) {
        guard let connection = try? TCPConnection(loop: loop, descriptor: descriptor) else {
            return
        }
        guard !isStopping else { return connection.close() }
        let unproven = incoming.filter { $0.agreement == nil }
        if unproven.count >= core.descriptorPlan.unprovenCountOfLoop {
            unproven.first?.makeRoom()
        }
        incomingCount += 1
        incoming.append(
            IncomingLink(
                shell: self, number: incomingCount, connection: connection, place: place,
                handshake: handshake(.acceptor, kind: .consensus, expecting: nil), now: now.boot))
    }

    /// The loop that most of a peer's frames are for. With equal loop counts, a shard is on the same loop of every node.
    func preferredLoop(for peer: LinkIdentity) -> Int {
        guard context.configuration.settings.hasLoopAffinity else { return index }
        return peer.isProxy ? core.loopOfDatabaseZero ?? index : Int(peer.loop) % context.loopCount
    }

    /// Takes over a link that another loop has authenticated.
    func adopt(
        _ detached: DetachedConnection, _ handshake: LinkHandshake, _ agreement: LinkAgreement,
        now: Moment
    ) {
        guard !isStopping, let connection = try? detached.attach(to: loop) else { return }
        incomingCount += 1
        let link = IncomingLink(
            shell: self, number: incomingCount, connection: connection, place: nil,
            handshake: handshake, now: now.boot)
        incoming.append(link)
        link.authenticated(agreement)
    }

    /// Closes all that `node` has connected to this loop.
    func disconnect(_ node: NodeID) {
        for link in incoming where link.agreement?.peer.node == node { link.makeWay() }
    }

    /// Called when the other end was let in. Closes the older links that this one replaces.
    func admitted(_ link: IncomingLink) {
        incoming.removeAll { other in
            guard other !== link, link.replaces(other) else { return false }
            other.close()
            return true
        }
        // A node that reaches this one can most likely be reached.
        guard let node = link.agreement?.peer.node else { return }
        for link in links where link.peer.node == node { link.retryAtOnce() }
    }

    func incomingEnded(_ link: IncomingLink) { incoming.removeAll { $0 === link } }

    func received(_ frame: PeerFrame, from node: NodeID) {
        let now = eventTime()
        needsEndOfTurn = true
        guard frame.type == .controlPlane else {
            core.frameReceived(from: node, frame, now: now)
            return
        }
        if let controlPlane {
            controlPlane.received(frame: frame.body, from: node, now: now)
        } else {
            mailboxes[0].post(.controlPlaneFrame(from: node, frame.body))
        }
    }
}
