import Commands
import Primitives
import Topology

/// Records in the cluster metadata which commands a node's `rename-command` directives disable.
///
/// Every node and proxy refuses the commands of all members. Like a ``DeclaredUsersMarker``, it is stored among the parameters, has no
/// effect once its node has left, and is omitted from backups.
package enum DisabledCommandsMarker {
    /// The value to store; `nil` if it is stored already.
    package static func change(
        to commands: DisabledCommands, for node: NodeID, in metadata: ClusterMetadata
    ) -> ParameterValue? {
        metadata.parameters[name(for: node)] ?? "" == commands.text
            ? nil : ParameterValue(name(for: node), commands.text)
    }

    package static func commands(in metadata: ClusterMetadata) -> DisabledCommands {
        let texts = metadata.nodes.keys.compactMap { metadata.parameters[name(for: $0)] }
        return DisabledCommands(text: texts.joined(separator: " "))
    }

    package static func isMarker(_ name: String) -> Bool { name.hasPrefix(prefix) }

    private static let prefix = "disables-commands-"

    private static func name(for node: NodeID) -> String { "\(prefix)\(node.rawValue)" }
}
