/// A proxy's view of its cluster, for health checks and metrics.
package struct ProxyStatus: Sendable {
    /// Why the proxy is not ready: it does not serve, or a member refuses it.
    package var obstacles: [String]
    package var warnings: [String]
    package var epoch: UInt64
    package var reachableCount: Int
    package var unreachableCount: Int
    /// Shards whose last known leader does not answer.
    package var leaderlessCount: Int

    package init(
        obstacles: [String], warnings: [String], epoch: UInt64, reachableCount: Int,
        unreachableCount: Int, leaderlessCount: Int
    ) {
        self.obstacles = obstacles
        self.warnings = warnings
        self.epoch = epoch
        self.reachableCount = reachableCount
        self.unreachableCount = unreachableCount
        self.leaderlessCount = leaderlessCount
    }
}

extension MetricsText {
    /// A proxy's metrics. Commands are counted by the nodes that execute them.
    package static func page(
        ofProxy status: ProxyStatus, _ report: LoopReport, _ process: ProcessMeasures,
        name: String, version: String, certificateDayCount: Int?, certificateEnd: Int64?
    ) -> String {
        var page = MetricsPage(instance: name)
        // A prefix of their own keeps proxies out of the nodes' alerts and dashboards.
        page.prefix = MetricsPage.ownPrefix + "proxy_"
        page.metric("build_info", "gauge", "Always 1; labeled with the version.") {
            $0.sample(1, [("version", version)])
        }
        page.gauge(
            "ready", status.obstacles.isEmpty ? 1 : 0,
            "1 if the proxy serves clients and no member refuses it.")
        page.metric("nodes", "gauge", "Cluster members by state, as seen by this proxy.") {
            $0.sample(UInt64(status.reachableCount), [("state", "reachable")])
            $0.sample(UInt64(status.unreachableCount), [("state", "unreachable")])
        }
        page.gauge(
            "leaderless_shards", status.leaderlessCount, "Shards without a reachable leader.")
        page.gauge("metadata_epoch", Int(clamping: status.epoch), "Version of the metadata in use.")
        page.counter("forwards_total", report.statistics.forwards, "Requests sent to nodes.")
        page.counter(
            "forwards_resent_total", report.statistics.forwardRefusals,
            "Requests retried because they were not executed.")
        page.metric(
            "error_replies_total", "counter",
            "The proxy's own errors by code. Leaders count those that it relays."
        ) {
            for (code, count) in report.errors { $0.sample(UInt64(count), [("code", code)]) }
        }
        if let certificateDayCount {
            page.gauge(
                "tls_certificate_days", certificateDayCount,
                "Whole days until the proxy's certificate expires; 0 from its last day on.")
        }
        add(certificateEnd: certificateEnd, to: &page)
        addRequests(report.spreadCosts, to: &page)
        addClients(report, to: &page)
        add(process, to: &page)
        return page.text
    }
}
