import Glibc

/// An established connection on its way to another event loop. It is closed if no loop attaches it.
///
/// Sendable: it has one owner at a time, and the previous loop keeps no reference to the TLS state.
package final class DetachedConnection: @unchecked Sendable {
    private var descriptor: Int32?
    private var tls: TLSLayer?

    /// Takes the socket and the TLS state from `connection`, which calls no callback afterwards.
    ///
    /// Returns `nil` and changes nothing if the connection is flushing or ending, or no file descriptor is free.
    package init?(_ connection: TCPConnection) {
        guard connection.isAlive, !connection.hasInputEnded, !connection.isFlushing,
            connection.tls?.isIdle ?? true
        else { return nil }
        // A libuv handle can't change loops, and closing it closes its descriptor.
        let duplicate = fcntl(connection.descriptor, F_DUPFD_CLOEXEC, 0)
        guard duplicate >= 0 else { return nil }
        descriptor = duplicate
        tls = connection.tls.take()
        connection.close()
    }

    deinit { if let descriptor { close(descriptor) } }

    /// Leaves the socket for the system to close when the process ends.
    package func keepOpenUntilExit() { descriptor = nil }

    /// Continues the connection, paused, on the calling thread's loop.
    package func attach(to loop: Loop) throws(SystemError) -> TCPConnection {
        guard let descriptor = descriptor.take() else { preconditionFailure("attached twice") }
        let connection = try TCPConnection(loop: loop, descriptor: descriptor)
        connection.tls = tls.take()
        return connection
    }
}
