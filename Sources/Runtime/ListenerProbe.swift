import EventLoop
package import Primitives

/// Opens and closes a node's listeners, to find another server before any file is changed.
package enum ListenerProbe {
    /// Throws if another process uses an address or the Unix socket. Other failures are left for the node's start to report.
    package static func check(_ listeners: [(name: String, address: Address)], socketPath: String?)
        throws(StartError)
    {
        let loop: Loop
        do throws(SystemError) {
            loop = try Loop()
        } catch {
            throw .system(error)
        }
        defer { loop.close() }
        for (name, address) in listeners {
            do throws(StartError) {
                try Listeners.open(name, address, on: loop, { _ in }, onSocket: { _ in }).close()
            } catch {
                if case .portTaken = error { throw error }
            }
        }
        guard let socketPath else { return }
        do throws(SystemError) {
            try TCPListener(
                loop: loop, path: socketPath, mode: 0o600, onFailure: { _ in }, onSocket: { _ in }
            ).close()
        } catch {
            if error.isAddressInUse { throw .socketRefused(path: socketPath, error) }
        }
    }
}
