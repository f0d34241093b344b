import NodeProtocol
import Primitives
import Topology

/// Keeps the cluster's ``Distances``, and decides when this node reports its own.
///
/// A cluster within one site sends no reports.
struct DistanceWatch: Sendable {
    /// The recent probes of one peer, in milliseconds.
    struct RoundTrip {
        let peer: NodeID
        let fastest: Int
        let upperQuartile: Int

        /// Load delays every probe too, but less evenly than distance.
        fileprivate var isSteady: Bool { upperQuartile - fastest <= fastest / 2 }
    }

    /// How long slower probes must last to raise a known distance.
    private static let confirmationMilliseconds = (steady: 60_000, varying: 600_000)
    /// A report is repeated this often, for peers that have restarted.
    private static let repeatMilliseconds = 10_000

    private(set) var distances = Distances()
    /// As last reported, including peers that are no longer measured.
    private var own = SortedMap<NodeID, Int>()
    /// The peers whose probes are slower than their distances in ``own``.
    private var rises = SortedMap<NodeID, (since: Instant, steadySince: Instant)>()
    private var hasReported = false
    private var nextReportAt = Instant.zero
    private var lastProximity = Proximity()

    mutating func learn(_ roundTrips: SortedMap<NodeID, Int>, from node: NodeID) {
        distances.note(roundTrips, from: node)
    }

    /// Takes this node's measurements, and returns the report to send to all peers, if one is due.
    mutating func measure(
        _ measured: [RoundTrip], on node: NodeID, in metadata: ClusterMetadata, now: Instant
    ) -> SortedMap<NodeID, Int>? {
        own.removeAll { peer, _ in metadata.removedNodes.contains(peer) }
        distances.forget { metadata.removedNodes.contains($0) }
        rises.removeAll { peer, _ in !measured.contains { $0.peer == peer } }
        for trip in measured where isNewDistance(trip, now: now) {
            (own[trip.peer], rises[trip.peer], nextReportAt) = (trip.fastest, nil, now)
        }
        guard now >= nextReportAt, hasReported || own.values.contains(where: Self.isFar) else {
            return nil
        }
        (hasReported, nextReportAt) = (true, now.advanced(milliseconds: Self.repeatMilliseconds))
        distances.note(own, from: node)
        return own
    }

    private mutating func isNewDistance(_ trip: RoundTrip, now: Instant) -> Bool {
        guard let known = own[trip.peer] else { return true }
        let jitter = 1 + known / 8
        guard trip.fastest > known + jitter else {
            rises[trip.peer] = nil
            return trip.fastest < known - jitter
        }
        var rise = rises[trip.peer] ?? (now, now)
        if !trip.isSteady { rise.steadySince = now }
        rises[trip.peer] = rise
        return now.milliseconds(since: rise.steadySince) >= Self.confirmationMilliseconds.steady
            || now.milliseconds(since: rise.since) >= Self.confirmationMilliseconds.varying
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
