import Primitives

/// What an event loop needs to know of the distances between nodes.
package struct Proximity: Equatable, Sendable {
    /// In milliseconds, to the peers that are not within the node's own site.
    package var roundTrips = SortedMap<NodeID, Int>()
    /// The shards in which another follower would make a better leader than this node, in ascending order.
    package var deferringGroups: [GroupID] = []

    package init() {}

    /// How long this node waits for a majority of `voters`, of which it is one.
    package func commitTime(among voters: [Member]) -> Int {
        guard !roundTrips.isEmpty, !voters.isEmpty else { return 0 }
        return voters.map { roundTrips[$0.node] ?? 0 }.sorted()[voters.count / 2]
    }
}
