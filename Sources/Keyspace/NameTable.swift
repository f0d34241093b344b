import Primitives

/// A map from names, such as those of channels, that is asked without a copy of the name. Its order depends on nothing but
/// what was added and removed.
///
/// - Complexity: O(1) on average for a look-up, an insertion or a removal.
package struct NameTable<Value> {
    package struct Item {
        package let name: [UInt8]
        fileprivate let hash: UInt64
        package var value: Value
    }

    /// A removal moves the last one into the gap.
    package private(set) var items: [Item] = []
    /// Open addressing: indices of ``items``, or -1. At most half are used.
    private var buckets: [Int32] = []

    package init() {}

    package var count: Int { items.count }
    package var isEmpty: Bool { items.isEmpty }

    package subscript(valueAt index: Int) -> Value {
        _read { yield items[index].value }
        _modify { yield &items[index].value }
    }

    /// Where in ``items`` the name is.
    package func index(of name: Span<UInt8>) -> Int? {
        guard !items.isEmpty else { return nil }
        let hash = Self.hash(of: name)
        var bucket = first(for: hash)
        while buckets[bucket] >= 0 {
            let index = Int(buckets[bucket])
            if items[index].hash == hash {
                let known = items[index].name
                if known.span.isSame(as: name) { return index }
            }
            bucket = next(after: bucket)
        }
        return nil
    }

    /// Adds a name unless it is there.
    ///
    /// - Returns: Where it is, and whether it is new.
    @discardableResult
    package mutating func insert(
        _ name: Span<UInt8>, _ value: @autoclosure () -> Value
    ) -> (index: Int, isNew: Bool) {
        if let index = index(of: name) { return (index, false) }
        items.append(Item(name: [UInt8](copying: name), hash: Self.hash(of: name), value: value()))
        if items.count * 2 > buckets.count {
            rebuild(bucketCount: max(8, buckets.count * 2))
        } else {
            link(items.count - 1)
        }
        return (items.count - 1, true)
    }

    @discardableResult
    package mutating func remove(_ name: Span<UInt8>) -> Value? {
        index(of: name).map { remove(at: $0).value }
    }

    @discardableResult
    package mutating func remove(at index: Int) -> Item {
        unlink(bucket(of: index))
        let last = items.count - 1
        if index != last {
            buckets[bucket(of: last)] = Int32(index)
            items.swapAt(index, last)
        }
        let item = items.removeLast()
        if buckets.count > 64, items.count * 16 < buckets.count {
            items = items.map { $0 }
            rebuild(bucketCount: buckets.count / 4)
        }
        return item
    }

    package mutating func removeAll(where condition: (Item) -> Bool) {
        for index in items.indices.reversed() where condition(items[index]) { remove(at: index) }
    }

    private static func hash(of name: Span<UInt8>) -> UInt64 {
        Entry.hash(of: name, secret: UInt64(DatabaseID.sharded.rawValue))
    }

    private func first(for hash: UInt64) -> Int {
        Int(truncatingIfNeeded: hash) & (buckets.count - 1)
    }

    private func next(after bucket: Int) -> Int { (bucket + 1) & (buckets.count - 1) }

    private func bucket(of index: Int) -> Int {
        var bucket = first(for: items[index].hash)
        while buckets[bucket] != index { bucket = next(after: bucket) }
        return bucket
    }

    private mutating func link(_ index: Int) {
        var bucket = first(for: items[index].hash)
        while buckets[bucket] >= 0 { bucket = next(after: bucket) }
        buckets[bucket] = Int32(index)
    }

    /// Empties a bucket, and moves up those behind it that would not be found any more (Knuth, algorithm 6.4 R).
    private mutating func unlink(_ bucket: Int) {
        var (gap, other) = (bucket, next(after: bucket))
        let mask = buckets.count - 1
        while buckets[other] >= 0 {
            let wanted = first(for: items[Int(buckets[other])].hash)
            if (other - wanted) & mask >= (other - gap) & mask {
                buckets[gap] = buckets[other]
                gap = other
            }
            other = next(after: other)
        }
        buckets[gap] = -1
    }

    private mutating func rebuild(bucketCount: Int) {
        buckets = Array(repeating: -1, count: bucketCount)
        for index in items.indices { link(index) }
    }
}
