import ControlPlane
import EventLoop
import NodeProtocol
import Primitives
import Telemetry

/// The shell of a ``ProxyCore``, in place of a node's ``ControlPlaneShell`` and ``Listeners``. Confined to the proxy's loop.
///
/// Links to members are of kind `bulk`; links to seeds, which carry only control frames, of kind `consensus`.
final class ProxyShell {
    /// A client that connected while the proxy did not serve.
    private final class HeldClient {
        var socket: AcceptedSocket?
        let since = SystemClock.now().boot

        init(_ socket: consuming AcceptedSocket) { self.socket = consume socket }
    }

    /// Lets an application start at the same moment as its proxy.
    private static let holdMilliseconds = 2000

    private unowned let shell: LoopShell
    private var core: ProxyCore
    private var effects: [ProxyCore.Effect] = []
    private var listener: TCPListener?
    private var unixListener: TCPListener?
    private var held: [HeldClient] = []
    /// Disconnected clients that are still owed replies, by deadline.
    private var departing: [(clients: [ConnectionID], deadline: Instant)] = []
    private var failures = FailureLog()

    init(shell: LoopShell) {
        self.shell = shell
        let configuration = shell.context.configuration
        core = ProxyCore(
            seeds: configuration.settings.cluster.seeds, zone: configuration.settings.labels.zone,
            timeoutMilliseconds: configuration.settings.proxyTimeoutMilliseconds)
    }

    func listen() throws(StartError) {
        let settings = shell.context.configuration.settings
        unixListener = try Listeners.openUnixSocket(
            settings, on: shell.loop, { [unowned self] in shell.acceptFailed($0) },
            onSocket: { [unowned self] in accepted($0) })
        guard let address = settings.plainListen else { return }
        listener = try Listeners.open(
            "plain", address, on: shell.loop, { [unowned self] in shell.acceptFailed($0) },
            onSocket: { [unowned self] in accepted($0) })
    }

    func closeListener() {
        listener?.close()
        unixListener?.close()
    }

    func status(now: Instant) -> ProxyStatus {
        var status = core.status(now: now)
        if shell.isDisconnecting { status.obstacles = ["the proxy is stopping"] }
        return status
    }

    func tick(now: Instant) {
        core.tick(now: now, into: &effects)
        while let first = departing.first, now >= first.deadline {
            departing.removeFirst()
            shell.needsEndOfTurn = true
            for id in first.clients { shell.core.dropClient(id, now: shell.eventTime()) }
        }
        while let first = held.first,
            core.isServing || now.milliseconds(since: first.since) >= Self.holdMilliseconds
        {
            held.removeFirst()
            if let socket = first.socket.take() { admitOrRefuse(socket) }
        }
    }

    func linkChanged(_ link: OutgoingLink, now: Moment) {
        core.linkChanged(link.peer.node, isUp: link.isUp, now: now.boot, into: &effects)
        guard link.kind == .bulk else { return }
        shell.core.linkChanged(
            link.peer.node, .bulk, isUp: link.isUp, featureVersion: link.featureVersion, now: now)
        shell.context.log(.info, "\(link.subject) is \(link.isUp ? "up" : "down")")
    }

    func linkFailed(_ link: OutgoingLink, _ what: String, refusal: NodeRefusal?, now: Instant) {
        if core.linkFailed(link.peer.node, refusal: refusal) { failures.forget(link.subject) }
        let reason = refusal.map { "refused: \($0.reason)" } ?? what
        guard let text = failures.text(about: link.subject, reason, now: now) else { return }
        shell.context.log(.warning, text)
    }

    func received(_ message: CoreMessage, now: Moment) {
        core.received(message, now: now.boot, into: &effects)
    }

    func received(_ frame: PeerFrame, over link: OutgoingLink) {
        guard frame.type == .controlPlane else {
            return shell.received(frame, from: link.peer.node)
        }
        let now = shell.eventTime().boot
        do throws(DecodingFailure) {
            try core.frameReceived(from: link.peer.node, body: frame.body, now: now, into: &effects)
        } catch {
            shell.linkFailed(link.subject, "it sent an unreadable \(error.what)", now: now)
        }
    }

    /// Returns whether there was nothing to do.
    func carryOutEffects(now: Moment) -> Bool {
        guard !effects.isEmpty else { return true }
        var taken: [ProxyCore.Effect] = []
        swap(&taken, &effects)
        for effect in taken {
            switch effect {
            case .frame(let node, let frame): link(to: node)?.send(frame)
            case .links(let members, let seeds):
                keepLinks(to: members, .bulk)
                keepLinks(to: seeds, .consensus)
            case .deliver(let message):
                if case .leaderHints(let hints) = message {
                    for hint in hints { link(to: hint.leader)?.retryAtOnce() }
                }
                shell.deliver(message, from: .controlPlane, now: now)
            case .inherit(let settings):
                shell.needsEndOfTurn = true
                shell.core.inherit(settings, now: now)
            case .nodesFailed(let absent, let isolated):
                shell.needsEndOfTurn = true
                shell.core.nodesFailed(absent: absent, isolated: isolated, now: now)
            case .disconnectClients: disconnectClients(now: now)
            case .log(let level, let text): shell.context.log(level, text)
            }
        }
        return false
    }

    private func link(to node: NodeID) -> OutgoingLink? {
        shell.links.first { $0.peer.node == node }
    }

    private func keepLinks(to peers: [PeerLink], _ kind: LinkKind) {
        for link in shell.links
        where link.kind == kind && !peers.contains(where: { $0.hasSameEnd(as: link.peer) }) {
            link.close()
            shell.links.removeAll { $0 === link }
        }
        for peer in peers where link(to: peer.node) == nil {
            shell.links.append(OutgoingLink(shell: shell, peer: peer, kind: kind))
        }
    }

    private func accepted(_ socket: consuming AcceptedSocket) {
        let limit = shell.core.descriptorPlan.clientCount(
            of: shell.context.configuration.settings.limits.clientCount)
        guard !core.isServing, held.count < limit else { return admitOrRefuse(socket) }
        held.append(HeldClient(socket))
    }

    private func admitOrRefuse(_ socket: consuming AcceptedSocket) {
        guard let obstacle = core.obstacle else { return shell.accepted(socket, .plain, for: nil) }
        socket.refuse("-LOADING \(obstacle)\r\n")
    }

    /// Closes each connection once its requests so far are answered, or after another `proxy.timeout`: the requests of a pipeline
    /// may wait for a leader one after the other.
    private func disconnectClients(now: Moment) {
        shell.needsEndOfTurn = true
        let timeout = shell.context.configuration.settings.proxyTimeoutMilliseconds
        departing.append(
            (shell.clients.compactMap { $0?.id }, now.boot.advanced(milliseconds: timeout)))
        for case let client? in shell.clients where !client.isHalfClosed {
            client.connection.onReceive = { _, _ in }
            client.connection.onEndOfInput = nil
            client.connection.onUnreadInput = nil
            shell.core.clientHalfClosed(client.id, now: now)
        }
    }
}
