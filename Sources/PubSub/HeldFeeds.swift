import Primitives
import ShardState

/// The records of the feeds that wait for a ``FeedDependency``. To the rest of the loop, they are still on the network.
///
/// Invariants: a feed's held records are all those behind its unmet dependency, except invalidations.
/// Dependencies follow the order of commits, so feeds never wait for each other in a cycle.
struct HeldFeeds {
    struct Held {
        private(set) var dependency: FeedDependency
        private(set) var since: Instant
        /// The records are void once the feed is reopened, because it resumes before them.
        let attempt: UInt32
        let isOwn: Bool
        fileprivate(set) var records: [UInt8] = []
        /// Where the first held record begins.
        private(set) var start = 0

        init(_ dependency: FeedDependency, attempt: UInt32, isOwn: Bool, now: Instant) {
            (self.dependency, self.attempt, self.isOwn, since) = (dependency, attempt, isOwn, now)
        }

        var isTooLarge: Bool { records.count - start > MessageBacklog.byteLimit }

        /// Drops the records before `offset`, and waits for the next dependency.
        ///
        /// - Complexity: Amortized O(dropped bytes), because two feeds may release each other one loan at a time.
        mutating func advance(to offset: Int, awaiting next: FeedDependency, now: Instant) {
            assert(start < offset && offset <= records.count, "a held feed goes back")
            (dependency, since, start) = (next, now, offset)
            if 2 * start > records.count { (records, start) = (Array(records[start...]), 0) }
        }
    }

    private var feeds = SortedMap<GroupID, Held>()

    var isEmpty: Bool { feeds.isEmpty }
    var groups: [GroupID] { feeds.keys }

    subscript(group: GroupID) -> Held? { feeds[group] }

    mutating func put(_ held: Held, of group: GroupID) {
        assert(feeds[group]?.attempt != held.attempt, "the feed of shard \(group) is held twice")
        feeds[group] = held
    }

    mutating func append(_ record: Span<UInt8>, to group: GroupID) {
        guard let index = feeds.index(of: group) else {
            preconditionFailure("the feed of shard \(group) is not held")
        }
        feeds[valueAt: index].records.append(copying: record)
    }

    mutating func remove(_ group: GroupID) { feeds[group] = nil }
}
