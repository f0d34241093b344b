/// A problem that the control plane detects. Decisions depend on the code; the text is only displayed.
package struct ClusterWarning: Equatable, Sendable {
    package let code: ProblemCode
    package let text: String
    /// Whether the text names a backlog, which calls for other advice.
    package let namesQueue: Bool

    package init(_ code: ProblemCode, _ text: String, namesQueue: Bool = false) {
        self.code = code
        self.text = text
        self.namesQueue = namesQueue
    }
}
