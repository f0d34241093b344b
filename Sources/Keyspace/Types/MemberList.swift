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
    /// A hash table with linear probing, while a union is built. A slot is 0, or 32 bits of a member's hash followed by its
    /// index plus 1.
    private var slots: [UInt64] = []

    package init() {}

    package var count: Int { items.count }

    /// The bytes of all members.
    ///
    /// - Complexity: O(members).
    package var byteCount: Int { items.reduce(0) { $0 + $1.range.count } }

    /// Adds the members at `positions`, each with the score that `weigh` makes of it and its own score.
    package mutating func append(
        _ positions: Range<Int>, of elements: Elements,
        weigh: (Span<UInt8>, Double) -> Double = { $1 }
    ) {
        elements.forEach(at: positions) { member, score in
            let start = bytes.count
            bytes.append(member)
            items.append(Item(order: 0, score: weigh(member, score), range: start..<bytes.count))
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

    /// Adds a key's members to a list that only this method has filled. For a member that the list has already, `combine` gets
    /// the old score and the weighed new one.
    package mutating func unite(
        with place: borrowing Place, in keyspace: borrowing Keyspace,
        weigh: (Span<UInt8>, Double) -> Double,
        combine: (Double, Double) -> Double
    ) {
        let elements = keyspace.elements(at: place)
        let secret = keyspace.hashSecret
        elements.forEach(at: elements.positions) { member, score in
            if items.count >= slots.count / 4 * 3 { growSlots() }
            let hash = Entry.hash(of: member, secret: secret) >> 32
            let mask = slots.count - 1
            var slot = Int(hash) & mask
            while slots[slot] != 0 {
                let index = Int(slots[slot] & 0xFFFF_FFFF) - 1
                if slots[slot] >> 32 == hash,
                    bytes.span.extracting(items[index].range).isSame(as: member)
                {
                    items[index].score = combine(items[index].score, weigh(member, score))
                    return true
                }
                slot = (slot + 1) & mask
            }
            let start = bytes.count
            bytes.append(member)
            items.append(Item(order: 0, score: weigh(member, score), range: start..<bytes.count))
            slots[slot] = hash << 32 | UInt64(items.count)
            return true
        }
    }

    private mutating func growSlots() {
        var larger = [UInt64](repeating: 0, count: max(64, 2 * slots.count))
        let mask = larger.count - 1
        for used in slots where used != 0 {
            var slot = Int(used >> 32) & mask
            while larger[slot] != 0 { slot = (slot + 1) & mask }
            larger[slot] = used
        }
        slots = larger
    }

    /// Brings them into the order of a set, or of a sorted set. Equal ones keep theirs.
    package mutating func sort(as type: ValueType) {
        slots = []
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
