import Primitives

/// A query that the admin listener has its node send.
package struct InventoryPoll: Sendable {
    /// The encoded ``InventoryRecord``s of each peer that has answered.
    package typealias Answers = [(peer: NodeID, bytes: [UInt8])]

    package let query: InventoryQuery
    /// `nil` for all nodes and proxies.
    package let peer: NodeID?

    package init(_ query: InventoryQuery, of peer: NodeID?) {
        (self.query, self.peer) = (query, peer)
    }
}
