import Primitives
import Telemetry

/// Combines the scans of shards that hold the same mix of prefixes: the home shard alone, or all others.
struct ShardScans {
    private struct Shard {
        let node: NodeID
        /// Without its keys.
        var latest: KeySamples.Scan
        var visitedCount = 0

        var isComplete: Bool {
            latest.isLast && latest.offset + latest.visitedCount == visitedCount
        }
    }

    private(set) var tree = PrefixTree()
    private var shards: [Shard] = []

    var keyCount: Int { sum(\.latest.keyCount) }
    var byteCount: Int { sum(\.latest.byteCount) }
    var slotCount: Int { sum(\.latest.slots.count) }
    var scannedCount: Int {
        sum { min($0.latest.keyCount, $0.isComplete ? .max : $0.visitedCount) }
    }
    /// How many keys each one in ``tree`` stands for.
    var scale: Double { max(1, Double(keyCount) / Double(max(1, scannedCount))) }

    func overlaps(_ part: KeySamples.Scan) -> Bool { index(overlapping: part) != nil }

    /// Only the first scan of a slot counts. Another one, after an election or a split, would count keys twice.
    mutating func add(_ part: KeySamples.Scan, from peer: NodeID, rules: [String]) {
        let index = index(overlapping: part) ?? shards.count
        if index == shards.count {
            shards.append(Shard(node: peer, latest: part))
        } else {
            let last = shards[index].latest
            guard shards[index].node == peer, last.slots == part.slots, !last.isLast,
                part.offset >= last.offset + last.visitedCount
            else { return }
        }
        shards[index].latest = part
        shards[index].latest.keys = []
        shards[index].visitedCount = min(
            shards[index].visitedCount + part.visitedCount, largestQuantity)
        for key in part.keys {
            var tally = PrefixTally(hasCollections: key.isCollection, names: [key.name.hashValue])
            tally.slots = [SlotID(key: key.name.span).rawValue]
            tally.hasHomeKeys = !KeyPrefix.isSpread(key.name, by: rules)
            if key.byteCount > part.byteCount / 200 {
                (tally.outlierCount, tally.outlierByteCount) = (1, Double(key.byteCount))
            } else {
                tally.keyCount = Double(key.weight)
                tally.byteCount = Double(key.weight) * Double(key.byteCount)
            }
            tree.add(tally, at: KeyPrefix.path(of: key.name))
        }
    }

    private func index(overlapping part: KeySamples.Scan) -> Int? {
        shards.firstIndex { $0.latest.slots.overlaps(part.slots) }
    }

    private func sum(_ term: (Shard) -> Int) -> Int {
        shards.reduce(0) { min($0 + term($1), largestQuantity) }
    }
}
