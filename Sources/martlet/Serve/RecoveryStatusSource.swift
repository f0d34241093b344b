import HTTP
import Node
import Primitives
import Runtime
import Settings

/// Answers the admin port while the node reads its data directory, and knows nothing else of its cluster.
struct RecoveryStatusSource: StatusSource {
    let status: RecoveryStatus
    let settings: NodeSettings
    let startedAt: Moment

    func report() -> StatusReport {
        let id = status.nodeID.description
        var own = StatusReport.Node(
            id: id, name: settings.nodeName.isEmpty ? nil : settings.nodeName, state: "alive",
            role: "joining", disk: "ok", cluster: settings.clusterAddress.description,
            peer: settings.peerAddress.description, admin: settings.adminAddress.description)
        own.progress = StatusReport.Progress(status.progress)
        var report = StatusReport(
            node: id,
            cluster: StatusReport.Cluster(
                id: status.clusterID?.description, name: settings.clusterName, epoch: 0,
                formed: false, founders: 0, replicas: settings.replicaCount),
            warnings: [], nodes: [own], shards: [])
        report.starting = true
        report.problems = [
            Problem(
                .starting, severity: .critical,
                what: "This node is starting: \(status.progress.text)",
                advice:
                    "Wait: a restart would start over. Ask another node for the cluster's status.",
                since: startedAt.wallMilliseconds)
        ]
        return report
    }

    func history() -> HistoryReport {
        HistoryReport(
            milliseconds: ActivityHistory.sampleMilliseconds, nodes: [], slow: [], problems: [])
    }

    func metrics() throws -> String {
        guard let process = ProcessMeasures.current(startMilliseconds: startedAt.wallMilliseconds)
        else { throw RuntimeStatusSource.NoAnswer() }
        var node = NodeMeasures(
            name: settings.nodeName, isReady: false, peers: [], process: process, folder: nil)
        node.progress = status.progress
        return MetricsText.page([], node, version: Martlet.version)
    }

    func request(_ wish: ClusterWish) throws -> String? {
        throw HTTPRefusal(.unavailable, "this node is \(status.progress.text)")
    }
}
