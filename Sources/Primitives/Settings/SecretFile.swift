/// A file with a secret in its first line. That of the cluster may have others below, while it is being changed.
package struct SecretFile: Equatable, Sendable {
    package let first: String
    /// Without comments, and lines that can't be a secret.
    package var others: [String] = []
    /// The comments below the first line.
    package var comments: [String] = []
    /// Set if the first line looks like a comment or a header. It is the secret all the same: skipping it would change the
    /// key of an existing cluster.
    package var warning: String?
    package let path: String

    /// The bytes of the cluster's secret.
    package static let lengths = 16...1024

    package init(path: String, first: String) {
        self.path = path
        self.first = first
    }
}
