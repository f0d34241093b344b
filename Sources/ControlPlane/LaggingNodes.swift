import Primitives
import Telemetry

/// Nodes that report a replica which has not applied its leader's log, as after a restart. Raft tells a leader only what a
/// follower has stored, and clients of a new leader wait until it has applied all of that.
struct LaggingNodes: Sendable {
    private static let staleMilliseconds = 3_500
    /// Every start lags for a moment, which is no cause for a warning.
    private static let warningMilliseconds = 5_000

    private var reports = SortedMap<NodeID, (since: Instant, at: Instant)>()
    /// Also of nodes that are only building new replicas, and so don't count as lagging.
    private var progresses = SortedMap<NodeID, (progress: CatchUpProgress, at: Instant)>()
    private var copyReports = SortedMap<NodeID, Instant>()
    private var unconfirmedReports = SortedMap<NodeID, Instant>()

    /// Peers whose probation keeps a group without a leader.
    var unconfirmed: [NodeID] { unconfirmedReports.keys }

    mutating func note(_ node: NodeID, isUnconfirmed: Bool, now: Instant) {
        unconfirmedReports[node] = isUnconfirmed ? now : nil
    }

    /// Peers that run on a copied data directory and have not caught up.
    var copies: [NodeID] { copyReports.keys }

    mutating func note(_ node: NodeID, isCopy: Bool, now: Instant) {
        copyReports[node] = isCopy ? now : nil
    }

    mutating func note(_ node: NodeID, isLagging: Bool, progress: CatchUpProgress?, now: Instant) {
        progresses[node] = progress.map { ($0, now) }
        let since = reports[node]?.since ?? now
        reports[node] = isLagging ? (since, now) : nil
    }

    /// Forgets nodes that have gone silent.
    mutating func expire(now: Instant) {
        copyReports.removeAll { now.milliseconds(since: $1) >= Self.staleMilliseconds }
        unconfirmedReports.removeAll { now.milliseconds(since: $1) >= Self.staleMilliseconds }
        progresses.removeAll { now.milliseconds(since: $1.at) >= Self.staleMilliseconds }
        reports.removeAll { _, report in
            now.milliseconds(since: report.at) >= Self.staleMilliseconds
        }
    }

    func contains(_ node: NodeID) -> Bool { reports[node] != nil }

    func progress(of node: NodeID) -> CatchUpProgress? { progresses[node]?.progress }

    /// Those that an operator should know of.
    var persistent: [NodeID] {
        reports.compactMap { node, report in
            report.at.milliseconds(since: report.since) >= Self.warningMilliseconds
                || progress(of: node)?.phase == .receivingSnapshot ? node : nil
        }
    }
}
