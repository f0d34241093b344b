import CLibuv
import Glibc

/// One libuv loop. Confined to the thread that made it: deliberately not Sendable.
///
/// Safe: libuv's pointers stay inside and are used on the loop's thread only.
@safe package final class Loop {
    /// How much one read from a socket may bring.
    package static let readBufferByteCount = 64 << 10

    private static let closingTurns = 8

    /// Whether clients' connections should read and encrypt in small steps, because each may stall with one step's bytes.
    package var isShortOfMemory = false

    let raw: UnsafeMutablePointer<uv_loop_t>
    /// Shared by all sockets: what was read is handed on before the next read.
    let readBuffer: UnsafeMutableRawBufferPointer
    private(set) lazy var resolver = Resolver(loop: handle)
    private var waker: LoopWaker?
    private var turnHook: TurnHook?
    private var closer: ConnectionCloser?
    private(set) var handshakes: HandshakeQueue?
    /// Memory for what TLS makes of one read.
    var plainBytes: [UInt8] = []
    private var mailbox: Mailbox<@Sendable (Loop) -> Void>?

    package init() throws(SystemError) {
        unsafe raw = .allocate(capacity: 1)
        unsafe readBuffer = .allocate(byteCount: Self.readBufferByteCount, alignment: 64)
        try SystemError.check(unsafe uv_loop_init(raw), "make an event loop")
        waker = try LoopWaker(loop: self)
        mailbox = try Mailbox(loop: self) { [unowned self] work in
            for piece in work { piece(self) }
        }
        closer = try ConnectionCloser(loop: self)
        handshakes = try HandshakeQueue(loop: self)
    }

    deinit {
        unsafe raw.deallocate()
        unsafe readBuffer.deallocate()
    }

    /// The part of the loop that other threads may hold.
    package var handle: LoopHandle {
        guard let mailbox else { preconditionFailure("the loop is closed") }
        return LoopHandle(mailbox: mailbox)
    }

    func makeSignal() throws(SystemError) -> LoopWaker.Signal {
        guard let waker else { throw SystemError(code: EBADF, operation: "make a mailbox") }
        return waker.makeSignal()
    }

    /// Calls `body` after the events of each turn, before the loop waits for the next ones.
    package func atEndOfTurn(_ body: @escaping () -> Void) throws(SystemError) {
        turnHook?.close()
        turnHook = try TurnHook(loop: self, body)
    }

    /// Closes a connection in this turn or a later one: see ``ConnectionCloser``.
    func closeSoon(_ connection: TCPConnection) {
        if let closer { closer.close(connection) } else { connection.closeEnded() }
    }

    /// Serves events until ``stop()``.
    package func run() { unsafe uv_run(raw, UV_RUN_DEFAULT) }

    /// Makes ``run()`` return at the end of this turn.
    package func stop() { unsafe uv_stop(raw) }

    /// Closes everything that is still open on the loop; it can't be used afterwards.
    package func close() {
        mailbox?.close()
        mailbox = nil
        waker = nil
        turnHook = nil
        closer = nil
        handshakes = nil
        unsafe uv_walk(
            raw,
            { handle, _ in
                guard let data = unsafe handle?.pointee.data else { return }
                unsafe Unmanaged<LoopObject>.fromOpaque(data).takeUnretainedValue().close()
            }, nil)
        // Handles need a turn or two to close.
        for _ in 0..<Self.closingTurns {
            unsafe uv_run(raw, UV_RUN_NOWAIT)
            if unsafe uv_loop_close(raw) == 0 { return }
        }
        preconditionFailure("a closed loop still has open handles")
    }
}

/// Runs just before the loop polls: after the sockets' callbacks, mail and timers of a turn.
@safe private final class TurnHook: LoopObject {
    private let body: () -> Void

    init(loop: Loop, _ body: @escaping () -> Void) throws(SystemError) {
        self.body = body
        super.init(UV_PREPARE)
        let prepare = unsafe memory.assumingMemoryBound(to: uv_prepare_t.self)
        unsafe uv_prepare_init(loop.raw, prepare)
        didOpen()
        unsafe uv_prepare_start(prepare) { prepare in
            guard let data = unsafe prepare?.pointee.data else { return }
            unsafe Unmanaged<TurnHook>.fromOpaque(data).takeUnretainedValue().body()
        }
    }
}

/// Closes connections whose other ends are gone, a few in each turn: the system takes some 25 µs for each, and thousands
/// may end at the same moment.
@safe private final class ConnectionCloser: LoopObject {
    private static let closedInTurn = 64

    private var waiting: [TCPConnection] = []
    private var closedCount = 0
    private var isRunning = false

    private var idle: UnsafeMutablePointer<uv_idle_t> {
        unsafe memory.assumingMemoryBound(to: uv_idle_t.self)
    }

    init(loop: Loop) throws(SystemError) {
        super.init(UV_IDLE)
        try SystemError.check(unsafe uv_idle_init(loop.raw, idle), "watch the turns of a loop")
        didOpen()
        // It alone doesn't keep the loop running.
        unsafe uv_unref(handle)
    }

    func close(_ connection: TCPConnection) {
        guard isOpen else { return connection.closeEnded() }
        if closedCount < Self.closedInTurn {
            closedCount += 1
            connection.closeEnded()
        } else {
            waiting.append(connection)
        }
        guard !isRunning else { return }
        isRunning = true
        unsafe uv_idle_start(idle) { idle in
            guard let data = unsafe idle?.pointee.data else { return }
            unsafe Unmanaged<ConnectionCloser>.fromOpaque(data).takeUnretainedValue().beginTurn()
        }
    }

    private func beginTurn() {
        let count = min(waiting.count, Self.closedInTurn)
        for connection in waiting.prefix(count) { connection.closeEnded() }
        waiting.removeFirst(count)
        closedCount = count
        guard count == 0 else { return }
        isRunning = false
        unsafe uv_idle_stop(idle)
    }

    override func didClose() {
        for connection in waiting { connection.closeEnded() }
        waiting = []
    }
}
