/// Why a node has refused a proxy's latest handshake.
package struct NodeRefusal: Equatable, Sendable {
    package let reason: String
    /// False if it also occurs while a node restarts or is replaced.
    let needsOperator: Bool

    package init(_ reason: String, needsOperator: Bool) {
        self.reason = reason
        self.needsOperator = needsOperator
    }
}
