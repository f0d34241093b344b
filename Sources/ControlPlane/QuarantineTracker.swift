import NodeProtocol
import Primitives
import Topology

/// Tracks the quarantined replicas of this node's event loops, and those that each node has reported.
///
/// Invariant: a change on this node is due for a report at once. Reports repeat every period and expire after three.
struct QuarantineTracker: Sendable {
    private let node: NodeID
    private let periodMilliseconds: Int
    private var byLoop: [[QuarantinedReplica]]
    private var nextReportAt: Instant
    private var reports = SortedMap<NodeID, (replicas: [QuarantinedReplica], at: Instant)>()

    init(node: NodeID, loopCount: Int, periodMilliseconds: Int, now: Instant) {
        (self.node, self.periodMilliseconds, nextReportAt) = (node, periodMilliseconds, now)
        byLoop = Array(repeating: [], count: loopCount)
    }

    mutating func update(_ replicas: [QuarantinedReplica], loop: Int, now: Instant) {
        assert(byLoop.indices.contains(loop), "loop \(loop) of \(byLoop.count)")
        if byLoop[loop] != replicas { nextReportAt = now }
        byLoop[loop] = replicas
    }

    /// If a report is due, withdraws this node's previous one and returns the local replicas that need a rebuild.
    mutating func takeDueReport(in metadata: ClusterMetadata, now: Instant) -> [QuarantinedReplica]
    {
        guard now >= nextReportAt else { return [] }
        nextReportAt = now.advanced(milliseconds: periodMilliseconds)
        reports[node] = nil
        // Not those whose shards have moved to other nodes.
        return byLoop.joined().filter { lost in
            metadata.shards[lost.group].map { $0.replica(on: node) != nil } ?? true
                || lost.replica != .unknown && lost.replica.rawValue >= metadata.nextReplica
        }
    }

    mutating func record(_ replicas: [QuarantinedReplica], of node: NodeID, now: Instant) {
        reports[node] = (replicas, now)
    }

    /// The replicas in unexpired reports.
    func reported(now: Instant) -> [ClusterStatus.QuarantineStatus] {
        reports.flatMap { node, report in
            now.milliseconds(since: report.at) < 3 * periodMilliseconds
                ? report.replicas.map { .init(node: node, replica: $0) } : []
        }
    }

    /// Every replica known to be unusable, also from expired reports.
    var all: [QuarantinedReplica] { reports.values.flatMap(\.replicas) + byLoop.joined() }
}
