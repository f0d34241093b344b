import ControlPlane
import EventLoop
import Primitives

/// The connections of the Sentinel port. Confined to loop 0.
final class SentinelServer {
    private final class Client {
        let connection: TCPConnection
        let place: ConnectionPlaces.Place
        var session: SentinelSession
        var hasInputEnded = false

        init(
            _ connection: TCPConnection, _ place: ConnectionPlaces.Place,
            _ session: consuming SentinelSession
        ) {
            self.connection = connection
            self.place = place
            self.session = session
        }
    }

    /// Set before the loop runs.
    var owner: ShellReference?
    private var clients: [Int: Client] = [:]
    private var blocked: Set<Int> = []
    private var lastID = 0
    /// The master that clients were last told about.
    private var master: Address?

    func accept(_ socket: consuming AcceptedSocket) {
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
            connection, context.clients.take(),
            SentinelSession(id: id, settings: context.configuration.sentinel))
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

    /// Announces a new master, and continues the requests that wait.
    func tick() {
        if !clients.isEmpty { serve(Array(blocked)) }
    }

    func close() {
        tick()
        for id in Array(clients.keys) { drop(id) }
    }

    private func serve(_ ids: [Int]) {
        guard let shell = owner?.shell, let home = shell.home else { return }
        let now = shell.eventTime().boot
        let view = home.sentinelView(now: now)
        var ids = ids
        // A starting node replays earlier masters, which count as down.
        if let current = view.master, !current.isDown, current.address != master {
            let old = master ?? current.address
            for client in clients.values {
                client.session.masterSwitched(from: old, to: current.address)
            }
            master = current.address
            ids = Array(clients.keys)
        }
        for id in ids { advance(id, view, now: now) }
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
