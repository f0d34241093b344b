package import Primitives

/// What must be done for ``Bootstrap``, in the order given.
package enum BootstrapEffect: Equatable, Sendable {
    case send(BootstrapMessage, to: Address)
    /// Replace the identity file, then call ``Bootstrap/persisted(now:into:)``. Completions come in order.
    case persist(NodeIdentity)
    /// The node's place in a cluster is durable. Once for each start of the process.
    case joined(Membership)
    /// A node asks to be registered with this node's cluster.
    case registrationAsked(NodeID, AdvertisedAddresses)
    /// For the log.
    case note(String)
    /// For the log: a problem that the operator must solve.
    case problem(String)
    /// The data directory can't be used; why.
    case stop(String)
}
