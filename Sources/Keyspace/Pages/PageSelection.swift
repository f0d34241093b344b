/// Selects one page of a scan by hash, with a result that doesn't depend on how the elements are stored.
///
/// An element's position is the top 32 bits of its name's hash. The page holds the first `count` elements of a window of
/// positions, ordered by position and name. It never ends between equal positions, which a cursor can't tell apart.
///
/// The caller offers candidates in any order: either all elements, or all up to some position once ``missingCount`` is 0.
struct PageSelection<Item> {
    private static var endPosition: UInt64 { 1 << 32 }
    /// A bounded window holds this many pages on average.
    private static var pagesPerWindow: UInt64 { 16 }

    private let window: Range<UInt64>
    private let count: Int
    private var candidates: [(position: UInt64, item: Item)] = []

    /// - Parameters:
    ///   - start: The first position.
    ///   - count: The page size, at least 1.
    ///   - total: The number of elements in the collection.
    ///   - isBounded: Whether the page ends early in a long range without elements. A hash table needs that, since it visits
    ///     empty buckets too. The bound follows from `total`, because table sizes differ between replicas.
    init(from start: UInt64, count: Int, of total: Int, isBounded: Bool) {
        self.count = min(count, total)
        let start = min(start, Self.endPosition)
        var end = Self.endPosition
        if isBounded, count < total {
            let meanGap = Self.endPosition / UInt64(total) + 1
            end = min(end, start + meanGap * UInt64(count) * Self.pagesPerWindow)
        }
        window = start..<end
        candidates.reserveCapacity(self.count + 4)
    }

    /// How many more candidates it takes to fill the page and to know that another one follows.
    var missingCount: Int { max(0, count + 1 - candidates.count) }

    mutating func offer(_ item: Item, at position: UInt64) {
        if window.contains(position) { candidates.append((position, item)) }
    }

    /// Visits the page in order, and returns the start of the next page, or 0 after the last.
    mutating func finish(name: (Item) -> [UInt8], visit: (Item) -> Void) -> UInt64 {
        candidates.sort {
            guard $0.position == $1.position else { return $0.position < $1.position }
            return name($0.item).lexicographicallyPrecedes(name($1.item))
        }
        let end = candidates.count > count ? candidates[count - 1].position + 1 : window.upperBound
        for candidate in candidates where candidate.position < end { visit(candidate.item) }
        return end == Self.endPosition ? 0 : end
    }
}

extension PageSelection<Entry> {
    /// Offers as many entries of a table as the page needs.
    mutating func offer(from table: EntryTable, secret: UInt64) {
        guard !window.isEmpty else { return }
        var next: UInt64? = window.lowerBound << 32
        while let hash = next, hash >> 32 < window.upperBound {
            // A table of more than 2³² buckets can pause within a position.
            if missingCount == 0, hash << 32 == 0 { return }
            next = table.scan(from: hash, limit: max(missingCount, 1), secret: secret) {
                offer($0, at: $0.hash(secret: secret) >> 32)
            }
        }
    }
}
