import EventLoop
import Glibc

/// The Unix socket on which an admin listener serves root and the node's user without a password.
///
/// The listener describes it when it refuses a request without credentials. Its name is random, so no other user can take it first.
package struct OperatorSocket: Codable, Equatable, Sendable {
    private let token: String
    /// The node's user ID.
    private let owner: UInt32

    /// A new name for this process.
    init() {
        token = (0..<2).map { _ in String(UInt64.random(in: 0 ... .max), radix: 16) }.joined()
        owner = geteuid()
    }

    /// The name contains the admin port, so that a listener on another port can't refer clients to this node.
    func socket(ofPort port: UInt16) throws(SystemError) -> AbstractSocket {
        try AbstractSocket(name: "martlet-admin-\(port)-\(token)")
    }

    func admits(user: UInt32?) -> Bool { user == 0 || user == owner }

    /// Returns a connected descriptor; `nil` if this process would not be admitted, or the node is not on this machine.
    package func connect(port: UInt16) -> Int32? {
        guard admits(user: geteuid()), let descriptor = try? socket(ofPort: port).connect() else {
            return nil
        }
        // If the port is a tunnel, the name is free here, and any user may have taken it.
        guard AbstractSocket.peerUser(of: descriptor) == owner else {
            close(descriptor)
            return nil
        }
        return descriptor
    }
}
