/// Finds the score of a large sorted set's member. It follows from the elements, and is no part of the state.
///
/// A tree has a row for each member. Its key is 32 bits of the member's hash, and a number that tells rows with the same bits
/// apart. So it grows without a pause, and a walk by the hashes meets each member that stays (`ZSCAN`).
///
/// A row holds a ``ShortOrder``, then a zero and the member. A long member is left out while no other one has its score: the
/// score leads to it.
///
/// When many elements are cut out at once their rows stay. Until ``sweep(limit:of:)`` has removed these stale rows, each row is
/// checked against the elements before it counts.
struct MemberIndex: ~Copyable {
    private static let longByteCount = 40
    /// Up to this many elements are removed one by one, together with their rows.
    static let removedOneByOne = 128

    var rows = BlockTree(blockByteCount: 1024)
    private let secret: UInt64
    /// Whether some row may lack its member.
    private var hasLongMembers = false
    private var sweptTo = BlockTreeKey.first

    init(secret: UInt64) { self.secret = secret }

    func hasStaleRows(for elements: borrowing BlockTree) -> Bool { rows.count > elements.count }

    // MARK: Hot path

    private func hash(of member: Span<UInt8>) -> UInt64 {
        Entry.hash(of: member, secret: secret) >> 32
    }

    /// Calls `visit` with the member of a row, unless the row is stale.
    ///
    /// - Returns: What `visit` returns; `false` for a stale row.
    private func resolve(
        _ key: BlockTreeKey, _ row: Span<UInt8>, in elements: borrowing BlockTree,
        _ visit: (Span<UInt8>) -> Bool = { _ in true }
    ) -> Bool {
        let rest = ShortOrder.skip(row)
        guard rest.isEmpty else {
            let member = rest.extracting(1..<rest.count)
            if hasStaleRows(for: elements), !elements.search(ShortOrder.read(row), member).isFound {
                return false
            }
            return visit(member)
        }
        let order = ShortOrder.read(row)
        let position = elements.position(ofOrder: order)
        guard position < elements.count, elements.key(at: position).high == order else {
            return false
        }
        let member = elements.payload(at: position)
        guard hash(of: member) == key.high else { return false }
        return visit(member)
    }

    /// The row of a member, and the order of its score.
    func find(
        _ member: Span<UInt8>, in elements: borrowing BlockTree
    ) -> (key: BlockTreeKey, order: UInt64)? {
        let hash = hash(of: member)
        var found: (key: BlockTreeKey, order: UInt64)?
        rows.forEach(in: BlockTreeKey(hash, 0)...BlockTreeKey(hash, .max)) { key, row in
            guard resolve(key, row, in: elements, { $0.isSame(as: member) }) else { return true }
            found = (key, ShortOrder.read(row))
            return false
        }
        return found
    }

    /// Loads the block of a member's row.
    func prefetchRow(of member: Span<UInt8>) {
        rows.prefetchBlock(of: BlockTreeKey(hash(of: member), 0), withTotals: false)
    }

    /// Whether a member's new score concerns no other row: each row names its member, and none is stale.
    func mayUpdateInPlace(for elements: borrowing BlockTree) -> Bool {
        !hasLongMembers && !hasStaleRows(for: elements)
    }

    /// Rewrites the row of an existing member, if ``mayUpdateInPlace(for:)``. The caller moves its element afterwards.
    mutating func update(_ member: Span<UInt8>, to order: UInt64, in elements: borrowing BlockTree)
    {
        guard let row = find(member, in: elements) else {
            preconditionFailure("a member of \(elements.count) has no row")
        }
        setRow(row.key, order, member, isNamed: true)
    }

    /// Adds a member to the elements, which don't have it, and its row.
    mutating func insert(
        _ order: UInt64, _ member: Span<UInt8>, at position: Int, into elements: inout BlockTree
    ) {
        var isNamed = member.count < Self.longByteCount
        if !isNamed { hasLongMembers = true }
        if hasLongMembers {
            for other in max(0, position - 1)..<min(position + 1, elements.count)
            where elements.key(at: other).high == order {
                isNamed = true
                let neighbour = elements.payload(at: other)
                guard let row = find(neighbour, in: elements) else { continue }
                setRow(row.key, order, neighbour, isNamed: true)
            }
        }
        var free = BlockTreeKey(hash(of: member), 0)
        // Such a row would count again if it was this member's.
        var stale: [BlockTreeKey] = []
        rows.forEach(in: free...BlockTreeKey(free.high, .max)) { key, row in
            if resolve(key, row, in: elements) { free.low = key.low + 1 } else { stale.append(key) }
            return true
        }
        for key in stale { rows.remove(key) }
        setRow(free, order, member, isNamed: isNamed)
        elements.insert(order, member, at: position)
    }

