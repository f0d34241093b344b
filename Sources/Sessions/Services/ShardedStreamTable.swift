import Commands
import Keyspace
import Primitives
import ShardState

/// Which streams are sharded, as far as this loop has learnt it from the leaders of their keys.
///
/// A stream may have been deleted since: then its partitions are gone too, and the node learns it from them.
package struct ShardedStreamTable: Sendable {
    private struct Item: Sendable {
        let database: DatabaseID
        let key: [UInt8]
        let sharding: StreamSharding
    }

    /// By hash of the key.
    private var items = SortedMap<UInt64, Item>()
    /// Numbered databases whose home shard has refused a `FLUSHDB`, because it has sharded streams.
    private var refusedFlushes: [DatabaseID] = []
    /// The databases that appear in either list.
    private var databases = DatabaseMask()

    /// All are forgotten when there would be more.
    private static let limit = 4096

    @inline(always)
    package func hasAny(in database: DatabaseID) -> Bool {
        !databases.isEmpty && databases.contains(database)
    }

    package subscript(key: Span<UInt8>, in database: DatabaseID) -> StreamSharding? {
        guard let item = items[BlockedClientQueue.hash(of: key, in: database)],
            item.database == database,
            key.equals(item.key.span)
        else { return nil }
        return item.sharding
    }

    package mutating func learn(_ key: [UInt8], in database: DatabaseID, _ sharding: StreamSharding)
    {
        if items.count >= Self.limit { items.removeAll() }
        items[BlockedClientQueue.hash(of: key.span, in: database)] = Item(
            database: database, key: key, sharding: sharding)
        databases.insert(database)
    }

    package mutating func forget(_ key: Span<UInt8>, in database: DatabaseID) {
        items[BlockedClientQueue.hash(of: key, in: database)] = nil
        findDatabases()
    }

    // MARK: Flushes

    package mutating func noteRefusedFlush(of database: DatabaseID) {
        if !mustScatterFlush(of: database) { refusedFlushes.append(database) }
        databases.insert(database)
    }

    package func mustScatterFlush(of database: DatabaseID) -> Bool {
        refusedFlushes.contains(database)
    }

    package mutating func forgetAll(in database: DatabaseID) {
        for (hash, item) in items where item.database == database { items[hash] = nil }
        refusedFlushes.removeAll { $0 == database }
        findDatabases()
    }

    private mutating func findDatabases() {
        databases = DatabaseMask()
        for item in items.values { databases.insert(item.database) }
        for database in refusedFlushes { databases.insert(database) }
    }
}
