import Primitives

/// Which keys an eviction may remove. It is in the log, so all replicas remove the same.
package struct EvictionScope: Equatable, Sendable {
    /// Whether only keys with a deadline may go.
    package var needsDeadline: Bool
    /// Keys stay that an entry of the log behind this one has changed.
    package var unchangedSince: UInt64
    /// A bug that the simulator plants: keys of all types go, and leases.
    package var includesProtectedKeys = false

    package init(needsDeadline: Bool, unchangedSince: UInt64) {
        self.needsDeadline = needsDeadline
        self.unchangedSince = unchangedSince
    }

    /// Whether a key may go at `now`, when no entry behind `last` has changed anything yet. What has ended goes as an expired key.
    func includes(_ entry: Entry, now: Int64, last: UInt64) -> Bool {
        (entry.type.mayBeEvicted || includesProtectedKeys) && entry.end > now
            && (!needsDeadline || entry.deadline != Entry.noDeadline)
            && ((entry.mark?.leaseEnd ?? .min) <= now || includesProtectedKeys)
            && !Entry.mayHaveChanged(entry.version, after: unchangedSince, through: last)
            // A value that is being restored in parts has the complement of its version.
            && !Entry.mayHaveChanged(~entry.version, after: unchangedSince, through: last)
    }
}

/// Removing keys to make room (docs/decisions/0049).
extension Keyspace {
    /// What a key takes in its table, on average.
    static let tableByteCount = 17

    /// What the keys and their values take in memory, with their tables, deadlines, search indexes and outlines.
    package var memoryByteCount: Int {
        byteCountWithTables + ExpiryHeap.itemByteCount * expiries.count + (indexes?.byteCount ?? 0)
            + outlines.byteCount
    }

    /// What one key has of ``memoryByteCount``.
    static func memoryByteCount(of entry: Entry) -> Int {
        accountedByteCount(entry) + tableByteCount
            + (entry.expiryIndex == Entry.notInHeap ? 0 : ExpiryHeap.itemByteCount)
    }

    /// The same by name, for any entry; 0 without one.
    package func storedByteCount(of key: Span<UInt8>) -> Int {
        locate(key, now: .min).entry.map(Self.memoryByteCount(of:)) ?? 0
    }

    /// About what evicting a key frees, with the average key's share of the search indexes.
    func freedByteCount(of entry: Entry) -> Int {
        Self.memoryByteCount(of: entry) + (indexes?.indexByteCount ?? 0) / keyCount
    }

    /// Visits about `limit` keys of a whole database in hash order, each with its share of ``memoryByteCount``.
    ///
    /// - Returns: The hash to continue from; `nil` at the end.
    package func measureKeys(
        from start: UInt64, limit: Int,
        _ visit: (Span<UInt8>, _ byteCount: Int, _ isCollection: Bool) -> Void
    ) -> UInt64? {
        precondition(isWhole, "a sharded keyspace has a table for each slot")
        return tables[0].scan(from: start, limit: limit, secret: hashSecret) { entry in
            let type = entry.type
            visit(
                entry.key, Self.memoryByteCount(of: entry),
                type == .list || type == .set || type == .sortedSet || type == .stream)
        }
    }

    /// No more of ``memoryByteCount`` may go by any policy.
    package var evictableByteCount: Int {
        memoryByteCount - kept.byteCount - Self.tableByteCount * kept.count
    }

    /// No more keys may go by a policy.
    package func evictableCount(by policy: EvictionPolicy) -> Int {
        guard policy != .none else { return 0 }
        let count = policy.needsDeadline ? expiries.evictable.count : keyCount - kept.count
        // A suspended lease is not in the heap.
        return max(0, count - leaseCount)
    }

    /// The version of a key with the print; `nil` if there is none.
    package func version(of print: KeyPrint) -> UInt32? { find(print) { _ in true }?.version }

    /// Whether a key with the print meets a condition.
    package func hasKey(_ print: KeyPrint, where matches: (Span<UInt8>) -> Bool) -> Bool {
        find(print) { matches($0.key) } != nil
    }

    /// Removes the keys with a print that are in the scope.
    ///
    /// - Parameters:
    ///   - print: Of a key that the leader has chosen.
    ///   - scope: What it has gone by.
    ///   - now: The stamp of the present entry of the log.
    ///   - index: That entry's.
    /// - Returns: How many there were.
    package mutating func evict(
        _ print: KeyPrint, within scope: EvictionScope, now: Int64, index: UInt64
    ) -> Int {
        var count = 0
        while var entry = find(print, where: { scope.includes($0, now: now, last: index) }) {
            // Tables differ between replicas, and the order of removals must not.
            while let earlier = find(
                print,
                where: {
                    !$0.isSame(as: entry) && scope.includes($0, now: now, last: index)
                        && $0.hash(secret: hashSecret) < entry.hash(secret: hashSecret)
                })
            {
                entry = earlier
            }
            note(.keyEvicted, dueOf: entry)
            unlink(entry, table: print.table, hash: entry.hash(secret: hashSecret))
            generation += 1
            count += 1
        }
        return count
    }
}
