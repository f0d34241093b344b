/// The sender of a request to the admin listener, as far as its connection tells.
package struct AdminCaller: Sendable {
    /// For the log and `ACL LOG`.
    package var address = "unknown"
    /// Whether it is root or the node's user, on the ``OperatorSocket``.
    package var isOperator = false
    /// Where it can prove that; `nil` if the listener has no such socket.
    package var operatorSocket: OperatorSocket?

    package init() {}
}
