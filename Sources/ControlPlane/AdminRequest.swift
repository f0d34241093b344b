package import Primitives

/// What an operator may ask of a cluster.
package enum AdminRequest: Equatable, Sendable {
    /// One node takes the place of another, which then is no member any more.
    case replace(NodeID, by: NodeID)
    /// A node gives its copies to others, and then is no member any more.
    case remove(NodeID)
    /// The same, but a node that has no copies goes at once.
    case forget(NodeID)
    /// A node that is being removed stays after all.
    case keep(NodeID)
    /// Shards that have no leader go on without these nodes, which are gone for good.
    case recover(without: [NodeID])
    /// Seeds that wait for `martlet cluster init` bootstrap their cluster.
    case bootstrap
    /// An empty node joins the cluster of the node at this peer address.
    case join(Address)
}
