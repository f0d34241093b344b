import Commands
import ShardState

/// Bounds the memory of an event loop's subscriptions and tracking prefixes (docs/internals/networking.md).
///
/// Unlike buffers, they never drain, so waiting would not help: a client that already has many is refused more.
///
/// Invariant: ``clientByteCount`` is the sum of ``clients``.
package struct TopicBudget: ~Copyable {
    /// The estimated memory of subscriptions.
    struct Cost {
        /// Of the client's own list.
        var ofClient = 0
        /// Of topics on this event loop and at the hub.
        var ofTopics = 0
        /// Of topics that every shard's leader holds.
        var perShard = 0

        mutating func addSubscription(to name: [UInt8]) { ofClient += name.count + 100 }

        mutating func addTopic(_ kind: TopicKind, _ name: [UInt8]) {
            var byteCount = name.count + 160
            if kind == .pattern || kind == .prefix { byteCount = 4 * name.count + 500 }
            // A pattern with a wildcard has a table of 256 bits for each of its positions.
            if kind == .pattern, name.contains(where: "?[".utf8.contains) {
                byteCount += 2048 + 32 * min(name.count, 1024)
            }
            if Subscribers.isWide(kind, name) {
                ofTopics += byteCount
                perShard += byteCount
            } else {
                ofTopics += 2 * byteCount
            }
        }
    }

    package static let exceeded = CommandError(
        "OOM subscriptions and tracking prefixes would exceed 'maxmemory-clients'. Unsubscribe from others, or raise it"
    )

    /// A client is never refused this much, about 16 short names.
    private static var smallByteCount: Int { 2048 }

    package var limit = Int.max
    private var clients = TypedArray<SessionIndex, Int>()
    private var clientByteCount = 0
    private var topicByteCount = 0
    private var byteCountPerShard = 0

    package init() {}

    var isEmpty: Bool { clientByteCount == 0 && topicByteCount == 0 && byteCountPerShard == 0 }

    func byteCount(of index: SessionIndex) -> Int { index < clients.endIndex ? clients[index] : 0 }

    func admits(_ cost: Cost, of index: SessionIndex, shardCount: Int) -> Bool {
        cost.ofClient == 0 || byteCount(of: index) + cost.ofClient <= Self.smallByteCount
            || clientByteCount + cost.ofClient + topicByteCount + cost.ofTopics
                + (byteCountPerShard + cost.perShard) * shardCount <= limit
    }

    /// `difference` is 1 for a new subscription, and -1 for one that has ended.
    mutating func countSubscription(_ difference: Int, to name: [UInt8], of index: SessionIndex) {
        var cost = Cost()
        cost.addSubscription(to: name)
        clients.extend(through: index, with: 0)
        clients[index] += difference * cost.ofClient
        clientByteCount += difference * cost.ofClient
        assert(0...clientByteCount ~= clients[index], "a subscription has ended twice")
    }

    /// `difference` is 1 for a topic's first subscriber, and -1 after its last.
    mutating func countTopic(_ difference: Int, _ kind: TopicKind, _ name: [UInt8]) {
        var cost = Cost()
        cost.addTopic(kind, name)
        topicByteCount += difference * cost.ofTopics
        byteCountPerShard += difference * cost.perShard
        assert(topicByteCount >= 0 && byteCountPerShard >= 0, "a topic was removed twice")
    }
}
