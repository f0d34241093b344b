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

    /// The text for `/readyz`, which needs no password. It names no key, and doesn't reveal that a secret is guessable.
    package var publicText: String {
        namesQueue || code == .suspiciousSetting
            ? "\(code.rawValue): see martlet cluster status" : text
    }
}
