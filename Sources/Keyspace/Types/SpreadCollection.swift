/// A list, set or sorted set that is too large for its key's entry.
struct SpreadCollection: ~Copyable {
    var elements: BlockTree
    /// Only a sorted set has one.
    var index = Box<MemberIndex>()
    /// Allocated for a set's first member with a deadline. It stays, because a snapshot may be walking it.
    var deadlines = Box<MemberDeadlines>()

    init(_ type: ValueType, secret: UInt64) {
        // Lists change at their ends; in the others each change moves half a block.
        elements = BlockTree(blockByteCount: type == .list ? 4096 : 1024)
        if type == .sortedSet { index = Box(MemberIndex(secret: secret)) }
    }

    /// What is only to be freed.
    init(cutOff: consuming BlockTree) { elements = cutOff }

    var hasStaleRows: Bool { !index.isEmpty && index.value.hasStaleRows(for: elements) }

    /// About how much memory it takes, by its counts alone.
    func byteCount(as type: ValueType) -> Int {
        var sum = elements.totals
        if !index.isEmpty { sum += index.value.rows.totals }
        let slotByteCount = type == .list ? 2 : 9
        // Blocks that are split in the middle stay less full than those of a list.
        let percent = type == .list ? 112 : type == .set ? 133 : 143
        return MemoryLayout<Self>.size + (sum.payloadByteCount + sum.count * slotByteCount)
            * percent / 100 + (deadlines.isEmpty ? 0 : deadlines.value.byteCount)
    }

    /// The same, by a look at its blocks.
    var memoryByteCount: Int {
        MemoryLayout<Self>.size + elements.memoryByteCount
            + (index.isEmpty ? 0 : index.value.rows.memoryByteCount)
            + (deadlines.isEmpty ? 0 : deadlines.value.memoryByteCount)
    }

    /// When the first member of a set expires.
    var earliestDeadline: Int64 { deadlines.isEmpty ? Entry.noDeadline : deadlines.value.earliest }

    /// When the last member of a set expires; ``Entry/noDeadline`` if one never does.
    var end: Int64 {
        deadlines.isEmpty || deadlines.value.count < elements.count
            ? Entry.noDeadline : deadlines.value.latest
    }

    mutating func setDeadline(_ deadline: Int64, of member: Span<UInt8>) {
        if deadlines.isEmpty { deadlines = Box(MemberDeadlines()) }
        deadlines.value.set(deadline, of: member)
    }

    mutating func insert(_ order: UInt64, _ element: Span<UInt8>, at position: Int) {
        if index.isEmpty { return elements.insert(order, element, at: position) }
        index.value.insert(order, element, at: position, into: &elements)
    }

    mutating func remove(at positions: Range<Int>) {
        if index.isEmpty { return elements.remove(at: positions) }
        index.value.remove(at: positions, from: &elements)
    }

    /// See ``MemberIndex/mayUpdateInPlace(for:)``.
    var mayUpdateInPlace: Bool { index.value.mayUpdateInPlace(for: elements) }

    mutating func updateRow(of member: Span<UInt8>, to order: UInt64) {
        index.value.update(member, to: order, in: elements)
    }

    mutating func sweep(limit: Int) { index.value.sweep(limit: limit, of: elements) }

    /// See ``BlockTree/freeSome(limit:)``.
    mutating func freeSome(limit: Int) -> Int {
        let freed = elements.freeSome(limit: limit)
        if !deadlines.isEmpty { return freed + deadlines.value.freeSome(limit: limit - freed) }
        return index.isEmpty ? freed : freed + index.value.rows.freeSome(limit: limit - freed)
    }
}
