package import ControlPlane
import HTTP
package import Primitives
import Settings
package import Telemetry

/// Answers the admin port while the node reads its data directory, and knows nothing else of its cluster.
package struct RecoveryStatusSource: StatusSource {
    package let status: RecoveryStatus
    package let settings: NodeSettings
    package let startedAt: Moment
    package let version: String
    private let measureProcess: @Sendable (_ startMilliseconds: Int64) -> ProcessMeasures?

    package init(
        status: RecoveryStatus, settings: NodeSettings, startedAt: Moment, version: String,
        measureProcess: @escaping @Sendable (_ startMilliseconds: Int64) -> ProcessMeasures?
    ) {
        self.status = status
        self.settings = settings
        self.startedAt = startedAt
        self.version = version
        self.measureProcess = measureProcess
    }

    package func verdict(on login: AdminLogin, from address: String) -> AdminAccess.Verdict {
        AdminAccess(loading: settings, of: status.nodeID).verdict(on: login)
    }

    package func report() -> StatusReport {
        let id = status.nodeID.description
        var own = StatusReport.Node(
            id: id, name: settings.nodeName.isEmpty ? nil : settings.nodeName, state: "alive",
            role: "joining", disk: "ok", cluster: settings.clusterAddress.description,
            peer: settings.peerAddress.description, admin: settings.adminAddress.description)
        own.progress = StatusReport.Progress(status.progress)
        var report = StatusReport(
            node: id,
            cluster: StatusReport.Cluster(
                id: status.clusterID?.description, name: settings.cluster.name, epoch: 0,
                formed: false, founders: 0, replicas: settings.cluster.replicationFactor),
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

    package func history() -> HistoryReport {
        HistoryReport(
            milliseconds: ActivityHistory.sampleMilliseconds, nodes: [], slow: [], problems: [])
    }

    package func metrics() throws -> String {
        guard let process = measureProcess(startedAt.wallMilliseconds)
        else { throw HTTPRefusal(.unavailable, "the node is not responding") }
        var node = NodeMeasures(
            name: settings.nodeName, isReady: false, peers: [], process: process, directory: nil)
        node.progress = status.progress
        return MetricsText.page([], node, version: version)
    }

    package func request(_ request: AdminRequest) throws -> String? {
        throw HTTPRefusal(.unavailable, "this node is \(status.progress.text)")
    }
}
