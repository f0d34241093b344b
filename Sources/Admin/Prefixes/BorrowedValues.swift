import Telemetry

/// Joins the keys that requests would borrow with the sizes that the scan finds, so that one large value among small ones counts.
///
/// Invariant: it keeps at most ``limit`` names of each kind, and drops the least used and the smallest.
struct BorrowedValues {
    private static let limit = 8192
    private static let largeByteCount = 16 << 10

    /// Both by the hash of a name.
    private var uses: [Int: (path: PrefixTree.Path, count: Double)] = [:]
    private var sizes: [Int: Int] = [:]

    mutating func addUse(of name: [UInt8], at path: PrefixTree.Path, count: Double) {
        uses[name.hashValue, default: (path, 0)].count += count
        guard uses.count > Self.limit else { return }
        let kept = uses.sorted { $0.value.count > $1.value.count }.prefix(Self.limit / 2)
        uses = Dictionary(uniqueKeysWithValues: kept.map { ($0.key, $0.value) })
    }

    mutating func add(_ key: KeySamples.StoredKey) {
        guard key.byteCount >= Self.largeByteCount else { return }
        sizes[key.name.hashValue] = key.byteCount
        guard sizes.count > Self.limit else { return }
        let kept = sizes.sorted { $0.value > $1.value }.prefix(Self.limit / 2)
        sizes = Dictionary(uniqueKeysWithValues: kept.map { ($0.key, $0.value) })
    }

    /// Sets each row's borrowed bytes. A key of unknown size has the mean size of its prefix.
    func weigh(_ rows: inout [PrefixTree.Path: PrefixTally]) {
        let shown = Set(rows.keys)
        var known: [PrefixTree.Path: (keyCount: Double, byteCount: Double)] = [:]
        for (name, use) in uses {
            guard let size = sizes[name] else { continue }
            let path = use.path.longestPrefix(in: shown)
            known[path, default: (0, 0)].keyCount += use.count
            known[path, default: (0, 0)].byteCount += use.count * Double(size)
        }
        for (path, tally) in rows {
            let (keyCount, byteCount) = known[path] ?? (0, 0)
            let mean = tally.byteCount / max(1, tally.keyCount)
            rows[path]?.atomicCost.borrowedByteCount =
                byteCount + max(0, tally.atomicCost.borrowedKeyCount - keyCount) * mean
        }
    }
}
