import Primitives

/// The TLS of one connection, or the wait for the first byte that tells whether there is any.
final class TLSLayer {
    /// Until the first byte has come to a server.
    fileprivate var offer: (() -> TLSOffer)?
    fileprivate(set) var session: TLSSession?
    /// What has come, and waits for a step in the loop's ``HandshakeQueue``.
    fileprivate var waiting: [UInt8] = []
    fileprivate var isQueued = false
    fileprivate var hasBegun = false
    /// Whether a client reads for its handshake, before its owner knows of the connection.
    fileprivate var isConnecting = false

    /// Whether the handshake is over and nothing waits to be processed or sent.
    var isIdle: Bool {
        guard let session else { return false }
        return session.isEstablished && session.output.isEmpty && waiting.isEmpty && !isQueued
    }

    /// While the first step waits, the socket is read, to see a client that gives up. Later the end of the connection must not
    /// overtake a request.
    func reads(forOwner isWanted: Bool) -> Bool {
        (isWanted || isConnecting) && !(isQueued && (hasBegun || waiting.count > 16 << 10))
    }
}

/// TLS between the socket and the owner, who sees plain bytes only.
extension TCPConnection {
    /// What is encrypted before the socket is asked to take it.
    private static let encryptedByteCount = 64 << 10
    /// The same while memory is short: one record.
    private static let recordByteCount = 16 << 10
    /// More than that can only be answers of TLS itself, to somebody who doesn't read them.
    private static let outputByteLimit = 256 << 10
    /// The first byte of each handshake. No request of RESP or HTTP begins so.
    private static let handshakeByte: UInt8 = 0x16
    /// The record of the fatal alert `handshake_failure` (RFC 8446, 6).
    private static let alert: [UInt8] = [0x15, 3, 3, 0, 2, 2, 40]

    /// Lets the first byte that comes decide whether the connection speaks TLS. Call it before ``resume()``.
    package func offerTLS(_ offer: @escaping () -> TLSOffer) {
        tls = TLSLayer()
        tls?.offer = offer
    }

    /// Has ``connect(to:_:)`` complete once the server has shown a certificate for `host`.
    package func useTLS(_ client: TLSClient, host: String) {
        tls = TLSLayer()
        tls?.session = TLSSession(connecting: client, to: host)
    }

    func beginHandshake(_ layer: TLSLayer) {
        layer.isConnecting = true
        queueStep(layer)
    }

    // MARK: Hot path

    func receive(_ bytes: Span<UInt8>, through layer: TLSLayer) {
        guard let session = layer.session else { return decide(by: bytes, layer) }
        guard session.isEstablished, layer.waiting.isEmpty else {
            layer.waiting.append(copying: bytes)
            return queueStep(layer)
        }
        var plain: [UInt8] = []
        swap(&plain, &loop.plainBytes)
        let failure = open(bytes, by: session, into: &plain)
        if !plain.isEmpty { onReceive?(self, plain.span) }
        plain.removeAll(keepingCapacity: true)
        swap(&plain, &loop.plainBytes)
        if session.isAtEnd { endInput(failure) }
    }

    /// The plain text in the last bytes of a connection that has ended.
    func decrypt(last bytes: [UInt8]) -> [UInt8] {
        guard let layer = tls else { return bytes }
        guard let session = layer.session, session.isEstablished else { return [] }
        let encrypted = layer.waiting + bytes
        var plain: [UInt8] = []
        _ = open(encrypted.span, by: session, into: &plain)
        return plain
    }

    private func open(
        _ bytes: Span<UInt8>, by session: TLSSession, into plain: inout [UInt8]
    ) -> SystemError? {
        defer { sendOutput(of: session) }
        do throws(TLSFailure) {
            try session.receive(bytes, into: &plain)
            return nil
        } catch {
            return SystemError(error)
        }
    }

    func send(_ bytes: Span<UInt8>, through layer: TLSLayer) -> Int {
        guard let session = layer.session else { return sendAsItIs(bytes) }
        let step = takesSmallSteps ? Self.recordByteCount : Self.encryptedByteCount
        var sent = 0
        while sent < bytes.count, isAlive, session.isEstablished, !isFlushing {
            let part = bytes.extracting(sent..<min(bytes.count, sent + step))
            do throws(TLSFailure) {
                try session.send(part)
            } catch {
                end(SystemError(error))
                break
            }
            sent += part.count
            sendOutput(of: session)
        }
        return sent
    }

    /// The socket takes all of it, or none while it is full.
    func sendOutput(of session: TLSSession) {
        guard !session.output.isEmpty else { return }
        guard !isFlushing else {
            if session.output.count > Self.outputByteLimit {
                end(SystemError(TLSFailure("it reads nothing of what it asks for")))
            }
            return
        }
        var output: [UInt8] = []
        swap(&output, &session.output)
        _ = sendAsItIs(output.span, holdsAll: true)
        output.removeAll(keepingCapacity: output.capacity <= 4096)
        swap(&output, &session.output)
    }

    // MARK: Handshake

    private func decide(by bytes: Span<UInt8>, _ layer: TLSLayer) {
        guard let offer = layer.offer?() else { return }
        layer.offer = nil
        if bytes[0] == Self.handshakeByte {
            guard let context = offer.context else {
                return refuse(Self.alert, "it speaks TLS, and tls.mode is \"off\"")
            }
            layer.session = TLSSession(accepting: context)
            receive(bytes, through: layer)
        } else if let refusal = offer.refusal {
            refuse(Array(refusal.utf8), "it speaks no TLS, and tls.mode is \"required\"")
        } else {
            tls = nil
            onReceive?(self, bytes)
        }
    }

    private func refuse(_ answer: [UInt8], _ reason: String) {
        _ = sendAsItIs(answer.span)
        end(SystemError(TLSFailure(reason)))
    }

    /// Has what waits taken in a later turn, unless the owner wants nothing.
    func queueStep(_ layer: TLSLayer) {
        if !layer.isQueued, layer.isConnecting || isWanted && !layer.waiting.isEmpty {
            layer.isQueued = true
            loop.handshakes?.add(self, hasBegun: layer.hasBegun)
        }
        updateReading()
    }

    func takeStep() {
        guard let layer = tls, let session = layer.session else { return }
        layer.isQueued = false
        defer { updateReading() }
        guard isWanted || layer.isConnecting else { return }
        layer.hasBegun = true
        var (bytes, plain) = ([UInt8](), [UInt8]())
        swap(&bytes, &layer.waiting)
        let failure = open(bytes.span, by: session, into: &plain)
        if layer.isConnecting, session.isEstablished {
            layer.isConnecting = false
            completeConnecting(nil)
        } else if session.isEstablished, !session.isAtEnd {
            onEstablished?()
            if isAlive { onWritable?(self) }
        }
        if isAlive, !plain.isEmpty { onReceive?(self, plain.span) }
        if session.isAtEnd { endInput(failure) }
    }
}
