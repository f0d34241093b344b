import NodeProtocol
import Primitives
import Topology

/// Keeps the cluster's ``Distances``, and decides when this node reports its own.
///
/// A cluster within one site sends no reports.
struct DistanceWatch: Sendable {
    /// A report is repeated this often, for peers that have restarted.
    private static let repeatMilliseconds = 10_000

    private(set) var distances = Distances()
    /// As last reported, including peers that are no longer measured.
    private var own = SortedMap<NodeID, Int>()
    private var hasReported = false
    private var nextReportAt = Instant.zero
    private var lastProximity = Proximity()

    mutating func learn(_ roundTrips: SortedMap<NodeID, Int>, from node: NodeID) {
        distances.note(roundTrips, from: node)
    }

    /// Takes this node's measurements, and returns the report to send to all peers, if one is due.
    mutating func measure(
        _ measured: [NodeDelay], on node: NodeID, in directory: DirectoryState, now: Instant
    ) -> SortedMap<NodeID, Int>? {
        own.removeAll { peer, _ in directory.removedNodes.contains(peer) }
        distances.forget { directory.removedNodes.contains($0) }
        for trip in measured {
            // Jitter is not worth a report.
            if let known = own[trip.node], abs(known - trip.milliseconds) <= 1 + known / 8 {
                continue
            }
            (own[trip.node], nextReportAt) = (trip.milliseconds, now)
        }
        guard now >= nextReportAt, hasReported || own.values.contains(where: Self.isFar) else {
            return nil
        }
        (hasReported, nextReportAt) = (true, now.advanced(milliseconds: Self.repeatMilliseconds))
        distances.note(own, from: node)
        return own
    }

    /// A link has come up, and its peer may know nothing.
    mutating func reportSoon() { nextReportAt = .zero }

    /// What the event loops must be told, if that has changed.
    mutating func proximity(deferring groups: [GroupID]) -> Proximity? {
        var proximity = Proximity()
        (proximity.roundTrips, proximity.deferringGroups) = (own, groups)
        proximity.roundTrips.removeAll { _, milliseconds in !Self.isFar(milliseconds) }
        return exchange(&lastProximity, with: proximity) == proximity ? nil : proximity
    }

    private static func isFar(_ milliseconds: Int) -> Bool {
        milliseconds > Distances.nearMilliseconds
    }
}
