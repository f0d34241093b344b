import Primitives

/// A node's write that makes a shard adopt an encoded ``ShardDurability``, unless it has a newer one. Clients can't send it.
package enum DurabilityRequest {
    private static let name = "DURABILITY-SET"

    package static func words(_ durability: [UInt8]) -> [[UInt8]] {
        [Array(name.utf8), durability]
    }

    package static let row = Command(
        "\(name) durability", "", since: "", group: .server, complexity: "O(1)", flags: .write,
        featureVersion: FeatureVersion.periodicDatabases, does: .server(.long),
        body: .script(.durability))
}
