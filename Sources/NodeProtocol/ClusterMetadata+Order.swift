import Primitives
import Topology

extension ClusterMetadata {
    /// Whether a node that goes by `present` is to go by this state instead.
    ///
    /// Mostly the epoch tells. But a node may have followed changes that all voters then lost in a power cut. Its replica is
    /// built anew, and a state that names the new one is later, whatever its epoch.
    package func replaces(_ present: ClusterMetadata, on node: NodeID) -> Bool {
        if epoch >= present.epoch { return true }
        guard let new = nodes[node], let old = present.nodes[node] else { return false }
        return new.metadataReplica > old.metadataReplica
    }
}
