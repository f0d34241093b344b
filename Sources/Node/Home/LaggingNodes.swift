import Primitives

/// Nodes that report a replica which has not applied its leader's log, as after a restart. Raft tells a leader only what a
/// follower has stored, and clients of a new leader wait until it has applied all of that.
struct LaggingNodes: Sendable {
    private static let staleMilliseconds = 3_500
    /// Every start lags for a moment, which is no cause for a warning.
    private static let warningMilliseconds = 5_000

    private var reports = SortedMap<NodeID, (since: Instant, at: Instant)>()

    mutating func note(_ node: NodeID, isLagging: Bool, now: Instant) {
        let since = reports[node]?.since ?? now
        reports[node] = isLagging ? (since, now) : nil
    }

    /// Forgets nodes that have gone silent.
    mutating func expire(now: Instant) {
        reports.removeAll { _, report in
            now.milliseconds(since: report.at) >= Self.staleMilliseconds
        }
    }

    func contains(_ node: NodeID) -> Bool { reports[node] != nil }

    /// Those that an operator should know of.
    var persistent: [NodeID] {
        reports.compactMap { node, report in
            report.at.milliseconds(since: report.since) >= Self.warningMilliseconds ? node : nil
        }
    }
}
