package import Primitives

extension ClusterMetadata {
    /// Each shard's relative share of the keys: 2 if it has not split as often as others, and otherwise 1.
    ///
    /// Splits for the shard count leave two widths. Narrower shards have split for their size or load, and count in full.
    package var shardWidths: SortedMap<GroupID, Int> {
        var counts = SortedMap<GroupID, Int>()
        for shard in shards.keys { counts[shard] = 0 }
        for range in slotTable.ranges { counts[range.shard, default: 0] += range.slots.count }
        let widest = counts.values.max() ?? 0
        let isWide = counts.values.map { 2 * $0 > widest + 1 }
        let areEqual = !isWide.contains(false)
        for index in isWide.indices { counts[valueAt: index] = isWide[index] && !areEqual ? 2 : 1 }
        return counts
    }
}
