import ControlPlane
import EventLoop
import NodeProtocol
import Primitives

/// The connection over which one loop sends one peer frames of one kind; opened again when it breaks.
///
/// Confined to its loop.
final class OutgoingLink {
    private enum State {
        case idle(retryAt: Instant)
        case resolving(since: Instant)
        case connecting(TCPConnection, since: Instant)
        case shakingHands(TCPConnection, since: Instant)
        case up(TCPConnection)
        case closed
    }

    private let backreference = Backreference<OutgoingLink>()
    /// Its name may become known later.
    var peer: PeerLink
    let kind: LinkKind
    /// The highest that both ends can apply, by the last handshake.
    private(set) var featureVersion = FeatureVersion.first

    /// Whether the shell is to hear when all frames have left.
    private var mustTellWhenSent = false
    /// Whether it is in ``LoopShell/unflushedLinks``.
    private var isListed = false

    private unowned let shell: LoopShell
    private var state = State.idle(retryAt: .zero)
    private var handshake: LinkHandshake?
    private var queue = SendQueue()
    /// Only a proxy receives frames over a link that it has dialed.
    private var decoder = FrameDecoder(isEncrypted: true)
    /// A name with several addresses is tried at each in turn, starting with the last one that worked.
    private var attemptCount = 0
    private var backoffMilliseconds = LinkLimits.backoffMilliseconds
    /// Until then, a refused connection suggests that the peer's process has just ended.
    private var probingUntil = Instant.zero

    init(shell: LoopShell, peer: PeerLink, kind: LinkKind) {
        self.shell = shell
        self.peer = peer
        self.kind = kind
        backreference.point(to: self)
    }

    deinit { backreference.clear() }

    var isUp: Bool {
        if case .up = state { return true }
        return false
    }

    /// How the log calls it.
    var subject: String {
        shell.proxy != nil && kind == .consensus
            ? "link to seed \(peer.address)" : "link to node \(peer.label) at \(peer.address)"
    }

    /// Queues a frame; ``flush()`` sends it.
    func send(_ frame: PeerFrame) {
        // What goes over the bulk link has limits of its own, and clients would wait in vain for it.
        let isTooMuch =
            kind == .consensus && queue.byteCount > 0
            && queue.byteCount + frame.body.count > LinkLimits.queueByteCount
        guard isUp, !isTooMuch else { return }
        queue.append(frame)
        list()
    }

    /// Has the shell told when all frames have left.
    func tellWhenSent() {
        mustTellWhenSent = true
        list()
    }

    private func list() {
        guard !isListed else { return }
        isListed = true
        shell.unflushedLinks.append(self)
    }

    /// Called for each of ``LoopShell/unflushedLinks``. What the socket doesn't take follows when it is writable.
    func flushListed() {
        isListed = false
        flush()
    }

    /// Sends what the turn has queued, in one piece.
    func flush() {
        guard case .up(let connection) = state else { return }
        queue.flush(to: connection)
        guard mustTellWhenSent, queue.byteCount == 0 else { return }
        mustTellWhenSent = false
        shell.linkIsFree(self)
    }

    func tick(now: Instant) {
        switch state {
        case .idle(let retryAt):
            if now >= retryAt { begin(now: now) }
        case .resolving(let since):
            if now.milliseconds(since: since) >= LinkLimits.handshakeMilliseconds {
                fail("resolving \(peer.address.host) timed out", now: now)
            }
        case .connecting(_, let since):
            if now.milliseconds(since: since) >= LinkLimits.connectMilliseconds {
                fail("no answer", now: now)
            }
        case .shakingHands(_, let since):
            if now.milliseconds(since: since) >= LinkLimits.handshakeMilliseconds {
                fail("handshake timed out", now: now)
            }
        case .up: if queue.byteCount > 0 { list() }
        case .closed: break
        }
    }

