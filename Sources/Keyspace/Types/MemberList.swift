import Primitives

/// Copies of members with their scores: what a union or an intersection comes to, before it is answered or stored.
package struct MemberList: ~Copyable {
    fileprivate struct Item {
        var order: UInt64
        var score: Double
        var range: Range<Int>
    }

    fileprivate var bytes = PackedBytes(capacity: 256)
    fileprivate var items: [Item] = []

    package init() {}

    package var count: Int { items.count }

    /// Adds the members at `positions`, each with the score that `weigh` makes of its own.
    package mutating func append(
        _ positions: Range<Int>, of elements: Elements, weigh: (Double) -> Double = { $0 }
    ) {
        elements.forEach(at: positions) { member, score in
            let start = bytes.count
            bytes.append(member)
            items.append(Item(order: 0, score: weigh(score), range: start..<bytes.count))
            return true
        }
    }

    package func forEach(_ visit: (Span<UInt8>, Double) -> Void) {
        for item in items { visit(bytes.span.extracting(item.range), item.score) }
    }

    /// Gives the members from `start` on the score that `transform` answers, and drops those for which it has none.
    package mutating func update(from start: Int, _ transform: (Span<UInt8>, Double) -> Double?) {
        var end = start
        for index in start..<items.count {
            var item = items[index]
            guard let score = transform(bytes.span.extracting(item.range), item.score) else {
                continue
            }
            item.score = score
            items[end] = item
            end += 1
        }
        items.removeLast(items.count - end)
    }

    /// Makes one of equal members; `combine` gets their scores in the order in which they were appended.
    package mutating func unite(_ combine: (Double, Double) -> Double) {
        sort(as: .set)
        var end = 0
        for index in items.indices {
            let item = items[index]
            if end > 0, items[end - 1].order == item.order, compare(items[end - 1], item) == 0 {
                items[end - 1].score = combine(items[end - 1].score, item.score)
            } else {
                items[end] = item
                end += 1
            }
        }
        items.removeLast(items.count - end)
    }

    /// Brings them into the order of a set, or of a sorted set. Equal ones keep theirs.
    package mutating func sort(as type: ValueType) {
        var sorted: [Item] = []
        swap(&sorted, &items)
        for index in sorted.indices {
            sorted[index].order =
                type == .set
                ? ElementOrder.of(member: bytes.span.extracting(sorted[index].range))
                : ElementOrder.of(score: sorted[index].score)
        }
        sorted.sort { $0.order == $1.order ? compare($0, $1) < 0 : $0.order < $1.order }
        items = sorted
    }

    private func compare(_ one: Item, _ other: Item) -> Int {
        bytes.span.extracting(one.range).order(to: bytes.span.extracting(other.range))
    }
}

extension Keyspace {
    /// Makes a set or sorted set of members, no two of them equal, in the place of whatever the key has.
    package mutating func store(
        _ members: inout MemberList, as type: ValueType, of key: Span<UInt8>, at place: inout Place
    ) {
        members.sort(as: type)
        remove(&place)
        for (position, item) in members.items.enumerated() {
            insert(
                item.order, members.bytes.span.extracting(item.range), at: position, type, of: key,
                at: &place)
        }
    }
}
