import ControlPlane
import EventLoop
import Primitives

/// The connections of the Sentinel port. Confined to loop 0.
final class SentinelServer {
    private final class Client {
        let connection: TCPConnection
        let remote: Address
        let place: ConnectionPlaces.Place
        var session: SentinelSession
        var hasInputEnded = false

        init(
            _ connection: TCPConnection, from remote: Address, _ place: ConnectionPlaces.Place,
            _ session: consuming SentinelSession
        ) {
            self.connection = connection
            self.remote = remote
            self.place = place
            self.session = session
        }
    }

    /// Set before the loop runs.
    var owner: ShellReference?
    private var clients: [Int: Client] = [:]
    private var blocked: Set<Int> = []
    private var lastID = 0
    private var events: [SentinelEvents] = []
    /// `nil` while the node is cut off: some clients try the next sentinel only if connecting fails.
    private var listener: TCPListener?
    /// `nil` without a Sentinel port, and once the node stops.
    private var address: Address?

    /// Opens the port, and returns its address.
    func start(on address: Address, _ loop: Loop, names: [String]) throws(StartError) -> Address? {
        events = names.map { SentinelEvents(name: $0) }
        try listen(on: address, loop)
        self.address = listener?.boundAddress
        return self.address
    }

    private func listen(on address: Address, _ loop: Loop) throws(StartError) {
        listener = try Listeners.open(
            "sentinel", address, on: loop, { self.owner?.shell?.acceptFailed($0) },
            onSocket: { self.accept($0) })
    }

    private func accept(_ socket: consuming AcceptedSocket) {
        guard let shell = owner?.shell else { return }
        let context = shell.context
        if let refusal = shell.core.refusalOfClient(besides: context.clients.takenCount) {
            return socket.refuse(refusal)
        }
        let descriptor = socket.release()
        guard let connection = try? TCPConnection(loop: shell.loop, descriptor: descriptor) else {
            return
        }
        guard let remote = connection.remoteAddress else { return connection.close() }
        lastID += 1
        let id = lastID
        clients[id] = Client(
            connection, from: remote, context.clients.take(),
            SentinelSession(id: id, settings: context.configuration.settings.sentinel))
        connection.keepAlive(seconds: shell.core.keepAliveSeconds)
        connection.onReceive = { [unowned self] _, bytes in
            guard let client = clients[id] else { return }
            client.session.receive(bytes)
            serve([id])
        }
        connection.onWritable = { [unowned self] _ in serve([id]) }
        connection.onEndOfInput = { [unowned self] in
            clients[id]?.hasInputEnded = true
            serve([id])
        }
        connection.onEnd = { [unowned self, unowned shell] _, error in
            if let failure = error?.tlsFailure {
                shell.core.noteTLSFailure()
                shell.linkFailed(
                    "a Sentinel client at \(remote.host)", "TLS: \(failure)",
                    now: shell.eventTime().boot)
            }
            drop(id)
        }
        connection.offerTLS { [unowned shell] in shell.tlsOffer }
        connection.resume()
    }

    /// Closes or reopens the port, publishes events, and continues the requests that wait.
    func tick() {
        guard let address, let shell = owner?.shell else { return }
        if shell.controlPlane?.isCutOff == true { return refuseClients() }
        do throws(StartError) {
            if listener == nil { try listen(on: address, shell.loop) }
        } catch {
            shell.linkFailed("reopening the Sentinel port", "\(error)", now: shell.eventTime().boot)
        }
        if !clients.isEmpty { serve(Array(blocked)) }
    }

    func close() {
        tick()
        address = nil
        refuseClients()
    }

    private func refuseClients() {
        listener.take()?.close()
        for id in Array(clients.keys) { drop(id) }
    }

    private func serve(_ ids: [Int]) {
        guard let shell = owner?.shell, let controlPlane = shell.controlPlane else { return }
        let now = shell.eventTime().boot
        let view = controlPlane.sentinelView(now: now)
        let news = events.indices.flatMap { events[$0].follow(view) }
        for id in news.isEmpty ? ids : Array(clients.keys) {
            guard let client = clients[id] else { continue }
            client.session.follow(shell.core.knownUsers)
            client.session.publish(news)
            advance(id, view, now: now)
            for denial in client.session.takeDenials() {
                shell.core.noteDenial(denial, ofSentinelClient: client.remote)
            }
            if let epoch = client.session.failoverEpoch, !client.session.isClosing {
                controlPlane.failOver(after: epoch, now: now)
            }
        }
    }

    private func advance(_ id: Int, _ view: SentinelView, now: Instant) {
        guard let client = clients[id] else { return }
        let connection = client.connection
        client.session.advance(view, now: now)
        if !connection.isFlushing { client.session.sendOutput { connection.send($0) } }
        if client.session.isBlocked {
            if blocked.insert(id).inserted { connection.pause() }
            return
        }
        if blocked.remove(id) != nil { connection.resume() }
        let isDone = client.session.isClosing || client.hasInputEnded
        if isDone, !client.session.hasOutput, !connection.isFlushing { drop(id) }
    }

    private func drop(_ id: Int) {
        blocked.remove(id)
        clients.removeValue(forKey: id)?.connection.close()
    }
}
