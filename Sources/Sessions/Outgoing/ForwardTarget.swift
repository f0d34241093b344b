import Primitives

/// Where the requests of a standalone client to a shard are done.
package enum ForwardTarget: Equatable, Sendable {
    /// The shard's replica on this loop, while it leads this term.
    case here(Term)
    /// Another loop of this node.
    case loop(Int)
    case node(NodeID)

    /// Whether it can read a request that is marked as no use of its keys.
    package func knowsNoTouch(_ services: borrowing LoopServices) -> Bool {
        guard case .node(let node) = self else { return true }
        return services.cluster.knows(FeatureVersion.eviction, node)
    }
}
