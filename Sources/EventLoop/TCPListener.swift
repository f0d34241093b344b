import CLibuv
import Glibc
package import Primitives

/// Accepts TCP or Unix socket connections. Bound to `::`, it takes v4 as well.
///
/// It never shares its port (`SO_REUSEPORT`), so that a port in use is noticed; any loop can take over what it
/// accepts.
///
/// While the process has no file descriptor left, connections wait in the system's queue and are accepted later. That
/// is why it doesn't use `uv_listen`: libuv 1.44 closes all waiting connections instead. It keeps one descriptor for
/// that, and if another thread takes it first, the loop hangs (`uv__server_io`).
@safe package final class TCPListener: LoopObject {
    /// How long it waits before it tries to accept again.
    private static let retryMilliseconds = 100

    private let loop: Loop
    private let descriptor: Int32
    private let acceptCount: Int
    private var socketPath: String?
    private let onSocket: (consuming AcceptedSocket) -> Void
    private let onFailure: (SystemError) -> Void

    private var poll: UnsafeMutablePointer<uv_poll_t> {
        unsafe memory.assumingMemoryBound(to: uv_poll_t.self)
    }

    /// Opens the port.
    ///
    /// - Parameters:
    ///   - loop: Where the callbacks are called.
    ///   - address: Where to listen; port 0 leaves the choice to the system.
    ///   - backlog: How many connections may wait to be accepted.
    ///   - acceptCount: How many connections are accepted before other events of the loop are handled.
    ///   - onFailure: Called with the reason when nothing can be accepted for the moment.
    ///   - onSocket: Called with each accepted socket, which any loop can take over.
    /// - Throws: Why it can't listen there.
    package convenience init(
        loop: Loop, address: SocketAddress, backlog: Int = 1024, acceptCount: Int = 64,
        onFailure: @escaping (SystemError) -> Void = { _ in },
        onSocket: @escaping (consuming AcceptedSocket) -> Void
    ) throws(SystemError) {
        try self.init(
            loop: loop, descriptor: Self.listen(on: address.bindable, backlog: backlog),
            acceptCount: acceptCount, onFailure: onFailure, onSocket: onSocket)
    }

    /// Opens a Unix socket with the permissions `mode`. Closing the listener removes the file.
    package convenience init(
        loop: Loop, path: String, mode: UInt32, onFailure: @escaping (SystemError) -> Void,
        onSocket: @escaping (consuming AcceptedSocket) -> Void
    ) throws(SystemError) {
        try self.init(
            loop: loop, descriptor: UnixSocket(path: path).listen(mode: mode), acceptCount: 64,
            onFailure: onFailure, onSocket: onSocket)
        socketPath = path
    }

    /// Opens an abstract Unix socket. `onConnection` owns each connection, and gets its ``AbstractSocket/peerUser(of:)``.
    package convenience init(
        loop: Loop, socket: AbstractSocket, onConnection: @escaping (TCPConnection, UInt32?) -> Void
    ) throws(SystemError) {
        try self.init(
            loop: loop, descriptor: socket.listen(), acceptCount: 64, onFailure: { _ in },
            onSocket: { socket in
                let descriptor = socket.release()
                let user = AbstractSocket.peerUser(of: descriptor)
                if let connection = try? TCPConnection(loop: loop, descriptor: descriptor) {
                    onConnection(connection, user)
                }
            })
    }

    private init(
        loop: Loop, descriptor: Int32, acceptCount: Int, onFailure: @escaping (SystemError) -> Void,
        onSocket: @escaping (consuming AcceptedSocket) -> Void
    ) throws(SystemError) {
        self.loop = loop
        self.acceptCount = acceptCount
        self.onFailure = onFailure
        self.onSocket = onSocket
        self.descriptor = descriptor
        super.init(UV_POLL)
        let status = unsafe uv_poll_init(loop.raw, poll, descriptor)
        if status < 0 { Glibc.close(descriptor) }
        try SystemError.check(status, "watch a listener")
        didOpen()
        watch()
    }

    /// Opens a port whose connections stay on the loop. `onConnection` owns each connection: it sets the callbacks and
    /// starts reading, or closes it.
    package convenience init(
        loop: Loop, address: SocketAddress, onConnection: @escaping (TCPConnection) -> Void
    ) throws(SystemError) {
        try self.init(
            loop: loop, address: address,
            onSocket: { socket in
                let descriptor = socket.release()
                if let connection = try? TCPConnection(loop: loop, descriptor: descriptor) {
                    onConnection(connection)
                }
            })
    }

    private static func listen(
        on address: SocketAddress, backlog: Int
    ) throws(SystemError) -> Int32 {
        let family = address.isVersionSix ? AF_INET6 : AF_INET
        let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        let descriptor = socket(family, type, 0)
        guard descriptor >= 0 else { throw .last("make a socket") }
        var (on, off): (Int32, Int32) = (1, 0)
        let size = socklen_t(MemoryLayout<Int32>.size)
        unsafe setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, size)
        if address.isVersionSix {
            unsafe setsockopt(descriptor, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &off, size)
        }
        let addressSize =
            address.isVersionSix
            ? MemoryLayout<sockaddr_in6>.size : MemoryLayout<sockaddr_in>.size
        let bound = unsafe address.withPointer {
            unsafe bind(descriptor, $0, socklen_t(addressSize))
        }
        guard bound == 0, Glibc.listen(descriptor, Int32(backlog)) == 0 else {
            let error = SystemError.last("listen on \(address.address)")
            Glibc.close(descriptor)
            throw error
        }
        return descriptor
    }

    /// Where it listens, with the port that the system chose if 0 was asked for.
    package var boundAddress: Address? {
        guard isOpen else { return nil }
        var storage = sockaddr_storage()
        var byteCount = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let status = unsafe withUnsafeMutablePointer(to: &storage) { storage in
            unsafe storage.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe getsockname(descriptor, $0, &byteCount)
            }
        }
        return status == 0 ? SocketAddress(storage).address : nil
    }

    /// The port is free when this returns.
    package override func close() {
        guard isOpen else { return }
        super.close()
        if let socketPath { unsafe unlink(socketPath) }
        Glibc.close(descriptor)
    }

    /// Leaves new connections in the system's queue until ``watch()``.
    package func suspend() {
        if isOpen { unsafe uv_poll_stop(poll) }
    }

    /// Accepts connections from now on.
    package func watch() {
        guard isOpen else { return }
        unsafe uv_poll_start(poll, Int32(UV_READABLE.rawValue)) { poll, _, _ in
            guard let data = unsafe poll?.pointee.data else { return }
            unsafe Unmanaged<TCPListener>.fromOpaque(data).takeUnretainedValue().accept()
        }
    }

    private func accept() {
        for _ in 0..<acceptCount where isOpen {
            let accepted = martlet_accept(descriptor)
            if accepted >= 0 {
                onSocket(AcceptedSocket(descriptor: accepted))
                continue
            }
            switch errno {
            case EAGAIN: return
            case EMFILE, ENFILE, ENOBUFS, ENOMEM: return pause(.last("accept a connection"))
            // This one connection has failed.
            default: continue
            }
        }
    }

    private func pause(_ error: SystemError) {
        unsafe uv_poll_stop(poll)
        let timer = LoopTimer(loop: loop)
        timer.start(milliseconds: Self.retryMilliseconds) { [self] in
            timer.close()
            watch()
        }
        onFailure(error)
    }
}

/// A socket that was accepted and that no loop serves yet. It is closed when it goes out of scope.
package struct AcceptedSocket: ~Copyable, Sendable {
    private let descriptor: Int32

    init(descriptor: Int32) { self.descriptor = descriptor }

    deinit { Glibc.close(descriptor) }

    /// Gives the descriptor to ``TCPConnection/init(loop:descriptor:)``, on any loop.
    package consuming func release() -> Int32 {
        let descriptor = descriptor
        discard self
        return descriptor
    }

    /// Sends a text, and closes the connection.
    package consuming func refuse(_ text: String) {
        let bytes = Array(text.utf8)
        _ = unsafe send(descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL))
        // Unread bytes would make the system reset the connection, and the text could get lost.
        let flags = Int32(MSG_TRUNC | MSG_DONTWAIT)
        _ = recv(descriptor, nil, Self.discardedByteCount, flags)
    }

    private static let discardedByteCount = 1 << 20
}
