/// A problem that the control plane detects. Decisions depend on the code; the text is only displayed.
package struct ClusterWarning: Equatable, Sendable {
    package let code: ProblemCode
    package let text: String

    package init(_ code: ProblemCode, _ text: String) {
        self.code = code
        self.text = text
    }
}
