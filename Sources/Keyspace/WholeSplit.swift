import Primitives

/// Gives some keys of a whole database to an empty one, in steps. Meanwhile the keys that stay may be read, and nothing else may be done to
/// either keyspace but to replace or bury it.
package final class WholeSplit {
    /// Where the search continues; `nil` once all leaving keys are found.
    private var cursor: UInt64? = 0
    private var leaving: [Entry] = []
    private var generator = SeededGenerator(seed: 0)

    package init() {}

    /// Works on about `limit` keys, and returns whether the split is complete.
    package func advance(
        from source: inout Keyspace, into heir: inout Keyspace, limit: Int,
        where leaves: (Span<UInt8>) -> Bool
    ) -> Bool {
        precondition(
            !source.walk.isActive && source.isWhole && heir.isWhole, "a split at the wrong time")
        precondition(
            heir.hashSecret == source.hashSecret, "a split into a keyspace of another cluster")
        let (secret, limit) = (source.hashSecret, max(1, limit))
        if cursor == 0 {
            source.dropPartlyRestored()
            // `leaving` holds addresses of entries.
            source.defragmenter = Defragmenter()
            heir.flushedAt = source.flushedAt
            (heir.era, heir.snapshotTime, heir.halfLife) = (
                source.era, source.snapshotTime, source.halfLife
            )
            heir.unsweptKeys = source.unsweptKeys.filter { leaves($0.span) }
        }
        if let start = cursor {
            cursor = source.tables[0].scan(from: start, limit: limit, secret: secret) {
                if leaves($0.key) { leaving.append($0) }
            }
            return false
        }
        for _ in 0..<min(limit, leaving.count) {
            // In hash order, the keys would crowd one end of a resized table, and probing would take quadratic time.
            leaving.swapAt(generator.below(leaving.count), leaving.count - 1)
            let entry = leaving.removeLast()
            let hash = entry.hash(secret: secret)
            source.tables[0].remove(entry, hash: hash, secret: secret)
            source.expiries.remove(entry)
            source.count(entry, for: &heir)
            heir.tables[0].insert(entry, hash: hash, secret: secret)
            heir.expiries.update(entry, hash: hash)
        }
        source.generation += 1
        return leaving.isEmpty
    }
}
