import CLibuv
import DequeModule

/// Takes two steps of TLS handshakes in each turn of a loop. A step may take milliseconds, and a thousand clients may
/// connect at once: heartbeats that waited for all of them would start an election.
@safe final class HandshakeQueue: LoopObject {
    /// Those that have had a step don't wait behind all that have had none: they might give up meanwhile.
    private var (begun, fresh) = (Deque<TCPConnection>(), Deque<TCPConnection>())

    private var idle: UnsafeMutablePointer<uv_idle_t> {
        unsafe memory.assumingMemoryBound(to: uv_idle_t.self)
    }

    init(loop: Loop) throws(SystemError) {
        super.init(UV_IDLE)
        try SystemError.check(unsafe uv_idle_init(loop.raw, idle), "watch the turns of a loop")
        didOpen()
    }

    func add(_ connection: TCPConnection, hasBegun: Bool) {
        guard isOpen else { return }
        if hasBegun { begun.append(connection) } else { fresh.append(connection) }
        unsafe uv_idle_start(idle) { idle in
            guard let data = unsafe idle?.pointee.data else { return }
            unsafe Unmanaged<HandshakeQueue>.fromOpaque(data).takeUnretainedValue().takeSteps()
        }
    }

    private func takeSteps() {
        (Self.next(of: &begun) ?? Self.next(of: &fresh))?.takeStep()
        (Self.next(of: &fresh) ?? Self.next(of: &begun))?.takeStep()
        if isOpen, begun.isEmpty, fresh.isEmpty { unsafe uv_idle_stop(idle) }
    }

    private static func next(of line: inout Deque<TCPConnection>) -> TCPConnection? {
        while let connection = line.popFirst() {
            if connection.isAlive { return connection }
        }
        return nil
    }

    override func didClose() { (begun, fresh) = ([], []) }
}
