/// The proxies that a node holds state for.
package struct ProxyCounts: Sendable {
    private let connected: Int
    /// Disconnected, and not forgotten yet.
    private let departed: Int

    package init(connected: Int, departed: Int) {
        self.connected = connected
        self.departed = departed
    }

    func add(to page: inout MetricsPage) {
        page.metric("proxies", "gauge", "Proxies that are connected, or were until recently.") {
            $0.sample(UInt64(connected), [("state", "connected")])
            $0.sample(UInt64(departed), [("state", "departed")])
        }
    }
}
