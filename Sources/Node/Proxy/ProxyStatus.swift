/// A proxy's view of its cluster, for health checks and metrics.
package struct ProxyStatus: Sendable {
    /// Why the proxy does not serve; `nil` if it does.
    package var obstacle: String?
    package var epoch: UInt64
    package var reachableCount: Int
    package var unreachable: [PeerLink]
    /// Shards whose last known leader does not answer.
    package var leaderlessCount: Int
}

extension MetricsText {
    /// A proxy's metrics. Commands are counted by the nodes that execute them.
    package static func page(
        ofProxy status: ProxyStatus, _ report: LoopReport, _ process: ProcessMeasures,
        name: String, version: String
    ) -> String {
        var page = MetricsPage(instance: name)
        // A prefix of their own keeps proxies out of the nodes' alerts and dashboards.
        page.prefix = MetricsPage.ownPrefix + "proxy_"
        page.metric("build_info", "gauge", "Always 1; labeled with the version.") {
            $0.sample(1, [("version", version)])
        }
        page.gauge("ready", status.obstacle == nil ? 1 : 0, "1 if the proxy serves clients.")
        page.metric("nodes", "gauge", "Cluster members by state, as seen by this proxy.") {
            $0.sample(UInt64(status.reachableCount), [("state", "reachable")])
            $0.sample(UInt64(status.unreachable.count), [("state", "unreachable")])
        }
        page.gauge(
            "leaderless_shards", status.leaderlessCount, "Shards without a reachable leader.")
        page.gauge("metadata_epoch", Int(clamping: status.epoch), "Version of the metadata in use.")
        page.counter("forwards_total", report.statistics.forwards, "Requests sent to nodes.")
        page.counter(
            "forwards_resent_total", report.statistics.forwardRefusals,
            "Requests retried because they were not executed.")
        page.metric("error_replies_total", "counter", "Error replies by error code.") {
            for (code, count) in report.errors { $0.sample(UInt64(count), [("code", code)]) }
        }
        addClients(report, to: &page)
        add(process, to: &page)
        return page.text
    }
}
