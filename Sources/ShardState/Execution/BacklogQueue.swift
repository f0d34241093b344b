/// The shards of a loop that have more to apply than their share of a turn.
///
/// They are applied one after the other: so the first can serve clients long before the last, and its data
/// stays in the processor's caches meanwhile. Shards that clients wait for come first, then those with the
/// least to apply.
package struct BacklogQueue: Sendable {
    /// What decides the order.
    package struct Rank: Sendable {
        /// Whether clients wait for the shard.
        var isAskedFor: Bool
        /// How many entries it has to apply.
        var entryCount: Int

        package init(isAskedFor: Bool, entryCount: Int) {
            self.isAskedFor = isAskedFor
            self.entryCount = entryCount
        }

        func precedes(_ other: Rank) -> Bool {
            isAskedFor == other.isAskedFor ? entryCount < other.entryCount : isAskedFor
        }
    }

    private struct Item {
        var shard: ShardIndex
        /// How often another one was chosen since it came or was chosen itself.
        var passedOverCount = 0
    }

    /// A shard that was passed over this often comes next, whatever its rank.
    static let patience = 32

    private var items: [Item] = []
    /// The shard that is being applied; `nil` when one is to be chosen.
    package private(set) var current: ShardIndex?
    /// What it has cost since it was chosen.
    private var spent = 0

    package init() {}

    package var isEmpty: Bool { items.isEmpty }
    package var shards: [ShardIndex] { items.map(\.shard) }

    /// Adds a shard, which must not be there.
    package mutating func add(_ shard: ShardIndex) { items.append(Item(shard: shard)) }

    package mutating func remove(_ shard: ShardIndex) {
        items.removeAll { $0.shard == shard }
        if current == shard { current = nil }
    }

    /// Makes another shard the current one: the first by rank, unless one was passed over too often.
    ///
    /// - Parameter ranks: Those of ``shards``.
    /// - Returns: The shard; `nil` when there is none.
    package mutating func choose(by ranks: [Rank]) -> ShardIndex? {
        guard var chosen = items.indices.first else { return nil }
        for index in items.indices
        where items[index].passedOverCount > items[chosen].passedOverCount {
            chosen = index
        }
        if items[chosen].passedOverCount < Self.patience {
            for index in items.indices where ranks[index].precedes(ranks[chosen]) {
                chosen = index
            }
        }
        for index in items.indices { items[index].passedOverCount += 1 }
        items[chosen].passedOverCount = 0
        spent = 0
        current = items[chosen].shard
        return current
    }

    /// Notes what the current shard has cost; past `limit` another one may be chosen.
    package mutating func spend(_ cost: Int, limit: Int) {
        spent += cost
        if spent >= limit { current = nil }
    }
}
