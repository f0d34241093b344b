import Primitives
import Topology

/// Records in the cluster metadata that each start of a node resets users to its Redis directives.
///
/// Other nodes and proxies then refuse `ACL SAVE` too. The marker is stored among the parameters, under a name that `CONFIG` doesn't
/// know. It has no effect once its node has left, and backups omit it.
package enum DeclaredUsersMarker {
    private static let prefix = "declares-users-"

    /// The value to store; `nil` if it is stored already, or while an older release could copy it into a backup.
    package static func change(to isSet: Bool, for node: NodeID, in metadata: ClusterMetadata)
        -> ParameterValue?
    {
        guard metadata.featureVersion >= FeatureVersion.clusterWideControls,
            isSet != self.isSet(for: node, in: metadata)
        else { return nil }
        return ParameterValue(name(for: node), isSet ? "yes" : "no")
    }

    package static func isSetForAnyNode(in metadata: ClusterMetadata) -> Bool {
        metadata.nodes.keys.contains { isSet(for: $0, in: metadata) }
    }

    package static func isMarker(_ name: String) -> Bool { name.hasPrefix(prefix) }

    private static func isSet(for node: NodeID, in metadata: ClusterMetadata) -> Bool {
        metadata.parameters[name(for: node)] == "yes"
    }

    private static func name(for node: NodeID) -> String { "\(prefix)\(node.rawValue)" }
}
