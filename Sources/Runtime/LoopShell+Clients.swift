import EventLoop
import NodeProtocol
import Primitives
import Sessions

/// A client's connection. Confined to its loop.
final class Client {
    let connection: TCPConnection
    let id: ConnectionID
    let place: ConnectionPlaces.Place
    /// Close it once all its output has left.
    var isClosing = false
    var isHalfClosed = false
    /// When the client was told that nothing more will come.
    var finishedAt: Instant?
    var gate: PasswordGate?

    init(connection: TCPConnection, id: ConnectionID, place: ConnectionPlaces.Place) {
        self.connection = connection
        self.id = id
        self.place = place
    }
}

extension LoopShell {
    func client(_ id: ConnectionID) -> Client? {
        guard Int(id.index) < clients.count, let client = clients[Int(id.index)], client.id == id
        else { return nil }
        return client
    }

    /// Takes over a client's socket.
    @discardableResult
    func serve(
        _ descriptor: Int32, _ kind: ListenerKind, _ place: ConnectionPlaces.Place, now: Moment
    ) -> ConnectionID? {
        guard let connection = try? TCPConnection(loop: loop, descriptor: descriptor) else {
            return nil
        }
        guard !isDisconnecting, var remote = connection.lastRemoteAddress else {
            connection.close()
            return nil
        }
        // The client of a Unix socket has no address. Redis shows the socket's path instead.
        let socketPath = remote.host.isEmpty ? context.configuration.settings.unixSocketPath : nil
        if let socketPath { remote = Address(host: socketPath, port: 0) }
        let id = core.clientConnected(kind, remote: remote, now: now)
        connection.onEstablished = { [unowned self] in core.clientSpeaksTLS(id) }
        if socketPath == nil { connection.offerTLS { [unowned self] in tlsOffer } }
        register(connection, as: id, from: remote, on: kind, place)
        return id
    }

    func migrateClients(now: Moment) {
        needsEndOfTurn = true
        core.migrateClients(now: now) { id, state, target in
            guard let client = client(id), let detached = DetachedConnection(client.connection)
            else { return false }
            clients[Int(id.index)] = nil
            mailboxes[target].post(.migratedClient(detached, state, client.place))
            return true
        }
    }

    /// Takes over a client from another loop.
    func adopt(
        _ detached: DetachedConnection, _ state: MigratingClient, _ place: ConnectionPlaces.Place,
        now: Moment
    ) {
        // Without a loop to answer them, its unread requests must not be executed.
        guard !hasDisconnected, case .client(let kind, let remote) = state.origin,
            let connection = try? detached.attach(to: loop)
        else { return }
        let id = core.clientMigrated(state, now: now)
        register(connection, as: id, from: remote, on: kind, place)
        if isDisconnecting { core.stopReading(from: id, now: now) }
    }

    private func register(
        _ connection: TCPConnection, as id: ConnectionID, from remote: Address,
        on kind: ListenerKind,
        _ place: ConnectionPlaces.Place
    ) {
        if core.keepAliveSeconds != TCPConnection.defaultKeepAliveSeconds {
            connection.keepAlive(seconds: core.keepAliveSeconds)
        }
        needsEndOfTurn = true
        connection.isClient = true
        let client = Client(connection: connection, id: id, place: place)
        while clients.count <= Int(id.index) { clients.append(nil) }
        clients[Int(id.index)] = client
        client.gate = PasswordGate(kind, context.configuration)
        if client.gate == nil {
            connection.onReceive = { [unowned self] _, bytes in received(bytes, from: id) }
        } else {
            connection.onReceive = { [unowned self] _, bytes in
                if admitsInput(from: id) { return received(bytes, from: id) }
                if let client = self.client(id), let refusal = client.gate?.refusal {
                    _ = client.connection.send(refusal.span)
                }
                closeWhenFlushed(id)
            }
        }
        connection.onWritable = { [unowned self] _ in
            needsEndOfTurn = true
            flush(id)
        }
        connection.onEnd = { [unowned self] _, error in
            if let failure = error?.tlsFailure {
                core.noteTLSFailure()
                linkFailed("a client at \(remote.host)", "TLS: \(failure)", now: eventTime().boot)
            }
            socketEnded(id)
        }
        connection.onUnreadInput = { [unowned self] bytes in
            guard admitsInput(from: id), !isDisconnecting else { return }
            // First, so that no blocking request among these starts.
            core.clientHalfClosed(id, now: eventTime())
            core.clientReceived(id, bytes, now: eventTime())
        }
        connection.onEndOfInput = { [unowned self] in
            needsEndOfTurn = true
            self.client(id)?.isHalfClosed = true
            core.clientHalfClosed(id, now: eventTime())
        }
        resume(id)
    }

