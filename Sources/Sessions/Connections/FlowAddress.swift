import ShardState

/// Where the replies to a flow's requests go.
package struct FlowAddress: Equatable, Sendable {
    package let key: FlowKey
    /// The loop and the node that the client is connected to.
    package let origin: ForwardOrigin.Key
    /// Tells one process of that node from the next.
    package let incarnation: UInt64
    /// The attempt whose requests are done now.
    package var attempt: UInt32

    package init(key: FlowKey, origin: ForwardOrigin.Key, incarnation: UInt64, attempt: UInt32) {
        self.key = key
        self.origin = origin
        self.incarnation = incarnation
        self.attempt = attempt
    }

    func isSameFlow(as other: FlowAddress) -> Bool {
        key == other.key && origin == other.origin && incarnation == other.incarnation
    }
}
