package import Primitives

/// The network round trips between nodes, in milliseconds, as the nodes have reported them.
///
/// A node's figures outlive it, so that a failure doesn't make a distant node look near.
package struct Distances: Sendable {
    /// Round trips up to this are within one site. A node whose peers are all so near reports nothing.
    package static let nearMilliseconds = 4

    private var reports = SortedMap<NodeID, SortedMap<NodeID, Int>>()

    package init() {}

    package var isEmpty: Bool { reports.isEmpty }

    package mutating func note(_ roundTrips: SortedMap<NodeID, Int>, from node: NodeID) {
        for (peer, milliseconds) in roundTrips {
            reports[node, default: SortedMap()][peer] = milliseconds
        }
    }

    package mutating func forget(where isGone: (NodeID) -> Bool) {
        reports.removeAll { node, _ in isGone(node) }
        for index in reports.keys.indices {
            reports[valueAt: index].removeAll { node, _ in isGone(node) }
        }
    }

    /// The lower of both ends' measurements; `nil` if there is none.
    package func roundTrip(_ one: NodeID, _ other: NodeID) -> Int? {
        one == other ? 0 : [reports[one]?[other], reports[other]?[one]].compactMap { $0 }.min()
    }

    /// How long `leader` would wait for a majority of `voters`; `nil` unless all its round trips are known.
    func commitTime(of leader: NodeID, among voters: [NodeID]) -> Int? {
        let times = voters.compactMap { roundTrip(leader, $0) }
        return times.count == voters.count && !times.isEmpty ? times.sorted()[times.count / 2] : nil
    }
}
