import Keyspace
import Primitives

/// How much of the ``QueueReserve`` the keys of each name prefix have taken on one shard. It replaces a list of the names that workers write.
///
/// A prefix may grow while it has taken less than is still free, so one flood of keys gets half of the reserve, and none gets all
/// (the dynamic threshold of Choudhury and Hahne, 1998). A worker's records stay small, because it removes them again.
///
/// Invariants:
/// - There are at most ``familyLimit`` prefixes, each with at most ``keyLimit`` keys that are still measured.
/// - A flood of one prefix displaces no key of another.
package struct ReserveShares {
    /// The bytes that a write's keys and their like have taken.
    package struct Taken {
        package var onShard = 0
        /// An estimate for all shards of a node.
        package var onNode = 0

        package init() {}
    }

    private struct TrackedKey {
        let name: [UInt8]
        /// Its size before its first write in the reserve.
        let baseline: Int
        var growth: Int
        /// Its last write, until which ``growth`` is an estimate.
        var operation: UInt64
        /// A long queue's growth counts only for itself: it must not stop the small writes beside it, such as the list of queues.
        var isLongQueue = false

        var sharedGrowth: Int { isLongQueue ? 0 : growth }
    }

    /// The keys of a database that have one prefix.
    private struct Family {
        let database: DatabaseID
        let name: FamilyName
        /// The least recently written first.
        var keys: [TrackedKey] = []
        /// Of the keys that are no longer measured.
        var settled = 0

        var growth: Int { keys.reduce(settled) { $0 + $1.sharedGrowth } }
    }

    /// Hashes of a key's prefix, which ends at the last separator before its first digit, and of that prefix's first part.
    private struct FamilyName: Equatable {
        let prefix: UInt64
        let firstPart: UInt64

        init(of key: Span<UInt8>, in database: DatabaseID) {
            var (first, last, end) = (Int?.none, Int?.none, 0)
            while end < key.count, !(0x30...0x39).contains(key[end]) {
                let isLetter = (0x61...0x7A).contains(key[end] | 0x20)
                end += 1
                guard !isLetter else { continue }
                last = end
                if first == nil, end > 1 { first = end }
            }
            // A single word is its own prefix, and a bare identifier has none.
            let count = last ?? (end == key.count ? end : 0)
            let salt = UInt64(database.rawValue)
            prefix = Keyspace.hash(of: key.extracting(first: count)) &+ salt
            firstPart = Keyspace.hash(of: key.extracting(first: first ?? count)) &+ salt
        }
    }

    private static var familyLimit: Int { 32 }
    private static var keyLimit: Int { 32 }

    private var families: [Family] = []
    /// The growth of the families that were displaced, by their first part. Names such as `user:alice:cart` have a family each.
    private var displaced = SortedMap<UInt64, Int>()

    package init() {}

    package var isEmpty: Bool { families.isEmpty }

    /// The most that the family of one of the keys has taken. `shardCount` says on how many shards of a node a key's family has grown alike.
    package func taken(
        by keys: [[UInt8]], in database: DatabaseID, shardCount: (Span<UInt8>) -> Int
    )
        -> Taken
    {
        var most = Taken()
        for key in keys {
            let name = FamilyName(of: key.span, in: database)
            let family = families.first { $0.name == name }
            let tracked = family?.keys.first { $0.name == key }
            let own = tracked?.growth ?? 0
            let others =
                (family?.growth ?? 0) - (tracked?.sharedGrowth ?? 0)
                + (displaced[name.firstPart] ?? 0)
            most.onShard = max(most.onShard, own + others)
            most.onNode = max(most.onNode, own + others * shardCount(key.span))
        }
        return most
    }

    /// Counts a write of `byteCount` bytes, which is about to become `operation` of the shard's log. `size` returns a key's present size.
    package mutating func charge(
        _ byteCount: Int, to keys: [[UInt8]], in database: DatabaseID, operation: UInt64,
        size: (Span<UInt8>) -> Int
    ) {
        for key in keys {
            let index = index(of: FamilyName(of: key.span, in: database), in: database)
            var tracked =
                families[index].keys.firstIndex { $0.name == key }
                .map { families[index].keys.remove(at: $0) }
                ?? TrackedKey(name: key, baseline: size(key.span), growth: 0, operation: 0)
            tracked.growth += byteCount / keys.count
            tracked.operation = operation
            if families[index].keys.count == Self.keyLimit {
                families[index].settled += families[index].keys.removeFirst().sharedGrowth
            }
            families[index].keys.append(tracked)
        }
        assert(families.count <= Self.familyLimit, "\(families.count) families of keys")
    }

    /// Replaces the estimates of applied writes by what their keys have really gained or lost. It forgets the databases that don't use the reserve.
    package mutating func measure(
        through operation: UInt64, usesReserve: (DatabaseID) -> Bool,
        size: (Span<UInt8>, DatabaseID) -> (byteCount: Int, isLongQueue: Bool)
    ) {
        families.removeAll { !usesReserve($0.database) }
        if families.isEmpty { displaced.removeAll() }
        for index in families.indices {
            for position in families[index].keys.indices {
                let key = families[index].keys[position]
                guard key.operation <= operation, case let name = key.name else { continue }
                let (byteCount, isLongQueue) = size(name.span, families[index].database)
                families[index].keys[position].growth = byteCount - key.baseline
                families[index].keys[position].isLongQueue = isLongQueue
            }
        }
    }

    private mutating func index(of name: FamilyName, in database: DatabaseID) -> Int {
        if let index = families.firstIndex(where: { $0.name == name }) { return index }
        if families.count == Self.familyLimit {
            let growths = families.map(\.growth)
            let smallest = growths.indices.min { growths[$0] < growths[$1] } ?? 0
            displaced[families.remove(at: smallest).name.firstPart, default: 0] += max(
                0, growths[smallest])
            if displaced.count > Self.familyLimit, let least = displaced.min(by: { $0.1 < $1.1 }) {
                displaced[least.0] = nil
            }
        }
        families.append(Family(database: database, name: name))
        return families.count - 1
    }
}
