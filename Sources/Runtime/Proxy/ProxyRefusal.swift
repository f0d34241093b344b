import ControlPlane

/// Why a node refuses a proxy's link. The numbers continue those of ``HandshakeFailure``: append only.
package enum ProxyRefusal: UInt8, Sendable {
    case disabled = 32
    case wrongSecret = 33
    case noPassword = 34
    case featureVersion = 35

    var text: String {
        switch self {
        case .disabled: "proxy.secret is not set on the node"
        case .wrongSecret: "proxy.secret differs between the proxy and the node"
        case .noPassword: "the node has a security.password, and the proxy has none"
        case .featureVersion:
            "the node is still starting, or its cluster has not reached feature version 12"
        }
    }
}

extension NodeRefusal {
    /// Words a failed handshake from the proxy's side.
    init(_ failure: HandshakeFailure) {
        guard case .refused(let code) = failure else {
            self.init("\(failure)", needsOperator: false)
            return
        }
        if code == HandshakeFailure.malformed("").code {
            self.init("the node's release does not support proxies", needsOperator: true)
        } else {
            let isLasting =
                ProxyRefusal(rawValue: code).map { $0 != .featureVersion }
                ?? HandshakeFailure.versionCodes.contains(code)
            self.init(HandshakeFailure.refusal(code), needsOperator: isLasting)
        }
    }
}
