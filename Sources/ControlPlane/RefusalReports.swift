import Primitives

/// The nodes that each peer refuses. A refusal by one peer costs redundancy, so every node's status shows it.
struct RefusalReports: Sendable {
    private static let staleMilliseconds = 3_500

    private var reports = SortedMap<NodeID, (refused: [NodeID], at: Instant)>()

    mutating func note(_ refused: [NodeID], by peer: NodeID, now: Instant) {
        reports[peer] = refused.isEmpty ? nil : (refused, now)
    }

    /// The peers that currently refuse each node.
    func refusers(now: Instant) -> SortedMap<NodeID, [NodeID]> {
        var refusers = SortedMap<NodeID, [NodeID]>()
        for (peer, report) in reports
        where now.milliseconds(since: report.at) < Self.staleMilliseconds {
            for node in report.refused { refusers[node, default: []].append(peer) }
        }
        return refusers
    }
}
