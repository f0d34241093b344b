package import ControlPlane
import Primitives

/// What the advice needs to know of the cluster.
package struct SurveyedCluster: Sendable {
    var spread: SpreadStatus?
    /// Whether there are no more nodes than replicas of a shard.
    var isFullyReplicated = false
    /// Whether nodes report cached scripts and the width of requests.
    var reportsCosts = true
}

extension SurveyedCluster {
    package init(_ status: ClusterStatus) {
        self.init(
            spread: SpreadStatus(status),
            isFullyReplicated: status.nodes.count <= status.replicationFactor,
            reportsCosts: status.featureVersion >= FeatureVersion.spreadCosts)
    }
}
