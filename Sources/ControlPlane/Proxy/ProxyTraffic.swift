package import Primitives
package import Telemetry

/// What the proxies have reported to this node about their clients.
///
/// Each proxy reports to every node, and nodes pass nothing on. A node's view therefore has each request once, and no other node's
/// failure affects it.
package struct ProxyTraffic: Sendable {
    package struct Proxy: Equatable, Sendable {
        package var id: NodeID
        package var host: String
        package var activity: ProxyActivity
    }

    /// After this much silence, a proxy's rates are unknown.
    private static let staleMilliseconds = 3500

    private var reports = SortedMap<NodeID, (proxy: Proxy, at: Instant)>()
    /// These never fall: they sum the increases between the reports on each link.
    private var requestCount = 0
    private var failureCount = 0

    mutating func record(_ proxy: Proxy, now: Instant) {
        if let last = reports[proxy.id]?.proxy.activity {
            let requests = max(0, proxy.activity.requestCount - last.requestCount)
            let failures = max(0, proxy.activity.failureCount - last.failureCount)
            requestCount = min(requestCount + requests, largestQuantity)
            failureCount = min(failureCount + failures, largestQuantity)
        }
        reports[proxy.id] = (proxy, now)
    }

    mutating func forget(_ proxy: NodeID) { reports[proxy] = nil }

    /// Those that have reported recently, sorted by ID.
    func proxies(now: Instant) -> [Proxy] {
        reports.values.filter { now.milliseconds(since: $0.at) < Self.staleMilliseconds }
            .map(\.proxy)
    }

    package func total(now: Instant) -> ProxyActivity {
        var total = ProxyActivity()
        (total.requestCount, total.failureCount) = (requestCount, failureCount)
        for proxy in proxies(now: now) {
            total.clientCount += proxy.activity.clientCount
            total.requestRate += proxy.activity.requestRate
            total.failureRate += proxy.activity.failureRate
        }
        return total
    }
}
