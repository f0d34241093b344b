package import EventLoop
package import Primitives

/// Connects to the first address of a host that accepts.
///
/// The next address is tried when an attempt fails or is slow; slow attempts continue meanwhile. Confined to its loop. Releasing
/// the dialer cancels it.
package final class Dialer {
    package typealias Completion = (Result<TCPConnection, SystemError>) -> Void

    private static let staggerMilliseconds = 500

    private let loop: Loop
    private let address: Address
    private let access: ServerAccess
    private let timer: LoopTimer
    private let completion: Completion
    private var untried: ArraySlice<SocketAddress>
    private var attempts: [TCPConnection] = []
    private var failure: SystemError?

    /// Starts connecting.
    ///
    /// - Parameters:
    ///   - address: The server.
    ///   - resolved: Its numeric addresses. If `nil`, they are looked up, which blocks the loop.
    ///   - access: Whether to use TLS.
    ///   - loop: The loop of the connection.
    ///   - completion: Called once, later, unless the dialer is released first. It owns the connection.
    /// - Throws: If the name can't be resolved, or no attempt can be started.
    package init(
        _ address: Address, resolved: [SocketAddress]? = nil, access: ServerAccess, on loop: Loop,
        _ completion: @escaping Completion
    ) throws(SystemError) {
        let candidates = if let resolved { resolved } else { try loop.resolveNow(address) }
        untried = candidates[...]
        self.loop = loop
        self.address = address
        self.access = access
        self.completion = completion
        timer = LoopTimer(loop: loop)
        tryNext()
        if attempts.isEmpty, let failure { throw failure }
    }

    deinit { cancel() }

    private func tryNext() {
        while let candidate = untried.popFirst() {
            var made: TCPConnection?
            do throws(SystemError) {
                let socket = try access.socket(on: loop, for: address)
                made = socket
                try socket.connect(to: candidate) { [weak self] error in
                    self?.didFinish(socket, error)
                }
                attempts.append(socket)
                timer.start(milliseconds: Self.staggerMilliseconds) { [weak self] in
                    self?.tryNext()
                }
                return
            } catch {
                made?.close()
                failure = failure ?? error
            }
        }
    }

    private func didFinish(_ socket: TCPConnection, _ error: SystemError?) {
        attempts.removeAll { $0 === socket }
        guard let error else {
            cancel()
            return completion(.success(socket))
        }
        // A TLS failure comes from the server, so it says more than an address without a listener.
        if failure == nil || error.tlsFailure != nil { failure = error }
        tryNext()
        guard attempts.isEmpty else { return }
        cancel()
        completion(.failure(failure ?? error))
    }

    private func cancel() {
        timer.close()
        for socket in attempts { socket.close() }
        attempts = []
    }
}