    /// Called when the other end has connected to this node: there is no need to wait any longer.
    func retryAtOnce() {
        guard case .idle = state else { return }
        backoffMilliseconds = LinkLimits.backoffMilliseconds
        state = .idle(retryAt: .zero)
    }

    /// Ends it for good.
    func close() {
        disconnect()
        state = .closed
    }

    private func begin(now: Instant) {
        if let address = SocketAddress(peer.address) {
            connect(to: address, now: now)
            return
        }
        state = .resolving(since: now)
        shell.loop.resolve(peer.address) { [backreference] result in
            guard let link = backreference.target, case .resolving(let since) = link.state,
                since == now
            else { return }
            switch result {
            case .success(let addresses):
                link.connect(
                    to: addresses[link.attemptCount % addresses.count], now: SystemClock.now().boot)
            case .failure(let error): link.fail("\(error)", now: SystemClock.now().boot)
            }
        }
    }

    private func connect(to address: SocketAddress, now: Instant) {
        do throws(SystemError) {
            let connection = try TCPConnection(loop: shell.loop)
            state = .connecting(connection, since: now)
            connection.onEnd = { [backreference] connection, error in
                backreference.target?.didEnd(connection, error)
            }
            connection.onReceive = { [backreference] connection, bytes in
                backreference.target?.received(bytes, on: connection)
            }
            connection.onWritable = { [backreference] _ in backreference.target?.flush() }
            try connection.connect(to: address) { [backreference] error in
                backreference.target?.didConnect(connection, error)
            }
        } catch {
            fail("\(error)", now: now)
        }
    }

    private func didConnect(_ connection: TCPConnection, _ error: SystemError?) {
        let now = SystemClock.now().boot
        guard case .connecting(let current, let since) = state, current === connection else {
            return
        }
        if let error {
            fail(error.reason, now: now)
            if error.isRefused, now < probingUntil {
                shell.needsEndOfTurn = true
                shell.core.linkRefused(by: peer.node, now: shell.eventTime())
            } else if error.isRefused {
                shell.core.noteStop(of: peer.node, now: shell.eventTime())
            }
            return
        }
        connection.limitUnacknowledged(milliseconds: LinkLimits.unacknowledgedMilliseconds)
        state = .shakingHands(connection, since: since)
        var handshake = shell.handshake(.initiator, kind: kind, expecting: peer.node)
        var output: [UInt8] = []
        handshake.start(into: &output)
        self.handshake = handshake
        _ = connection.send(output.span)
        connection.resume()
    }

    private func received(_ bytes: Span<UInt8>, on connection: TCPConnection) {
        guard case .shakingHands(let current, _) = state, current === connection else {
            if case .up(let current) = state, current === connection { takeProofs(bytes) }
            return
        }
        var output: [UInt8] = []
        do throws(HandshakeFailure) {
            let agreement = try handshake?.receive(bytes, into: &output)
            _ = connection.send(output.span)
            guard let agreement else { return }
            featureVersion = agreement.featureVersion
        } catch {
            _ = connection.send(output.span)
            fail("\(error)", in: error, now: SystemClock.now().boot)
            switch error {
            case .turnedAway(.oldCopy): shell.mailboxes[0].post(.refused(by: peer.node))
            case .turnedAway(.abandoned): shell.mailboxes[0].post(.abandoned(by: peer.node))
            case .noCommonFeatureVersion(let ours, let theirs)
            where theirs.upperBound < ours.lowerBound:
                shell.mailboxes[0].post(.outdated(peer.node, featureVersion: theirs.upperBound))
            default: break
            }
            return
        }
        let remainder = handshake?.remainder ?? []
        queue = SendQueue(cipher: handshake?.makeCipher())
        decoder = FrameDecoder(isEncrypted: true)
        handshake = nil
        state = .up(connection)
        backoffMilliseconds = LinkLimits.backoffMilliseconds
        shell.linkChanged(self)
        queue.prove(shell.secrets)
        list()
        if !remainder.isEmpty { takeProofs(remainder.span) }
    }