    private mutating func setRow(
        _ key: BlockTreeKey, _ order: UInt64, _ member: Span<UInt8>, isNamed: Bool
    ) {
        var row = PackedBytes(capacity: 64)
        let short = ShortOrder(order)
        row.append(short.bytes)
        if isNamed {
            row.append(0)
            row.append(member)
        }
        rows.set(key, to: row.span)
    }

    /// Removes elements; of a few, their rows too.
    mutating func remove(at positions: Range<Int>, from elements: inout BlockTree) {
        guard positions.count <= Self.removedOneByOne else { return elements.remove(at: positions) }
        for position in positions.reversed() {
            guard let row = find(elements.payload(at: position), in: elements) else {
                preconditionFailure("member \(position) of \(elements.count) has no row")
            }
            rows.remove(row.key)
            elements.remove(at: position..<position + 1)
        }
    }

    // MARK: Walks

    /// Passes about `count` rows from a hash on, and calls `visit` with their orders and members.
    ///
    /// - Returns: The hash to go on with; 0 at the end.
    func scan(
        from cursor: UInt64, count: Int, in elements: borrowing BlockTree,
        _ visit: (UInt64, Span<UInt8>) -> Void
    ) -> UInt64 {
        var page = ScanPage(count: count)
        rows.forEach(in: BlockTreeKey(cursor, 0) ... .last) { key, row in
            guard page.takes(key.high) else { return false }
            _ = resolve(key, row, in: elements) { member in
                visit(ShortOrder.read(row), member)
                return true
            }
            return true
        }
        return page.next
    }

    /// Like ``scan(from:count:in:_:)``, but independent of stale rows and of the order in which rows were added.
    func page(
        from start: UInt64, count: Int, in elements: borrowing BlockTree,
        _ visit: (UInt64, Span<UInt8>) -> Void
    ) -> UInt64 {
        var page = PageSelection<BlockTreeKey>(
            from: start, count: count, of: elements.count, isBounded: false)
        var last = start
        rows.forEach(in: BlockTreeKey(start, 0) ... .last) { key, row in
            guard page.missingCount > 0 || key.high == last else { return false }
            last = key.high
            if resolve(key, row, in: elements) { page.offer(key, at: key.high) }
            return true
        }
        return page.finish { key in
            var name: [UInt8] = []
            read(key, in: elements) { name = [UInt8](copying: $1) }
            return name
        } visit: { key in
            read(key, in: elements, visit)
        }
    }

    private func read(
        _ key: BlockTreeKey, in elements: borrowing BlockTree,
        _ visit: (UInt64, Span<UInt8>) -> Void
    ) {
        guard let row = rows.find(key) else { preconditionFailure("no row \(key)") }
        let order = ShortOrder.read(row)
        _ = resolve(key, row, in: elements) { member in
            visit(order, member)
            return true
        }
    }

    /// Looks at the next `limit` rows, and removes the stale ones.
    mutating func sweep(limit: Int, of elements: borrowing BlockTree) {
        var page = ScanPage(count: limit)
        var stale: [BlockTreeKey] = []
        rows.forEach(in: sweptTo ... .last) { key, row in
            guard page.takes(key.high) else { return false }
            if !resolve(key, row, in: elements) { stale.append(key) }
            return true
        }
        sweptTo = BlockTreeKey(page.next, 0)
        for key in stale { rows.remove(key) }
    }
}

/// Ends a page of a walk by rising numbers. It can't end among equal ones: a number is all that a cursor says.
struct ScanPage {
    private var rest: Int
    private var last: UInt64?
    /// Where the next page begins; 0 if this one has taken all.
    private(set) var next: UInt64 = 0

    init(count: Int) { rest = count }

    mutating func takes(_ number: UInt64) -> Bool {
        guard rest > 0 || number == last else {
            next = number
            return false
        }
        rest -= 1
        last = number
        return true
    }
}
