/// The proxies that a node holds state for.
package struct ProxyCounts: Sendable {
    private let connected: Int
    /// Disconnected, and not forgotten yet.
    private let departed: Int
    private let traffic: ProxyActivity

    package init(connected: Int, departed: Int, traffic: ProxyActivity) {
        self.traffic = traffic
        self.connected = connected
        self.departed = departed
    }

    func add(to page: inout MetricsPage) {
        page.metric("proxies", "gauge", "Proxies that are connected, or were until recently.") {
            $0.sample(UInt64(connected), [("state", "connected")])
            $0.sample(UInt64(departed), [("state", "departed")])
        }
        let scope = "Every node reports all proxies: aggregate with max."
        page.gauge("proxied_clients", traffic.clientCount, "Clients of proxies. \(scope)")
        page.counter(
            "proxied_requests_total", traffic.requestCount, "Requests received by proxies. \(scope)"
        )
        page.counter(
            "proxied_failures_total", traffic.failureCount,
            "Requests that proxies failed for lack of a leader, or with an unknown outcome. \(scope)"
        )
    }
}
