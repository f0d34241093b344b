/// The entries with a deadline, their own or a field's, the earliest first: a heap of four children a node whose entries
/// know their place.
///
/// An item's deadline may be earlier than when its entry is due: a deadline that moves later leaves the item
/// where it is until it comes to the top, so refreshing a TTL costs nothing. Items with equal
/// deadlines are ordered by key, which makes the order of removal a function of what is in the
/// keyspace.
///
/// Behind all others come the entries without a deadline that are listed nevertheless: see ``Entry/isListed``.
struct ExpiryHeap {
    private struct Item {
        var deadline: Int64
        var word: UInt64
    }

    static var itemByteCount: Int { MemoryLayout<Item>.stride }

    private var items: [Item] = []
    /// How many items were ever moved back since their deadline had moved later.
    private(set) var postponedCount = 0
    /// How many items have no deadline.
    private var endlessCount = 0

    init() {}

    /// How many entries have a deadline.
    var count: Int { items.count - endlessCount }
    /// With those that have none.
    var placeCount: Int { items.count }

    /// No entry's deadline is earlier; `nil` when none has one.
    var earliestDeadline: Int64? { count > 0 ? items.first?.deadline : nil }

    /// The sum of some of the deadlines, spread evenly over the heap, and how many they are.
    ///
    /// - Complexity: O(`limit`).
    func sampleDeadlines(limit: Int) -> (sum: Double, count: Double) {
        var (sum, count) = (0.0, 0.0)
        for index in stride(from: 0, to: items.count, by: max(1, items.count / limit)) {
            guard let due = Entry(word: items[index].word)?.due, due != Entry.noDeadline else {
                continue
            }
            sum += Double(due)
            count += 1
        }
        return (sum, count)
    }

    /// Calls `visit` with the entries at the places of the heap from `start` on, with or without a deadline.
    ///
    /// - Parameters:
    ///   - start: A place.
    ///   - budget: Lowered by what `visit` returns, until nothing is left.
    ///   - visit: Returns what it has cost.
    /// - Returns: Where the next ones are; `nil` behind the last.
    func forEach(from start: Int, budget: inout Int, _ visit: (Entry) -> Int) -> Int? {
        var index = start
        while index < items.count, budget > 0 {
            if let entry = Entry(word: items[index].word) { budget -= visit(entry) }
            index += 1
        }
        return index < items.count ? index : nil
    }

    /// Takes note of a deadline of `entry`, or of a field of it, that has just been set.
    mutating func update(_ entry: Entry, hash: @autoclosure () -> UInt64) {
        let index = entry.expiryIndex
        if index == Entry.notInHeap {
            guard entry.due != Entry.noDeadline || entry.isListed else { return }
            precondition(items.count < Int(Entry.notInHeap), "\(items.count) deadlines")
            if entry.due == Entry.noDeadline { endlessCount += 1 }
            items.append(Item(deadline: entry.due, word: entry.word(hash: hash())))
            raise(from: items.count - 1)
        } else if entry.due < items[Int(index)].deadline {
            if items[Int(index)].deadline == Entry.noDeadline { endlessCount -= 1 }
            items[Int(index)].deadline = entry.due
            raise(from: Int(index))
        }
    }

    /// `replacement` stands for `entry` from now on.
    mutating func replace(_ entry: Entry, with replacement: Entry, hash: UInt64) {
        let index = entry.expiryIndex
        replacement.expiryIndex = index
        if index != Entry.notInHeap { items[Int(index)].word = replacement.word(hash: hash) }
    }

    mutating func remove(_ entry: Entry) {
        let index = entry.expiryIndex
        guard index != Entry.notInHeap else { return }
        removeItem(at: Int(index))
    }

    mutating func removeAll() {
        items = []
        endlessCount = 0
    }

    /// The entry at a place of the heap.
    subscript(index: Int) -> Entry {
        guard let entry = Entry(word: items[index].word) else {
            preconditionFailure("an item without an entry")
        }
        return entry
    }

    /// The entry that is due first, if that is at most `time`, and if it is found before `budget` is used up: each item costs 1.
    mutating func first(dueBy time: Int64, budget: inout Int) -> Entry? {
        while budget > 0, let deadline = earliestDeadline, deadline <= time {
            budget -= 1
            let (item, entry) = (items[0], self[0])
            let due = entry.due
            if due == item.deadline { return entry }
            if due == Entry.noDeadline, !entry.isListed {
                removeItem(at: 0)
            } else {
                if due == Entry.noDeadline { endlessCount += 1 }
                items[0].deadline = due
                lower(from: 0)
                postponedCount += 1
            }
        }
        return nil
    }

    /// Prefetches up to 64 streams that share the earliest deadline, as those of one batch of writes do.
    func prefetchFirstStreams() {
        guard let deadline = earliestDeadline else { return }
        var places = InlineArray<64, Int>(repeating: 0)
        var (count, next) = (1, 0)
        while next < count {
            let firstChild = places[next] * 4 + 1
            next += 1
            for child in firstChild..<firstChild + 4
            where child < items.count && count < places.count && items[child].deadline == deadline {
                self[child].prefetch()
                places[count] = child
                count += 1
            }
        }
        for step in 0...5 {
            for index in 1..<count {
                let entry = self[places[index]]
                guard entry.type == .stream else { continue }
                if step == 0 {
                    _ = entry.prefetchStream(step: 0)
                } else {
                    entry.stream.prefetchDue(step: step)
                }
            }
        }
    }

    // MARK: Order

    private mutating func removeItem(at index: Int) {
        if items[index].deadline == Entry.noDeadline { endlessCount -= 1 }
        Entry(word: items[index].word)?.expiryIndex = Entry.notInHeap
        let moved = items.removeLast()
        guard index < items.count else { return }
        items[index] = moved
        raise(from: index)
        if Entry(word: items[index].word)?.expiryIndex == UInt32(index) { lower(from: index) }
    }

    /// Whether `left` is due before `right`; both are due.
    static func precedes(_ left: Entry, _ right: Entry) -> Bool {
        let (leftDue, rightDue) = (left.due, right.due)
        return leftDue == rightDue ? left.keyPrecedes(right) : leftDue < rightDue
    }

    private func precedes(_ left: Item, _ right: Item) -> Bool {
        if left.deadline != right.deadline { return left.deadline < right.deadline }
        // These are never removed for their deadline, and need no order.
        guard left.deadline != Entry.noDeadline else { return false }
        guard let leftEntry = Entry(word: left.word), let rightEntry = Entry(word: right.word)
        else { preconditionFailure("an item without an entry") }
        return leftEntry.keyPrecedes(rightEntry)
    }

    private mutating func put(_ item: Item, at index: Int) {
        items[index] = item
        Entry(word: item.word)?.expiryIndex = UInt32(index)
    }

    private mutating func raise(from start: Int) {
        let item = items[start]
        var index = start
        while index > 0 {
            let parent = (index - 1) / 4
            guard precedes(item, items[parent]) else { break }
            put(items[parent], at: index)
            index = parent
        }
        put(item, at: index)
    }

    private mutating func lower(from start: Int) {
        let item = items[start]
        var index = start
        while true {
            let firstChild = index * 4 + 1
            guard firstChild < items.count else { break }
            var least = firstChild
            for child in firstChild + 1..<max(min(firstChild + 4, items.count), firstChild + 1)
            where precedes(items[child], items[least]) {
                least = child
            }
            guard precedes(items[least], item) else { break }
            put(items[least], at: index)
            index = least
        }
        put(item, at: index)
    }
}