    private func admitsInput(from id: ConnectionID) -> Bool {
        guard let client = client(id) else { return false }
        return client.gate?.admitsInput(users: core.knownUsers) ?? true
    }

    /// A method, because a closure would retain the shell for each access.
    @inline(never)
    private func received(_ bytes: Span<UInt8>, from id: ConnectionID) {
        needsEndOfTurn = true
        core.clientReceived(id, bytes, now: eventTime())
        guard bytes.count >= ClientBudget.smallByteCount else { return }
        // The end of the turn would come only after many more reads.
        loop.isShortOfMemory = core.isClientBudgetExceeded
        if core.isPaused(id) { client(id)?.connection.pause() }
    }

    /// Sends what the core has for the client, as far as the socket takes it.
    func flush(_ id: ConnectionID) {
        guard let client = client(id) else {
            rdbTransfers[id]?.collectReply()
            if rdbSave?.session == id { rdbSave?.collectReply() }
            return
        }
        let connection = client.connection
        if core.hasOutput(id), !connection.isFlushing {
            var offeredByteCount = 0
            core.sendOutput(of: id) { bytes in
                offeredByteCount &+= bytes.count
                return connection.send(bytes)
            }
            // The core may hold requests back until there is room for their replies.
            if offeredByteCount >= halfPauseByteCount { needsEndOfTurn = true }
        }
        if client.isClosing, !core.hasOutput(id), !connection.isFlushing {
            // Thousands of clients may leave at once.
            if client.isHalfClosed { return connection.closeSoon() }
            connection.close()
            clientEnded(id)
        }
    }

    func closeWhenFlushed(_ id: ConnectionID) {
        guard let client = client(id) else { return abortRDBTransfer(id) }
        client.isClosing = true
        client.connection.pause()
        flush(id)
    }

    func resume(_ id: ConnectionID) {
        guard !isDisconnecting, let client = client(id), !client.isClosing else { return }
        client.connection.resume()
    }

    /// Closes a connection that the core has forgotten.
    func dropClient(_ id: ConnectionID) {
        guard let client = client(id) else { return abortRDBTransfer(id) }
        client.connection.close()
        clients[Int(id.index)] = nil
    }

    /// Scripts start the next server as soon as `SHUTDOWN` returns, so its connection must outlast the ports and the directory's lock.
    func shutDown(for id: ConnectionID?, now: Moment) {
        context.state.end(.requested)
        mailboxes[0].post(.drain)
        guard let id else { return }
        flush(id)
        guard let client = client(id) else { return }
        DetachedConnection(client.connection)?.keepOpenUntilExit()
        dropClient(id)
        needsEndOfTurn = true
        core.clientClosed(id, now: now)
    }

    func beginRDBTransfer(_ id: ConnectionID) {
        guard let client = client(id) else { return }
        guard !isDisconnecting, let request = core.beginExport(id) else {
            return closeWhenFlushed(id)
        }
        clients[Int(id.index)] = nil
        let transfer = RDBTransfer(request, to: client, on: self)
        rdbTransfers[id] = transfer
        transfer.start()
    }

    private func abortRDBTransfer(_ id: ConnectionID) {
        rdbTransfers[id]?.close(failure: "the node has closed the connection")
        if rdbSave?.session == id { rdbSave?.finish(.failed("the node has closed its session")) }
    }

    /// The output of an exporter's session.
    func takeOutput(of id: ConnectionID) -> [UInt8] {
        var bytes: [UInt8] = []
        guard core.hasOutput(id) else { return bytes }
        core.sendOutput(of: id) {
            bytes.append(copying: $0)
            return $0.count
        }
        return bytes
    }

    /// A client stays listed, and counts for `maxclients`, until the core has run its last requests.
    private func socketEnded(_ id: ConnectionID) {
        guard let client = client(id), !client.isClosing, client.finishedAt == nil else {
            return clientEnded(id)
        }
        needsEndOfTurn = true
        if core.clientDisconnected(id, now: eventTime()) { clients[Int(id.index)] = nil }
    }

    private func clientEnded(_ id: ConnectionID) {
        guard client(id) != nil else { return }
        clients[Int(id.index)] = nil
        needsEndOfTurn = true
        core.clientClosed(id, now: eventTime())
    }
}
