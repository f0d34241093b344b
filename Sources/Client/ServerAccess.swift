package import EventLoop
package import Primitives

/// What a client needs to be let in by servers.
package struct ServerAccess: Sendable {
    /// `nil`: `default`.
    package var user: String?
    package var password: String?
    package var tls: TLSClient?

    package init(user: String? = nil, password: String? = nil, tls: TLSClient? = nil) {
        (self.user, self.password, self.tls) = (user, password, tls)
    }

    /// The first request of a connection, if one is needed.
    package var login: [[UInt8]]? {
        guard user != nil || password != nil else { return nil }
        return ["AUTH", user, password ?? ""].compactMap { $0.map { Array($0.utf8) } }
    }

    /// A socket that is still to be connected to `address`.
    package func socket(on loop: Loop, for address: Address) throws(SystemError) -> TCPConnection {
        let socket = try TCPConnection(loop: loop)
        if let tls { socket.useTLS(tls, host: address.host) }
        return socket
    }
}
