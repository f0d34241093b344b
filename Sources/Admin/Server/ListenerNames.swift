package import HTTP
package import Primitives
import Settings

/// Tells requests of operators from those that a web page makes their browser send (docs/decisions/0021).
///
/// A browser says in `Host` by which name it found the listener, and in `Origin` whose page asks. A page can't
/// change either. It can give the listener's address to a name of its own, but not to a number, to `localhost` or to
/// a name of this node.
package struct ListenerNames: Sendable {
    private let names: [String]

    /// - Parameter advertised: Where others reach this node; the ports play no part.
    package init(_ advertised: [Address]) { names = advertised.map { Self.canonical($0.host) } }

    /// - Throws: ``HTTPRefusal`` when the request may be a web page's.
    package func check(_ request: HTTPRequest) throws(HTTPRefusal) {
        guard let host = request.host else {
            throw HTTPRefusal(.forbidden, "the request has no Host")
        }
        guard isOwn(host) else {
            throw HTTPRefusal(
                .forbidden,
                "Host \(HTTPRefusal.quote(host)) is no name of this node; use a numeric address, localhost "
                    + "or a host of [advertise]")
        }
        guard let origin = request.origin?.lowercased() else { return }
        // Both leave out the port that a browser adds by itself.
        guard ["http://", "https://"].contains(where: { origin == $0 + host.lowercased() }) else {
            throw HTTPRefusal(
                .forbidden,
                "Origin \(HTTPRefusal.quote(origin)) is another site than Host \(HTTPRefusal.quote(host))"
            )
        }
    }

    /// Any port will do: it may be mapped or forwarded.
    private func isOwn(_ authority: String) -> Bool {
        guard let address = Address(authority) ?? Address(authority + ":80") else { return false }
        let host = Self.canonical(address.host)
        return HostKind(host) != .name || host == "localhost" || host.hasSuffix(".localhost")
            || names.contains(host)
    }

    private static func canonical(_ host: String) -> String {
        let host = host.lowercased()
        return host.hasSuffix(".") ? String(host.dropLast()) : host
    }
}
