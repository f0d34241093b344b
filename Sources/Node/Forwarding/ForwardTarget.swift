import Primitives

/// Where the requests of a standalone client to a shard are done.
enum ForwardTarget: Equatable, Sendable {
    /// The shard's replica on this loop, while it leads this term.
    case here(Term)
    /// Another loop of this node.
    case loop(Int)
    case node(NodeID)
}
