import DequeModule
package import EventLoop
package import Primitives
package import RESP

/// One connection to a node; replies come in the order of the requests.
///
/// Confined to its loop. A completion is called once for each request, never from within a method
/// of the connection.
package final class ClientConnection {
    package typealias Completion = (Result<Reply, ClientError>) -> Void

    private enum State {
        case connecting
        case open
        case ended
    }

    package let address: Address
    private let loop: Loop
    private var dialer: Dialer?
    private var socket: TCPConnection?
    private var state = State.connecting
    /// The last reply, if it was an error.
    private var lastError: String?
    private var waiting: Deque<Completion> = []
    /// What the socket hasn't taken yet.
    private var unsent: [UInt8] = []
    /// What has been received and isn't a whole reply yet.
    private var received: [UInt8] = []

    /// Begins to connect.
    ///
    /// - Parameters:
    ///   - loop: Where it lives.
    ///   - address: The node; a name is looked up, which blocks the loop.
    ///   - access: Whether with TLS.
    /// - Throws: ``ClientError/unreachable(_:reason:)`` when the attempt can't even begin.
    package init(loop: Loop, address: Address, access: ServerAccess = ServerAccess())
        throws(ClientError)
    {
        self.address = address
        self.loop = loop
        do throws(SystemError) {
            dialer = try Dialer(address, access: access, on: loop) { [weak self] result in
                self?.didConnect(result)
            }
        } catch {
            throw .unreachable(address, reason: error.reason)
        }
    }

    deinit { socket?.close() }

    /// Whether requests can still be sent.
    package var isUsable: Bool { state != .ended }
    package var waitingCount: Int { waiting.count }

    /// Sends a request as soon as the connection is open.
    package func send(_ words: [[UInt8]], _ completion: @escaping Completion) {
        guard state != .ended else {
            let error = ClientError.unreachable(address, reason: "the connection has ended")
            loop.handle.post { [box = LoopConfined(completion)] _ in box.value(.failure(error)) }
            return
        }
        waiting.append(completion)
        unsent.append(request: words)
        flush()
    }

    /// Sends `count` encoded requests over a usable connection. `completion` is called for each.
    func send(pipeline: [UInt8], count: Int, _ completion: @escaping Completion) {
        precondition(isUsable, "a pipeline for a connection that has ended")
        waiting.append(contentsOf: repeatElement(completion, count: count))
        unsent += pipeline
        flush()
    }

    /// Closes the connection; requests without a reply fail, later.
    package func close(reason: String) {
        guard state != .ended else { return }
        socket?.close()
        dialer = nil
        let failed = prepareEnd(reason)
        loop.handle.post { [box = LoopConfined(failed)] _ in box.value() }
    }

    private func didConnect(_ result: Result<TCPConnection, SystemError>) {
        switch result {
        case .success(let socket): adopt(socket)
        case .failure(let error): end(error.reason)
        }
    }

    private func adopt(_ socket: TCPConnection) {
        self.socket = socket
        socket.onReceive = { [weak self] _, bytes in self?.didReceive(bytes) }
        socket.onWritable = { [weak self] _ in self?.flush() }
        socket.onEnd = { [weak self] _, error in
            let farewell = self?.lastError.map { "closed by the node, which said: \($0)" }
            self?.end(farewell ?? error?.reason ?? "closed by the node")
        }
        state = .open
        socket.resume()
        flush()
    }

    private func flush() {
        guard state == .open, let socket, !unsent.isEmpty else { return }
        let bytes = unsent
        let count = socket.send(bytes.span)
        unsent.removeFirst(count)
    }

    private func didReceive(_ bytes: Span<UInt8>) {
        received.append(copying: bytes)
        let whole = received
        var position = 0
        do throws(ReplyDecodingError) {
            while state == .open,
                let reply = try Self.decode(whole.span, at: &position)
            {
                guard let completion = waiting.popFirst() else {
                    throw ReplyDecodingError(description: "a reply to no request")
                }
                if case .error(let text) = reply { lastError = text } else { lastError = nil }
                completion(.success(reply))
            }
            received.removeFirst(position)
        } catch {
            socket?.close()
            end(error.description)
        }
    }

    /// Recognizes `+OK` without an allocation.
    private static func decode(_ bytes: Span<UInt8>, at position: inout Int)
        throws(ReplyDecodingError) -> Reply?
    {
        guard bytes.count - position >= 5, bytes[position] == UInt8(ascii: "+"),
            bytes.littleEndianWord(at: position + 1) == 0x0A0D_4B4F
        else { return try ReplyDecoder.decode(bytes, at: &position) }
        position += 5
        return .simple("OK")
    }

    private func end(_ reason: String) {
        guard state != .ended else { return }
        prepareEnd(reason)()
    }

    /// Marks the connection as ended. The closure that it returns fails the requests without a reply.
    private func prepareEnd(_ reason: String) -> () -> Void {
        let error: ClientError =
            state == .connecting
            ? .unreachable(address, reason: reason) : .lost(address, reason: reason)
        state = .ended
        let failed = waiting
        waiting = []
        return { for completion in failed { completion(.failure(error)) } }
    }
}

/// Carries a value through the loop's own mailbox.
///
/// Unchecked: it is made and opened on the same loop's thread.
private struct LoopConfined<Value>: @unchecked Sendable {
    let value: Value
    init(_ value: Value) { self.value = value }
}
