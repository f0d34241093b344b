import Primitives
import ShardState

/// The records of the feeds that wait for a ``FeedDependency``. To the rest of the loop, they are still on the network.
///
/// Invariants: a feed's held records are all those behind its unmet dependency, except invalidations.
/// Dependencies follow the order of commits, so feeds never wait for each other in a cycle.
struct HeldFeeds {
    struct Held {
        let dependency: FeedDependency
        /// The records are void once the feed is reopened, because it resumes before them.
        let attempt: UInt32
        let isOwn: Bool
        let since: Instant
        fileprivate(set) var records: [UInt8] = []

        var isTooLarge: Bool { records.count > MessageBacklog.byteLimit }
    }

    private var feeds = SortedMap<GroupID, Held>()

    var isEmpty: Bool { feeds.isEmpty }
    var groups: [GroupID] { feeds.keys }

    subscript(group: GroupID) -> Held? { feeds[group] }

    mutating func begin(
        _ group: GroupID, attempt: UInt32, awaiting dependency: FeedDependency, isOwn: Bool,
        now: Instant
    ) {
        assert(feeds[group]?.attempt != attempt, "the feed of shard \(group) is held twice")
        feeds[group] = Held(dependency: dependency, attempt: attempt, isOwn: isOwn, since: now)
    }

    mutating func append(_ record: Span<UInt8>, to group: GroupID) {
        guard let index = feeds.index(of: group) else {
            preconditionFailure("the feed of shard \(group) is not held")
        }
        feeds[valueAt: index].records.append(copying: record)
    }

    mutating func remove(_ group: GroupID) { feeds[group] = nil }
}
