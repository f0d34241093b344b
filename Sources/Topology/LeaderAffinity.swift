package import Primitives

/// Finds the node or zone (the `Origin`) whose own clients make most round trips to a shard's numbered databases. Leading there saves them a network hop.
///
/// An origin becomes a shard's preferred leader with two thirds of the round trips in two consecutive windows, and stays so while it has
/// half. So clients that are spread over the nodes, or alternate between them, move nothing.
package struct LeaderAffinity<Origin: Comparable & Sendable>: Sendable {
    private struct Demand {
        /// In the current window: round trips by node, and all requests that the leader has executed.
        var roundTrips = SortedMap<Origin, Int>()
        var requestCount = 0
        /// The node that dominated the last window.
        var candidate: Origin?
        var preferred: Origin?
        /// How many windows in a row have had too little traffic to judge.
        var quietCount = 0
    }

    package static var windowMilliseconds: Int { 15_000 }
    /// Round trips per second below which a move gains too little. Health checks and exporters stay under it.
    private static var leastRate: Int { 20 }
    /// With more requests per round trip, the shard's load comes from cluster clients, long pipelines or proxies of unknown location.
    private static var requestsPerRoundTrip: Int { 50 }
    /// A preference outlasts a pause of this many windows.
    private static var quietLimit: Int { 40 }

    private var demands = SortedMap<GroupID, Demand>()

    package init() {}

    package var preferredLeaders: SortedMap<GroupID, Origin> {
        var leaders = SortedMap<GroupID, Origin>()
        for (shard, demand) in demands { leaders[shard] = demand.preferred }
        return leaders
    }

    package mutating func add(roundTripCount: Int, from origin: Origin, to shard: GroupID) {
        guard roundTripCount > 0 else { return }
        demands[shard, default: Demand()].roundTrips[origin, default: 0] += roundTripCount
    }

    package mutating func add(requestCount: Int, of shard: GroupID) {
        demands[shard]?.requestCount += requestCount
    }

    /// The shard's clients are about to move, so their past says nothing.
    package mutating func forget(_ shard: GroupID) { demands[shard] = nil }

    /// Judges what was added in this time.
    package mutating func endWindow(milliseconds: Int) {
        for position in demands.values.indices {
            demands[valueAt: position] = Self.judge(demands.values[position], milliseconds)
        }
        demands.removeAll { _, demand in demand.candidate == nil && demand.preferred == nil }
    }

    private static func judge(_ demand: Demand, _ milliseconds: Int) -> Demand {
        let total = demand.roundTrips.values.reduce(0, +)
        var next = Demand()
        guard total * 1000 >= leastRate * milliseconds else {
            next.quietCount = demand.quietCount + 1
            let isIdle =
                demand.requestCount * 1000 < leastRate * requestsPerRoundTrip * milliseconds
            if isIdle, next.quietCount <= quietLimit { next.preferred = demand.preferred }
            return next
        }
        guard total * requestsPerRoundTrip >= demand.requestCount else { return next }
        for (node, count) in demand.roundTrips {
            if 3 * count >= 2 * total { next.candidate = node }
            if node == demand.preferred, 2 * count >= total { next.preferred = node }
        }
        if let candidate = next.candidate, candidate == demand.candidate {
            next.preferred = candidate
        }
        return next
    }
}
