import Commands
import Keyspace
import Primitives

/// Which streams are sharded, as far as this loop has learnt it from the leaders of their keys.
///
/// A stream may have been deleted since: then its partitions are gone too, and the node learns it from them.
package struct ShardedStreamTable: Sendable {
    private struct Item: Sendable {
        let key: [UInt8]
        let sharding: StreamSharding
    }

    /// By hash of the key.
    private var items = SortedMap<UInt64, Item>()

    /// All are forgotten when there would be more.
    private static let limit = 4096

    package var isEmpty: Bool { items.isEmpty }

    package subscript(key: Span<UInt8>) -> StreamSharding? {
        guard let item = items[Self.hash(of: key)], key.equals(item.key.span) else { return nil }
        return item.sharding
    }

    package mutating func learn(_ key: [UInt8], _ sharding: StreamSharding) {
        if items.count >= Self.limit { items.removeAll() }
        items[Self.hash(of: key.span)] = Item(key: key, sharding: sharding)
    }

    package mutating func forget(_ key: Span<UInt8>) { items[Self.hash(of: key)] = nil }

    private static func hash(of key: Span<UInt8>) -> UInt64 {
        WaiterQueue.hash(of: key, in: .sharded)
    }
}
