import Primitives

/// The proxies of an older release that poll this node. A higher feature version would disconnect them, so it waits for them.
struct OutdatedProxies: Sendable {
    /// A proxy polls four times a second, and reconnects within this time after the node has restarted.
    private static let memoryMilliseconds = 5_000

    private var polledAt = SortedMap<String, Instant>()

    mutating func note(host: String, now: Instant) {
        polledAt.removeAll { now.milliseconds(since: $1) >= Self.memoryMilliseconds }
        polledAt[host] = now
    }

    func hosts(now: Instant) -> [String] {
        polledAt.compactMap { now.milliseconds(since: $1) < Self.memoryMilliseconds ? $0 : nil }
    }

    /// Whether a proxy may not have reconnected yet to a node that started at `start`.
    static func mayBeIncomplete(since start: Instant, now: Instant) -> Bool {
        now.milliseconds(since: start) < memoryMilliseconds
    }
}
