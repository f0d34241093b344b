import Primitives

/// What is known of a node that is still reading its data directory.
package struct RecoveryStatus: Sendable {
    package let nodeID: NodeID
    package let clusterID: ClusterID?
    package let progress: CatchUpProgress

    package init(nodeID: NodeID, clusterID: ClusterID?, progress: CatchUpProgress) {
        (self.nodeID, self.clusterID, self.progress) = (nodeID, clusterID, progress)
    }
}
