import Primitives

/// What a node knows while it is cut off from its cluster.
package struct Isolation: Equatable, Sendable {
    package let since: Instant
    /// The shards that still have a leader on this side of the partition.
    package let servingShards: [GroupID]

    package init(since: Instant, servingShards: [GroupID]) {
        self.since = since
        self.servingShards = servingShards
    }
}
