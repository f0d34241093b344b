/// Stands for a key among the replicas of its shard, which have the same hashes: the number of its table, and the high 32 and
/// the low 16 bits of its hash. Two keys may have the same. Written to the log.
package struct KeyPrint: Equatable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    fileprivate init(table: Int, hash: UInt64) {
        rawValue = UInt64(table) << 48 | (hash >> 32) << 16 | hash & 0xFFFF
    }

    var table: Int { Int(rawValue >> 48) }
    /// What is known of the hash; that is enough to find the key's bucket.
    fileprivate var hash: UInt64 { (rawValue >> 16) << 32 | rawValue & 0xFFFF }
}

/// Where a walk is that goes round and round through the keys of a keyspace. Keys that move meanwhile may be left out of a round.
package struct KeyHand: Sendable {
    var table = 0
    /// In that table; or the place in the heap of deadlines.
    var bucket = 0

    package init() {}
}

extension Keyspace {
    func print(of entry: Entry) -> KeyPrint {
        KeyPrint(table: table(of: entry), hash: entry.hash(secret: hashSecret))
    }

    /// A key that has the print and meets a condition.
    func find(_ print: KeyPrint, where matches: (Entry) -> Bool) -> Entry? {
        guard print.table < tables.count else { return nil }
        return tables[print.table].first(near: print.hash) {
            KeyPrint(table: print.table, hash: $0.hash(secret: hashSecret)) == print && matches($0)
        }
    }

    /// Moves a hand over a few buckets, and calls `visit` with their keys.
    ///
    /// - Returns: Whether the hand is at the beginning of the next round.
    func advance(_ hand: inout KeyHand, visit: (Entry) -> Void) -> Bool {
        while hand.table < tables.count, hand.bucket >= tables[hand.table].bucketCount {
            (hand.table, hand.bucket) = (hand.table + 1, 0)
        }
        guard hand.table < tables.count else {
            hand = KeyHand()
            return true
        }
        let table = tables[hand.table]
        let buckets = hand.bucket..<min(hand.bucket + 32, table.bucketCount)
        table.forEach(ofBuckets: buckets) { $0.prefetch() }
        table.forEach(ofBuckets: buckets, visit)
        hand.bucket = buckets.upperBound
        return false
    }
}
