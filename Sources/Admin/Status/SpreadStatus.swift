package import ControlPlane

/// The spread rules of database 0, and the progress of their change.
package struct SpreadStatus: Codable, Equatable, Sendable {
    /// The rules once all keys have moved.
    var prefixes: [String]
    /// The share of the hash slots that follow them; absent unless keys are moving.
    var percent: Int?

    /// `nil` if all keys are on the home shard.
    package init?(_ status: ClusterStatus) {
        guard !status.spreadPrefixes.isEmpty || status.spreadPercent != nil else { return nil }
        (prefixes, percent) = (status.spreadPrefixes, status.spreadPercent)
    }

    var text: String {
        "Spread prefixes: \(prefixes.isEmpty ? "(none)" : prefixes.joined(separator: " "))"
            + (percent.map { " (moving keys: \($0) % done; details: martlet spread)" } ?? "")
    }
}
