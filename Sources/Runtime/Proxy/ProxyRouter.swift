import ControlPlane
import EventLoop
import NodeProtocol
import Primitives
import Telemetry

/// Identifies one connection of a proxy to this node.
struct ProxyRoute: Equatable, Sendable {
    var proxy: NodeID
    /// The loop that owns the connection, and its number there.
    var loop: Int
    var number: Int
    var featureVersion: UInt16
    var host: String
    /// A short-lived connection to a seed, under an id of its own.
    var isDiscovery: Bool
}

/// Connects one event loop of a node to the proxies. Confined to that loop.
///
/// A proxy has one connection to a node, and the other loops send through the loop that owns it. Loop 0 announces every
/// connect and disconnect, so that all loops see them in the same order.
final class ProxyRouter {
    enum Mail: Sendable {
        /// To loop 0, which sends ``changed(isUp:)`` to all loops.
        case announce(isUp: Bool)
        case changed(isUp: Bool)
        /// To loop 0: the body of a control frame.
        case control([UInt8])
        /// To the connection's loop.
        case send(PeerFrame)
        case tellWhenSent(loop: Int)
        /// The answer to ``tellWhenSent(loop:)``.
        case drained
    }

    let secrets: [ClusterSecret]
    private unowned let shell: LoopShell
    private var routes = SortedMap<NodeID, ProxyRoute>()
    /// The connections of this loop, by number.
    private var links = SortedMap<Int, ProxyLink>()
    private var unflushed = SortedMap<Int, ProxyLink>()
    /// Disconnected proxies, and when the core forgets them.
    private var departures = SortedMap<NodeID, Instant>()
    private var checkedFeatureVersion = FeatureVersion.first

    /// `nil` unless the node accepts proxies.
    init?(shell: LoopShell) {
        secrets = shell.context.configuration.proxySecrets.map(ClusterSecret.init)
        self.shell = shell
        if secrets.isEmpty { return nil }
    }

    var counts: ProxyCounts {
        ProxyCounts(
            connected: routes.values.count { !$0.isDiscovery }, departed: departures.count,
            traffic: shell.controlPlane?.proxyTraffic(now: SystemClock.now().boot)
                ?? ProxyActivity())
    }

    /// Takes over a connection whose other end has proven `proxy.secret`.
    func adopt(
        _ connection: TCPConnection, number: Int, _ agreement: LinkAgreement,
        _ handshake: LinkHandshake
    ) throws(HandshakeFailure) {
        let peer = agreement.peer
        guard let cipher = handshake.makeCipher(), handshake.remainder.isEmpty,
            !shell.links.contains(where: { $0.peer.node == peer.node })
        else { throw .malformed("an unencrypted proxy link, or a member's id") }
        guard shell.core.clusterFeatureVersion >= FeatureVersion.failover else {
            throw .proxy(.featureVersion)
        }
        let route = ProxyRoute(
            proxy: peer.node, loop: shell.index, number: number,
            featureVersion: agreement.featureVersion,
            host: connection.remoteAddress?.host ?? "an unknown address",
            isDiscovery: peer.kind != .bulk)
        let hasSamePassword = try checkPassword(of: peer, at: route.host)
        var handshake = handshake
        var admission: [UInt8] = []
        handshake.admit(into: &admission)
        links[number] = ProxyLink(
            shell: shell, route: route, connection: connection, cipher: cipher, admission: admission
        )
        if !hasSamePassword { links[number]?.send(ProxyHost.passwordWarning) }
        shell.mailboxes[0].post(.proxyLink(.announce(isUp: true), route))
    }

    /// Does nothing unless `proxy` is a connected proxy.
    func post(_ mail: Mail, to proxy: NodeID) {
        guard let route = routes[proxy] else { return }
        guard route.loop != shell.index else { return received(mail, about: route) }
        shell.mailboxes[route.loop].post(.proxyLink(mail, route))
    }

    func received(_ mail: Mail, about route: ProxyRoute) {
        switch mail {
        case .announce(let isUp):
            for mailbox in shell.mailboxes { mailbox.post(.proxyLink(.changed(isUp: isUp), route)) }
        case .changed(let isUp): if isUp { connect(route) } else { disconnect(route) }
        case .control(let body):
            guard routes[route.proxy] == route else { return }
            shell.controlPlane?.received(frame: body, fromProxy: route, now: shell.eventTime())
        case .send(let frame): linkToFlush(route)?.send(frame)
        case .tellWhenSent(let loop): linkToFlush(route)?.tellWhenSent(loop)
        case .drained: shell.core.linkIsFree(to: route.proxy, now: shell.eventTime())
        }
    }

    func flush() {
        guard !unflushed.isEmpty else { return }
        for link in unflushed.values { link.flush() }
        unflushed.removeAll()
    }

    func tick(now: Instant) {
        for (proxy, deadline) in departures where now >= deadline {
            departures[proxy] = nil
            shell.core.forgetProxy(proxy)
        }
        guard checkedFeatureVersion != shell.core.clusterFeatureVersion else { return }
        checkedFeatureVersion = shell.core.clusterFeatureVersion
        for link in links.values where link.route.featureVersion < checkedFeatureVersion {
            link.close("its release is too old for feature version \(checkedFeatureVersion)")
        }
    }

    /// A forgotten password would open the cluster to the proxy's clients. A different one is normal during a rotation.
    /// Returns whether it is the same.
    private func checkPassword(of peer: LinkIdentity, at host: String) throws(HandshakeFailure)
        -> Bool
    {
        func matches(_ password: [UInt8]?) -> Bool {
            secrets.contains { $0.mark(ofPassword: password) == peer.passwordMark }
        }
        if matches(shell.context.configuration.settings.passwordBytes) { return true }
        if matches(nil) { throw .proxy(.noPassword) }
        shell.linkFailed(
            "a proxy at \(host)", "its security.password differs from this node's",
            now: SystemClock.now().boot)
        return false
    }

    private func linkToFlush(_ route: ProxyRoute) -> ProxyLink? {
        let link = links[route.number]
        unflushed[route.number] = link
        return link
    }

    private func connect(_ route: ProxyRoute) {
        if let former = routes[route.proxy] { disconnect(former) }
        routes[route.proxy] = route
        if route.loop == shell.index { linkToFlush(route)?.open() }
        tellCore(of: route, isUp: true)
    }

    private func disconnect(_ route: ProxyRoute) {
        guard routes[route.proxy] == route else { return }
        routes[route.proxy] = nil
        if route.loop == shell.index {
            links[route.number]?.close()
            links[route.number] = nil
        }
        shell.controlPlane?.proxyLinkLost(route.proxy)
        tellCore(of: route, isUp: false)
    }

    private func tellCore(of route: ProxyRoute, isUp: Bool) {
        guard !route.isDiscovery else { return }
        let now = shell.eventTime()
        let timeout = shell.context.configuration.settings.proxyTimeoutMilliseconds
        departures[route.proxy] = isUp ? nil : now.boot.advanced(milliseconds: timeout)
        shell.core.linkChanged(
            route.proxy, .bulk, isUp: isUp, featureVersion: route.featureVersion, now: now)
        guard shell.index == 0 else { return }
        let event = isUp ? "connected" : "disconnected"
        shell.context.log(.info, "proxy \(route.proxy) at \(route.host) has \(event)")
    }
}
