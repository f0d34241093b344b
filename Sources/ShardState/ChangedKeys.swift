import Keyspace
import Primitives

/// The keys that writes have changed and somebody may wait for, by what stands for them in a ``BlockedClientQueue``; each once,
/// in the order of their last changes.
package struct ChangedKeys {
    package private(set) var hashes = SmallArray<UInt64>()
    /// A database whose keys all went at once.
    package private(set) var emptied: DatabaseID?

    package var isEmpty: Bool { hashes.isEmpty && emptied == nil }

    package init() {}

    package init(_ hashes: [UInt64]) { self.hashes = SmallArray(Self.distinct(hashes)) }

    /// All keys of a database.
    package init(of database: DatabaseID) { emptied = database }

    /// - Parameters:
    ///   - changes: What a keyspace has changed.
    ///   - database: Whose it is.
    ///   - mayWait: Whether somebody may wait for a key.
    package init(
        _ changes: borrowing KeyChanges, in database: DatabaseID, where mayWait: (UInt64) -> Bool
    ) {
        var all = SmallArray<UInt64>()
        changes.forEach { kind, key in
            // Nobody can be served because a key will end at another time.
            guard kind != .deadline else { return }
            let hash = BlockedClientQueue.hash(of: key, in: database)
            if all.last != hash, mayWait(hash) { all.append(hash) }
        }
        hashes = all.count > 1 ? SmallArray(Self.distinct(all.reversed()).reversed()) : all
        if changes.haveRemovedAll { emptied = database }
    }

    /// Adds those that aren't among these from `start` on.
    package mutating func append(_ others: ChangedKeys, from start: Int = 0) {
        guard others.hashes.count < 16 else {
            hashes = SmallArray(
                hashes[..<start] + Self.distinct(Array(hashes[start...]) + others.hashes))
            return
        }
        for hash in others.hashes
        where !(start..<hashes.count).contains(where: { hashes[$0] == hash }) {
            hashes.append(hash)
        }
    }

    /// The same hashes without those that have come before.
    private static func distinct(_ hashes: [UInt64]) -> [UInt64] {
        guard hashes.count > 1 else { return hashes }
        let sorted = hashes.indices.sorted { (hashes[$0], $0) < (hashes[$1], $1) }
        var isFirst = [Bool](repeating: true, count: hashes.count)
        for (one, next) in zip(sorted, sorted.dropFirst()) where hashes[one] == hashes[next] {
            isFirst[next] = false
        }
        return hashes.indices.filter { isFirst[$0] }.map { hashes[$0] }
    }
}
