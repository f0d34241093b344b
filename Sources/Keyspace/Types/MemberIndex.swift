/// Finds the score of a large sorted set's member. It follows from the elements, and is no part of the state.
///
/// A tree has a row for each member. Its key is 32 bits of the member's hash, and a number that tells rows with the same bits
/// apart. So it grows without a pause, and a walk by the hashes meets each member that stays (`ZSCAN`).
///
/// A row holds a ``ShortOrder`` and a ``Label``. A long member's label is only a prefix that sorts behind the preceding member of the
/// same score, so a search for both leads to it. Rows with the same hash have whole members: a stale one could lead to the other's.
///
/// When many elements are cut out at once their rows stay. Until ``sweep(limit:of:)`` has removed these stale rows, each row is
/// checked against the elements before it counts.
struct MemberIndex: ~Copyable {
    /// The byte that precedes a row's part of its member. An empty prefix has none.
    private enum Label: UInt8 {
        case whole, prefix
    }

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
        let (order, rest) = (ShortOrder.read(row), ShortOrder.skip(row))
        let label = rest.extracting(min(1, rest.count)..<rest.count)
        if Self.isWhole(rest) {
            if hasStaleRows(for: elements), !elements.search(order, label).isFound { return false }
            return visit(label)
        }
        let position =
            label.isEmpty
            ? elements.position(ofOrder: order) : elements.search(order, label).position
        guard position < elements.count, elements.key(at: position).high == order else {
            return false
        }
        let member = elements.payload(at: position)
        guard hash(of: member) == key.high else { return false }
        return visit(member)
    }

    private static func isWhole(_ label: Span<UInt8>) -> Bool {
        !label.isEmpty && label[0] == Label.whole.rawValue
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
        setRow(row.key, order, member, .whole)
    }

    /// Adds a member to the elements, which don't have it, and its row.
    mutating func insert(
        _ order: UInt64, _ member: Span<UInt8>, at position: Int, into elements: inout BlockTree
    ) {
        if hasLongMembers, position < elements.count, elements.key(at: position).high == order {
            lengthenPrefix(of: elements.payload(at: position), behind: member, in: elements)
        }
        var free = BlockTreeKey(hash(of: member), 0)
        // Such a row would count again if it was this member's.
        var stale: [BlockTreeKey] = []
        var live: [BlockTreeKey] = []
        rows.forEach(in: free...BlockTreeKey(free.high, .max)) { key, row in
            if resolve(key, row, in: elements) { live.append(key) } else { stale.append(key) }
            return true
        }
        for key in stale { rows.remove(key) }
        for key in live {
            var other: (order: UInt64, member: [UInt8]) = (0, [])
            read(key, in: elements) { other = ($0, [UInt8](copying: $1)) }
            let name = other.member
            setRow(key, other.order, name.span, .whole)
            free.low = key.low + 1
        }
        if member.count < Self.longByteCount || !live.isEmpty {
            setRow(free, order, member, .whole)
        } else {
            hasLongMembers = true
            var length = 0
            if position > 0, elements.key(at: position - 1).high == order {
                length = Self.prefixLength(of: member, behind: elements.payload(at: position - 1))
            }
            setRow(free, order, member.extracting(0..<length), .prefix)
        }
        elements.insert(order, member, at: position)
    }

    /// The length of the shortest prefix of `member` that sorts behind `earlier`.
    private static func prefixLength(of member: Span<UInt8>, behind earlier: Span<UInt8>) -> Int {
        var count = 0
        while count < earlier.count, member[count] == earlier[count] { count += 1 }
        return count + 1
    }

    /// Keeps a member's row leading to it when `earlier` is inserted before it with the same score.
    private mutating func lengthenPrefix(
        of member: Span<UInt8>, behind earlier: Span<UInt8>, in elements: borrowing BlockTree
    ) {
        guard member.count >= Self.longByteCount else { return }
        guard let (key, order) = find(member, in: elements) else {
            preconditionFailure("a member of \(elements.count) has no row")
        }
        let length = Self.prefixLength(of: member, behind: earlier)
        var isEnough = false
        rows.forEach(in: key...key) { _, row in
            let label = ShortOrder.skip(row)
            isEnough = Self.isWhole(label) || label.count > length
            return false
        }
        if !isEnough { setRow(key, order, member.extracting(0..<length), .prefix) }
    }

    private mutating func setRow(
        _ key: BlockTreeKey, _ order: UInt64, _ part: Span<UInt8>, _ label: Label
    ) {
        var row = PackedBytes(capacity: 64)
        let short = ShortOrder(order)
        row.append(short.bytes)
        if label == .whole || !part.isEmpty {
            row.append(label.rawValue)
            row.append(part)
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
