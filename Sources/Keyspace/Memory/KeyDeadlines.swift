/// The keys of a keyspace that have a deadline, the earliest first.
///
/// Those of types that may be listed (``Entry/isListed``) have a heap of their own, and so have those that may be evicted: each
/// can be gone through without all others.
struct KeyDeadlines {
    var evictable = ExpiryHeap()
    private var listed = ExpiryHeap()
    private var others = ExpiryHeap()

    var count: Int { evictable.count + listed.count + others.count }
    var postponedCount: Int {
        evictable.postponedCount + listed.postponedCount + others.postponedCount
    }

    /// How many entries the heaps have, with or without a deadline.
    var placeCount: Int { evictable.placeCount + listed.placeCount + others.placeCount }

    /// One of those: heap by heap, each in its order.
    subscript(place place: Int) -> Entry {
        guard place >= evictable.placeCount else { return evictable[place] }
        let rest = place - evictable.placeCount
        return rest < listed.placeCount ? listed[rest] : others[rest - listed.placeCount]
    }

    /// See ``ExpiryHeap/earliestDeadline``.
    var earliestDeadline: Int64? {
        guard count > 0 else { return nil }
        return min(
            evictable.earliestDeadline ?? .max, listed.earliestDeadline ?? .max,
            others.earliestDeadline ?? .max)
    }

    /// About the mean of all deadlines; `nil` where there are none.
    var meanDeadline: Double? {
        let samples = [evictable, listed, others].map { $0.sampleDeadlines(limit: 100) }
        let count = samples.reduce(0) { $0 + $1.count }
        return count > 0 ? samples.reduce(0) { $0 + $1.sum } / count : nil
    }

    private subscript(type: ValueType) -> ExpiryHeap {
        get { type.mayBeEvicted ? evictable : type.mayBeListed ? listed : others }
        _modify {
            if type.mayBeEvicted {
                yield &evictable
            } else if type.mayBeListed {
                yield &listed
            } else {
                yield &others
            }
        }
    }

    /// Takes note of a deadline of `entry`, or of one of its elements, that has just been set, and of whether it is listed.
    mutating func update(_ entry: Entry, hash: @autoclosure () -> UInt64) {
        self[entry.type].update(entry, hash: hash())
    }

    /// `replacement` stands for `entry` from now on. One of another type must be told to ``update(_:hash:)`` besides.
    mutating func replace(_ entry: Entry, with replacement: Entry, hash: UInt64) {
        let (old, new) = (entry.type, replacement.type)
        if old.mayBeListed != new.mayBeListed || old.mayBeEvicted != new.mayBeEvicted {
            remove(entry)
        } else {
            self[old].replace(entry, with: replacement, hash: hash)
        }
    }

    mutating func remove(_ entry: Entry) { self[entry.type].remove(entry) }

    mutating func removeAll() {
        evictable.removeAll()
        listed.removeAll()
        others.removeAll()
    }

    func prefetchFirstStreams() { listed.prefetchFirstStreams() }

    /// The entry that is due first, if that is at most `now`.
    mutating func firstExpired(now: Int64) -> Entry? {
        func earlier(_ one: Entry?, _ other: Entry?) -> Entry? {
            guard let one, let other else { return one ?? other }
            return ExpiryHeap.precedes(one, other) ? one : other
        }
        var budget = Int.max
        let first = earlier(
            evictable.first(dueBy: now, budget: &budget), listed.first(dueBy: now, budget: &budget))
        return earlier(first, others.first(dueBy: now, budget: &budget))
    }

    /// See ``ExpiryHeap/forEach(from:budget:_:)``. Of the entries that may be listed, some aren't.
    func forEachThatMayBeListed(
        from start: Int, budget: inout Int, _ visit: (Entry) -> Int
    ) -> Int? {
        listed.forEach(from: start, budget: &budget, visit)
    }
}
