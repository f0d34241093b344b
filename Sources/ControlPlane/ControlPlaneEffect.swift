package import NodeProtocol
package import Primitives
package import Topology

/// What the control plane asks of its shell, in the order in which it must happen.
package enum ControlPlaneEffect: Sendable {
    /// An encrypted packet for UDP.
    case datagram(to: Address, [UInt8])
    case frame(to: NodeID, PeerFrame)
    /// From now on, keep links to exactly these nodes, and show them the starts of this node's process.
    case links([PeerLink], StartHistory)
    /// Close all links that the node has made to this one.
    case disconnect(NodeID)
    /// Replace the identity file durably and atomically, then call
    /// ``ControlPlaneCore/identityPersisted(now:into:)``. Completions come in order.
    case persistIdentity([UInt8])
    /// Write to the file of the ``LivenessRecord`` durably, then call ``ControlPlaneCore/livenessPersisted(isDurable:now:into:)``.
    case persistLiveness(offset: Int, [UInt8])
    /// Before the next effect, make this the next start's ``ControlPlaneSettings/abandonedPeers``.
    case persistAbandonedPeers([NodeID])
    /// Before the next effect, mark the data directory so that the node refuses to start again.
    case persistAbandonment(reason: String)
    case post(CoreMessage, to: CoreID)
    case log(LogLevel, String)
    case stop(StopReason)
    /// The node has left the cluster in good order: log this, answer what clients have sent, and end. May come several times.
    case end(String)
}

/// A node to keep links to.
package struct PeerLink: Equatable, Sendable {
    package var node: NodeID
    package var address: Address
    /// What people call the node; empty where it has no name.
    package var name: String

    /// How the log calls the node.
    package var label: String { node.label(named: name) }

    /// Whether one connection serves both.
    package func hasSameEnd(as other: PeerLink) -> Bool {
        node == other.node && address == other.address
    }
}
