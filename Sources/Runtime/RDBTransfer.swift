import EventLoop
import Primitives
import Sessions

/// Answers one `SYNC`. It separates the client's socket from its session: an exporter thread reads snapshots through the session,
/// and writes the file to the socket. Confined to its loop.
///
/// ```
/// newlines as keepalives, "$EOF:", a random marker of 40 bytes, CRLF, the file, the marker
/// ```
final class RDBTransfer {
    /// What the transfer waits for.
    private enum State {
        case exporter
        case reply
        case socket
        /// The socket must take the last bytes.
        case end(failure: String?)
    }

    /// Per node: each transfer has a thread, and decodes a value at a time.
    private static let concurrencyLimit = 4
    private static let stallSeconds = 60

    private unowned let shell: LoopShell
    private let client: Client
    private let request: RDBRequest
    private let timer: LoopTimer
    private let marker = (0..<20).map { _ in UInt8.random(in: 0...255) }.hexadecimalDigits
    private var bridge: RDBBridge?
    private var state = State.exporter
    private var reply: [UInt8] = []
    private var output: [UInt8] = []
    private var sentByteCount = 0
    private var fileByteCount = 0
    private var stalledSeconds = 0

    init(_ request: RDBRequest, to client: Client, on shell: LoopShell) {
        self.request = request
        self.client = client
        self.shell = shell
        timer = LoopTimer(loop: shell.loop)
    }

    func start() {
        // Replies to the requests before `SYNC`.
        output = shell.takeOutput(of: client.id)
        client.connection.onReceive = nil
        client.connection.onEndOfInput = nil
        client.connection.onWritable = { [self] _ in flush() }
        client.connection.onEnd = { [self] _, _ in close(failure: "the client has disconnected") }
        client.connection.resume()
        timer.start(milliseconds: 1000, repeatMilliseconds: 1000) { [self] in tick() }
        let place = shell.context.rdbTransfers.take()
        guard shell.context.rdbTransfers.takenCount <= Self.concurrencyLimit else {
            return handle(
                .end(failure: "this node is already sending \(Self.concurrencyLimit) RDB files"))
        }
        do throws(SystemError) {
            let bridge = RDBBridge(try Mailbox(loop: shell.loop) { [self] in $0.forEach(handle) })
            self.bridge = bridge
            let (export, request) = (shell.context.configuration.exportRDB, request)
            try WorkerThread(name: "rdb-export", isInBackground: true) {
                withExtendedLifetime(place) { bridge.end(failure: export(request, bridge)) }
            }.detach()
        } catch {
            handle(.end(failure: error.description))
        }
        flush()
    }

    /// The session has output for the exporter.
    func collectReply() {
        reply += shell.takeOutput(of: client.id)
        guard case .reply = state, !reply.isEmpty, shell.core.owesNothing(client.id) else { return }
        state = .exporter
        bridge?.resume(with: exchange(&reply, with: []))
    }

    /// Closes the socket and the session, and stops the exporter.
    func close(failure: String?) {
        guard shell.rdbTransfers.removeValue(forKey: client.id) != nil else { return }
        bridge.take()?.close()
        timer.close()
        client.connection.close()
        shell.needsEndOfTurn = true
        shell.core.clientClosed(client.id, now: shell.eventTime())
        if let failure {
            shell.context.log(.warning, "SYNC of \(request.client) failed: \(failure)")
        } else {
            shell.context.log(.info, "SYNC of \(request.client) sent \(fileByteCount) bytes")
        }
    }

    private func handle(_ step: RDBBridge.Step) {
        stalledSeconds = 0
        switch step {
        case .ask(let bytes):
            state = .reply
            shell.needsEndOfTurn = true
            shell.core.clientReceived(client.id, bytes.span, now: shell.eventTime())
        case .send(let bytes):
            state = .socket
            if fileByteCount == 0, !bytes.isEmpty {
                output += Array("$EOF:".utf8) + marker + [0x0D, 0x0A]
            }
            fileByteCount += bytes.count
            output += bytes
        case .end(let failure, _):
            state = .end(failure: failure)
            // Within the file, only the missing marker can signal a failure.
            if let failure, fileByteCount == 0 {
                output += "-ERR \(failure)".utf8.map { max($0, UInt8(ascii: " ")) }
                output += "\r\n".utf8
            }
            if failure == nil { output += marker }
        }
        flush()
    }

    private func flush() {
        let bytes = output
        if sentByteCount < bytes.count, !client.connection.isFlushing {
            let count = client.connection.send(bytes.span.extracting(sentByteCount...))
            sentByteCount += count
            if count > 0 { stalledSeconds = 0 }
        }
        guard sentByteCount == bytes.count, !client.connection.isFlushing else { return }
        (output, sentByteCount) = ([], 0)
        switch state {
        case .exporter, .reply: break
        case .socket:
            state = .exporter
            bridge?.resume(with: [])
        case .end(let failure): close(failure: failure)
        }
    }

    private func tick() {
        switch state {
        case .exporter, .reply:
            guard fileByteCount == 0 else { return }
            output.append(UInt8(ascii: "\n"))
            flush()
        case .socket, .end:
            stalledSeconds += 1
            guard stalledSeconds >= Self.stallSeconds else { return }
            close(failure: "the client has read nothing for \(Self.stallSeconds) s")
        }
    }
}