    /// Nothing else comes this way once the link is up, except for a proxy's frames.
    private func takeProofs(_ bytes: Span<UInt8>) {
        let now = SystemClock.now().boot
        guard let cipher = queue.cipher else { return fail("unexpected bytes", now: now) }
        var frames: [PeerFrame] = []
        do throws(FrameFailure) {
            try cipher.open(bytes) { plain throws(FrameFailure) in
                guard shell.proxy != nil else { throw .badLength(plain.count) }
                try decoder.receive(plain, into: &frames)
            }
        } catch {
            return fail(error.text, now: now)
        }
        if let proxy = shell.proxy {
            for frame in frames { proxy.received(frame, over: self) }
            return
        }
        if !cipher.isProven(by: shell.secrets) { fail(LinkLimits.noCommonSecret, now: now) }
    }

    /// Shows the other end the node's secrets, or ends if that has none of them.
    func secretsChanged(haveLostOne: Bool, now: Instant) {
        guard isUp || handshake != nil else { return }
        guard queue.cipher?.isProven(by: shell.secrets) ?? !haveLostOne else {
            return fail(LinkLimits.noCommonSecret, now: now)
        }
        queue.prove(shell.secrets)
        list()
    }

    private func didEnd(_ connection: TCPConnection, _ error: SystemError?) {
        switch state {
        case .connecting(let current, _), .shakingHands(let current, _), .up(let current):
            guard current === connection else { return }
            let now = SystemClock.now().boot
            let startsProbing = isUp && kind == .consensus && now >= probingUntil
            fail(error?.reason ?? "closed by the peer", now: now)
            guard startsProbing else { return }
            probingUntil = now.advanced(milliseconds: LinkLimits.probingMilliseconds)
            retryAtOnce()
        case .idle, .resolving, .closed: break
        }
    }

    private func fail(_ what: String, in handshake: HandshakeFailure? = nil, now: Instant) {
        if !isUp { attemptCount += 1 }
        disconnect()
        state = .idle(retryAt: now.advanced(milliseconds: backoffMilliseconds))
        backoffMilliseconds = min(backoffMilliseconds * 2, LinkLimits.backoffMaxMilliseconds)
        if let proxy = shell.proxy {
            return proxy.linkFailed(
                self, what, refusal: handshake.map { NodeRefusal($0) }, now: now)
        }
        shell.linkFailed(subject, what, now: now)
    }

    private func disconnect() {
        let wasUp = isUp
        switch state {
        case .connecting(let connection, _), .shakingHands(let connection, _), .up(let connection):
            connection.close()
        case .idle, .resolving, .closed: break
        }
        handshake = nil
        queue = SendQueue()
        mustTellWhenSent = false
        state = .idle(retryAt: .distantFuture)
        if wasUp { shell.linkChanged(self) }
    }
}

/// Bounds and intervals of peer links.
enum LinkLimits {
    /// The most bytes that may wait on a link for consensus. Frames beyond it are dropped, and Raft sends them again.
    static let queueByteCount = 64 << 20
    /// From the start of a connection attempt to the end of the handshake.
    static let handshakeMilliseconds = 3000
    static let connectMilliseconds = 1500
    /// The pause after a first failure; it doubles up to the second.
    static let backoffMilliseconds = 50
    static let backoffMaxMilliseconds = 1000
    /// For how long after a consensus link broke refusals start early elections. Only one reconnect in this time skips the backoff.
    static let probingMilliseconds = 1000
    /// How long sent bytes may go unacknowledged before the connection counts as broken.
    static let unacknowledgedMilliseconds = 3000
    /// A link is busy if it is read so often in this time.
    static let busyReadCount = 16
    static let busyMilliseconds = 250
    static let noCommonSecret = "it has none of this node's current secrets"
}
