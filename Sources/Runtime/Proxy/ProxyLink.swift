import EventLoop
import NodeProtocol
import Primitives

/// A node's end of a proxy's authenticated connection, which carries frames in both directions. Confined to its loop.
final class ProxyLink {
    let route: ProxyRoute
    /// The loops that wait for the send queue to drain.
    private var waitingLoops: [Int] = []
    private unowned let shell: LoopShell
    private let connection: TCPConnection
    /// Its file descriptor comes out of the clients' share.
    private let place: ConnectionPlaces.Place
    /// The handshake's last message, until ``open()``.
    private var admission: [UInt8]?
    private var queue: SendQueue
    private var decoder = FrameDecoder(isEncrypted: true)
    private var isClosed = false

    init(
        shell: LoopShell, route: ProxyRoute, connection: TCPConnection, cipher: LinkCipher,
        admission: [UInt8]
    ) {
        self.shell = shell
        self.route = route
        self.connection = connection
        self.admission = admission
        place = shell.context.clients.take()
        queue = SendQueue(cipher: cipher)
        connection.onReceive = { [weak self] _, bytes in self?.received(bytes) }
        connection.onWritable = { [weak self] _ in self?.flush() }
        connection.onEnd = { [weak self] _, error in self?.close(error?.reason) }
    }

    /// Completes the handshake.
    func open() {
        guard !isClosed, let bytes = admission.take() else { return }
        _ = connection.send(bytes.span)
    }

    func send(_ frame: PeerFrame) { queue.append(frame) }

    func tellWhenSent(_ loop: Int) {
        if !waitingLoops.contains(loop) { waitingLoops.append(loop) }
    }

    func flush() {
        guard !isClosed, admission == nil else { return }
        queue.flush(to: connection)
        guard queue.byteCount == 0 else { return }
        while let loop = waitingLoops.popLast() {
            shell.mailboxes[loop].post(.proxyLink(.drained, route))
        }
    }

    func close(_ failure: String? = nil) {
        guard !isClosed else { return }
        isClosed = true
        connection.close()
        shell.mailboxes[0].post(.proxyLink(.announce(isUp: false), route))
        guard let failure, !route.isDiscovery else { return }
        shell.linkFailed("link from a proxy at \(route.host)", failure, now: SystemClock.now().boot)
    }

    private func received(_ bytes: Span<UInt8>) {
        guard admission == nil, let cipher = queue.cipher else { return close("unexpected bytes") }
        var frames: [PeerFrame] = []
        do throws(FrameFailure) {
            try cipher.open(bytes) { plain throws(FrameFailure) in
                try decoder.receive(plain, into: &frames)
            }
        } catch {
            return close(error.text)
        }
        for frame in frames where !shell.isStopping {
            if frame.type == .forward || frame.type == .query {
                shell.received(frame, from: route.proxy)
            } else if frame.type == .controlPlane {
                shell.mailboxes[0].post(.proxyLink(.control(frame.body), route))
            } else {
                return close("it sent a frame that only nodes may send")
            }
        }
    }
}
