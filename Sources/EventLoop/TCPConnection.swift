import CLibuv
import Glibc
package import Primitives

/// One TCP connection, without delay (`TCP_NODELAY`) and with keep-alive; perhaps with TLS.
///
/// The callbacks are set once by its owner. None is called from within a method of the connection,
/// so that they may be called while the owner's state is being changed.
@safe package final class TCPConnection: LoopObject {
    /// How much of what the socket didn't take at once is kept until it does.
    private static let heldByteCount = 64 << 10
    /// The same for a client. Its owner can account for the rest, so this serves only to learn when the socket has room.
    private static let heldClientByteCount = 1 << 10
    /// A client's read while memory is short: just enough to show that a request is not small, or to hold a TLS record.
    private static let smallReadByteCount = 17 << 10
    /// Consecutive full reads from one socket before other sockets are served.
    private static let readLimit = 32
    /// The most that is kept for ``onUnreadInput``: more than Linux's largest default receive buffer.
    private static let unreadByteLimit = 32 << 20
    /// In effect until ``keepAlive(seconds:)`` is called.
    package static let defaultKeepAliveSeconds = 300

    /// For its owner's use.
    package var tag: UInt64 = 0
    /// Whether it is one of possibly thousands, whose memory adds up.
    package var isClient = false
    /// What was read; valid only during the call.
    package var onReceive: ((TCPConnection, Span<UInt8>) -> Void)?
    /// ``send(_:)`` takes bytes again, after it took less than it was given.
    package var onWritable: ((TCPConnection) -> Void)?
    /// The peer closed it, or it failed; not called when the owner closed it.
    package var onEnd: ((TCPConnection, SystemError?) -> Void)?
    /// Nothing more will be received. If this is set, the peer's half-close leaves the connection open for sending; after a read
    /// error ``onEnd`` follows.
    package var onEndOfInput: (() -> Void)?
    /// After a write error, ahead of ``onEnd``: what had arrived and was not read yet.
    package var onUnreadInput: ((Span<UInt8>) -> Void)?

    /// A client's handshake of TLS is over.
    package var onEstablished: (() -> Void)?

    let loop: Loop
    var tls: TLSLayer?
    /// Whether the owner takes what comes.
    private(set) var isWanted = false
    private var onConnect: ((SystemError?) -> Void)?
    private let write = UnsafeMutablePointer<uv_write_t>.allocate(capacity: 1)
    private let connect = UnsafeMutablePointer<uv_connect_t>.allocate(capacity: 1)
    private let shutdown = UnsafeMutablePointer<uv_shutdown_t>.allocate(capacity: 1)
    private var held: UnsafeMutableRawBufferPointer?
    /// Set once connected, and valid while it is open.
    private(set) var descriptor: Int32 = -1
    /// Whether libuv polls the socket for input.
    private var isPolling = false
    private(set) var hasInputEnded = false
    private var endedByItself = false
    private var failure: SystemError?
    private var unread: [UInt8] = []

    private var tcp: UnsafeMutablePointer<uv_tcp_t> {
        unsafe memory.assumingMemoryBound(to: uv_tcp_t.self)
    }

    private var stream: UnsafeMutablePointer<uv_stream_t> {
        unsafe memory.assumingMemoryBound(to: uv_stream_t.self)
    }

    package init(loop: Loop) throws(SystemError) {
        self.loop = loop
        super.init(UV_TCP)
        try SystemError.check(unsafe uv_tcp_init(loop.raw, tcp), "make a socket")
        didOpen()
    }

    deinit {
        unsafe write.deallocate()
        unsafe connect.deallocate()
        unsafe shutdown.deallocate()
        if let held = unsafe held { unsafe held.deallocate() }
    }

    /// Takes over a connected socket, as ``AcceptedSocket/release()`` gave it.
    package convenience init(loop: Loop, descriptor: Int32) throws(SystemError) {
        do throws(SystemError) {
            try self.init(loop: loop)
        } catch {
            Glibc.close(descriptor)
            throw error
        }
        let status = unsafe uv_tcp_open(tcp, descriptor)
        if status < 0 {
            Glibc.close(descriptor)
            close()
        }
        try SystemError.check(status, "take over a connection")
        tune()
    }

    private func tune() {
        unsafe uv_fileno(handle, &descriptor)
        unsafe uv_tcp_nodelay(tcp, 1)
        keepAlive(seconds: Self.defaultKeepAliveSeconds)
    }

    /// Ends an idle connection once three probes, spread over `seconds`, are unanswered; 0 disables the probes.
    package func keepAlive(seconds: Int) {
        guard seconds > 0 else {
            unsafe uv_tcp_keepalive(tcp, 0, 0)
            return
        }
        // A probe each minute keeps NAT and load balancer entries alive. Linux rejects intervals above Int16.max.
        probe(
            afterSeconds: Int32(min(seconds, 60)),
            intervalSeconds: Int32(Int16(clamping: max(1, seconds / 3))), count: 3)
    }

    /// `uv_tcp_keepalive` can't set the interval or the count.
    private func probe(afterSeconds: Int32, intervalSeconds: Int32, count: Int32) {
        guard isOpen else { return }
        var on: Int32 = 1
        unsafe setsockopt(
            descriptor, SOL_SOCKET, SO_KEEPALIVE, &on, socklen_t(MemoryLayout<Int32>.size))
        set(TCP_KEEPIDLE, afterSeconds)
        set(TCP_KEEPINTVL, intervalSeconds)
        set(TCP_KEEPCNT, count)
    }

    /// For a connection on which others wait: it ends when bytes that were sent stay unacknowledged for this long, or
    /// when the other machine is silent for a little longer. What is lost on the way is soon sent again.
    package func limitUnacknowledged(milliseconds: Int) {
        guard isOpen else { return }
        // Asks after a second of silence; what isn't answered counts as unacknowledged.
        probe(afterSeconds: 1, intervalSeconds: 1, count: 10)
        set(TCP_USER_TIMEOUT, Int32(milliseconds))
        // On a quiet link each further loss of the same bytes would double the wait: a leader would seem to be gone.
        set(TCP_THIN_LINEAR_TIMEOUTS, 1)
        set(shortestRetransmissionTimeout, 50_000)
    }

    /// Has the kernel acknowledge only every second segment, until one has waited 40 ms for the next.
    package func delayAcknowledgements() {
        if isOpen { set(TCP_QUICKACK, 0) }
    }

    /// Sets an option of TCP; an older kernel may not know it.
    private func set(_ option: Int32, _ value: Int32) {
        var value = value
        unsafe setsockopt(
            descriptor, Int32(IPPROTO_TCP), option, &value, socklen_t(MemoryLayout<Int32>.size))
    }

    /// Connects. `completion` is called on the loop, later, unless the owner closes it before.
    package func connect(
        to address: SocketAddress, _ completion: @escaping (SystemError?) -> Void
    ) throws(SystemError) {
        onConnect = completion
        unsafe connect.pointee.data = Unmanaged.passUnretained(self).toOpaque()
        let status = unsafe address.withPointer { pointer in
            unsafe uv_tcp_connect(
                connect, tcp, pointer,
                { connect, status in
                    guard let data = unsafe connect?.pointee.data else { return }
                    unsafe Unmanaged<TCPConnection>.fromOpaque(data).takeUnretainedValue()
                        .didConnect(status)
                })
        }
        try SystemError.check(status, "connect to \(address.address)")
    }

    private func didConnect(_ status: Int32) {
        guard isOpen else { return }
        guard status >= 0 else {
            close()
            return completeConnecting(SystemError(code: -status, operation: "connect"))
        }
        tune()
        if let tls { beginHandshake(tls) } else { completeConnecting(nil) }
    }

    func completeConnecting(_ error: SystemError?) {
        let completion = onConnect
        onConnect = nil
        completion?(error)
    }

    /// Whether it has neither ended nor been closed.
    var isAlive: Bool { isOpen && !endedByItself }

    /// The other end; `nil` when it is gone.
    package var remoteAddress: Address? {
        var storage = sockaddr_storage()
        var byteCount = Int32(MemoryLayout<sockaddr_storage>.size)
        let status = unsafe withUnsafeMutablePointer(to: &storage) { storage in
            unsafe storage.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe uv_tcp_getpeername(tcp, $0, &byteCount)
            }
        }
        return status == 0 ? SocketAddress(storage).address : nil
    }

    /// The other end, even if it has reset the connection. What it sent before that can still be read.
    package var lastRemoteAddress: Address? {
        if let remoteAddress { return remoteAddress }
        // The option fails if the buffer is longer than the address.
        for size in [MemoryLayout<sockaddr_in6>.size, MemoryLayout<sockaddr_in>.size] {
            var (storage, byteCount) = (sockaddr_storage(), socklen_t(size))
            if unsafe getsockopt(descriptor, SOL_SOCKET, peerNameOption, &storage, &byteCount) == 0
            {
                return SocketAddress(storage).address
            }
        }
        return nil
    }

    /// Whether bytes have arrived that ``onReceive`` has not had yet.
    package var hasUnread: Bool {
        guard isOpen else { return false }
        var byte: UInt8 = 0
        return unsafe recv(descriptor, &byte, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) > 0
    }

    // MARK: Hot path

    /// Starts reading, or goes on after ``pause()``.
    package func resume() {
        isWanted = true
        if let tls { queueStep(tls) } else { updateReading() }
    }

    /// Stops reading. Polling stops only if input arrives meanwhile, so a short pause costs no system call.
    package func pause() { isWanted = false }

    private var wantsInput: Bool {
        isAlive && !hasInputEnded && tls?.reads(forOwner: isWanted) ?? isWanted
    }

    func updateReading() {
        guard !isPolling, wantsInput else { return }
        isPolling = true
        // Given no buffer, libuv reads nothing and only reports that the socket is readable (`UV_ENOBUFS`).
        unsafe uv_read_start(
            stream, { _, _, buffer in unsafe buffer?.pointee.len = 0 },
            { stream, _, _ in
                guard let data = unsafe stream?.pointee.data else { return }
                unsafe Unmanaged<TCPConnection>.fromOpaque(data).takeUnretainedValue().readInput()
            })
    }

    /// `recv` and `send` bypass the kernel's file layer, unlike libuv's `read` and `write`.
    private func readInput() {
        for _ in 0..<Self.readLimit where isOpen {
            guard wantsInput else {
                isPolling = false
                unsafe uv_read_stop(stream)
                return
            }
            let limit = takesSmallSteps ? Self.smallReadByteCount : Loop.readBufferByteCount
            let byteCount = unsafe recv(descriptor, loop.readBuffer.baseAddress, limit, 0)
            if byteCount > 0 {
                didRead(byteCount)
            } else if byteCount == 0 || !Self.mayRetry {
                endInput(byteCount == 0 ? nil : .last("read"))
            }
            if byteCount < limit { return }
        }
    }

    var takesSmallSteps: Bool { loop.isShortOfMemory && isClient }

    /// Whether the last system call's error is transient.
    private static var mayRetry: Bool { errno == EAGAIN || errno == EINTR || errno == ENOBUFS }

    private func didRead(_ byteCount: Int) {
        let bytes = unsafe UnsafeRawBufferPointer(rebasing: loop.readBuffer[..<byteCount])
        unsafe bytes.withMemoryRebound(to: UInt8.self) { bytes in
            if let tls {
                receive(unsafe bytes.span, through: tls)
            } else {
                onReceive?(self, unsafe bytes.span)
            }
        }
    }

    /// Sends a prefix of `bytes` and returns its length.
    ///
    /// Less than all means that the socket is full (``onWritable`` follows), or that the connection
    /// has ended (``onEnd`` follows, or the owner closed it).
    package func send(_ bytes: Span<UInt8>) -> Int {
        if let tls { send(bytes, through: tls) } else { sendAsItIs(bytes) }
    }

    func sendAsItIs(_ bytes: Span<UInt8>, holdsAll: Bool = false) -> Int {
        guard isOpen, unsafe held == nil, bytes.count > 0 else { return 0 }
        return unsafe bytes.withUnsafeBufferPointer { bytes in
            // While it is connecting, libuv queues the bytes.
            let status =
                unsafe descriptor < 0
                ? 0 : Glibc.send(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
            guard status >= 0 || Self.mayRetry else {
                failWrite(.last("write"))
                return 0
            }
            let sent = max(status, 0)
            guard sent < bytes.count else { return sent }
            let limit = holdsAll ? .max : isClient ? Self.heldClientByteCount : Self.heldByteCount
            return unsafe sent + hold(UnsafeBufferPointer(rebasing: bytes[sent...].prefix(limit)))
        }
    }

    /// Whether bytes that ``send(_:)`` took have not left yet.
    package var isFlushing: Bool { unsafe held != nil }

    private func hold(_ bytes: UnsafeBufferPointer<UInt8>) -> Int {
        let byteCount = bytes.count
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: byteCount, alignment: 16)
        unsafe copy.copyMemory(
            from: UnsafeRawBufferPointer(start: bytes.baseAddress, count: byteCount))
        unsafe held = copy
        unsafe write.pointee.data = Unmanaged.passUnretained(self).toOpaque()
        var buffer = unsafe uv_buf_t(UnsafeRawBufferPointer(copy))
        let status = unsafe uv_write(write, stream, &buffer, 1) { request, status in
            guard let data = unsafe request?.pointee.data else { return }
            unsafe Unmanaged<TCPConnection>.fromOpaque(data).takeUnretainedValue().didWrite(status)
        }
        if status < 0 { failWrite(SystemError(code: -status, operation: "write")) }
        return byteCount
    }

    private func didWrite(_ status: Int32) {
        if let held = unsafe held { unsafe held.deallocate() }
        unsafe held = nil
        guard isOpen else { return }
        if status < 0 {
            failWrite(SystemError(code: -status, operation: "write"))
        } else {
            if let session = tls?.session { sendOutput(of: session) }
            if !isFlushing { onWritable?(self) }
        }
    }

    // MARK: End

    /// Tells the peer that nothing more will come after what was sent. Whatever it still sends is thrown
    /// away; ``onEnd`` follows when it closes its end too.
    package func finish() {
        guard isOpen else { return }
        if hasInputEnded { return closeSoon() }
        onEndOfInput = nil
        onReceive = nil
        onWritable = nil
        finishTLS()
        unsafe uv_shutdown(shutdown, stream) { _, _ in }
        resume()
    }

    /// Closes it, and ``onEnd`` isn't called any more.
    package override func close() {
        if isAlive { finishTLS() }
        endedByItself = false
        super.close()
    }

    /// Closes it together with other connections that have ended; ``onEnd`` follows.
    package func closeSoon() {
        if isAlive { finishTLS() }
        end(nil)
    }

    /// The peer has closed its sending side, or reading has failed.
    func endInput(_ error: SystemError?) {
        guard isAlive, !hasInputEnded else { return }
        hasInputEnded = true
        if error != nil || onEndOfInput == nil { end(error) }
        onEndOfInput?()
    }

    /// Ends the connection, and keeps the input that closing the socket would discard.
    private func failWrite(_ error: SystemError) {
        if isAlive, !hasInputEnded, onUnreadInput != nil {
            var buffer = [UInt8](repeating: 0, count: 16 << 10)
            let capacity = buffer.count
            while unread.count < Self.unreadByteLimit {
                let byteCount = unsafe recv(descriptor, &buffer, capacity, Int32(MSG_DONTWAIT))
                guard byteCount > 0 else { break }
                unread += buffer[..<byteCount]
            }
        }
        end(error)
    }

    private func finishTLS() {
        guard let session = tls?.session else { return }
        session.finish()
        sendOutput(of: session)
    }

    /// Closes it after it has ended; ``onEnd`` follows.
    func closeEnded() { super.close() }

    func end(_ error: SystemError?) {
        guard isOpen, !endedByItself else { return }
        endedByItself = true
        failure = error
        pause()
        loop.closeSoon(self)
    }

    override func didClose() {
        if endedByItself, onConnect != nil {
            completeConnecting(failure ?? SystemError(TLSFailure("it has closed the connection")))
        } else if endedByItself {
            if !unread.isEmpty {
                let plain = decrypt(last: unread)
                unread = []
                if !plain.isEmpty { onUnreadInput?(plain.span) }
            }
            onEnd?(self, failure)
        }
        tls = nil
        onEstablished = nil
        onReceive = nil
        onWritable = nil
        onEnd = nil
        onEndOfInput = nil
        onUnreadInput = nil
        onConnect = nil
    }
}

extension uv_buf_t {
    /// libuv's view of bytes that it only reads.
    init(_ bytes: UnsafeRawBufferPointer) {
        let base = unsafe UnsafeMutableRawPointer(mutating: bytes.baseAddress)
        unsafe self.init(
            base: base?.assumingMemoryBound(to: CChar.self), len: bytes.count)
    }
}

/// `TCP_RTO_MIN_US` of Linux, in microseconds. The C library has no name for it yet. It is 200 ms otherwise.
private let shortestRetransmissionTimeout: Int32 = 45
/// `SO_PEERNAME` of Linux. Unlike `getpeername`, it answers after a reset.
private let peerNameOption: Int32 = 28
