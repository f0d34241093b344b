import Primitives

/// A node's read of the databases that a shard treats as periodic. The reply is their ``DatabaseMask``. Clients can't send it.
package enum DurabilityRequest {
    private static let name = "DURABILITY-READ"

    package static let words = [Array(name.utf8)]

    package static let row = Command(
        name, "", since: "", group: .server, complexity: "O(1)", flags: .readonly,
        featureVersion: FeatureVersion.periodicDatabases, does: .server(.long),
        body: .script(.durability))
}
