import BasicContainers
import Primitives

/// What orders the elements of a ``BlockTree``: two numbers, the first counts more.
package struct BlockTreeKey: Comparable, Sendable {
    package var high: UInt64
    package var low: UInt64

    package init(_ high: UInt64, _ low: UInt64) {
        self.high = high
        self.low = low
    }

    static let first = BlockTreeKey(0, 0)
    static let last = BlockTreeKey(.max, .max)

    package static func < (one: Self, other: Self) -> Bool {
        one.high != other.high ? one.high < other.high : one.low < other.low
    }

    /// All bits if this key is before `other`, else none: the borrow of their difference. A search by `<` mispredicts half of its branches.
    @inline(always)
    func mask(ifBefore other: Self) -> Int {
        let borrow = (~low & other.low | ~(low ^ other.low) & (low &- other.low)) &>> 63
        let difference = high &- other.high &- borrow
        return Int(truncatingIfNeeded: ~high & other.high | ~(high ^ other.high) & difference)
            &>> 63
    }
}

/// Elements in the order of their keys, packed into blocks, with a counted tree above them.
///
/// An element is a key, which no other element has, and any bytes (its payload). `BlockTree+Positions.swift` has
/// another way to use it, for lists, sets and sorted sets.
///
/// All blocks, with the copies that a walk needs, are in one list, in order. Those in front of the tree's first
/// one were cut off: they wait to be freed.
///
/// Safe because only the tree reaches its blocks and nodes, and frees each once.
@safe struct BlockTree: ~Copyable {
    /// The capacity of a block that grows no more.
    let fullCapacity: Int
    /// The longest payload that shares a block.
    let largestSharedByteCount: Int

    /// `nil` while there is at most one leaf.
    var root: BlockTreeNode?
    var first: BlockTreeLeaf?
    var last: BlockTreeLeaf?
    /// Of the elements left.
    var totals = BlockTreeTotals()
    /// What was appended to the last leaf since the nodes above it were told.
    var unsettled = BlockTreeTotals()

    var listHead: BlockTreeLeaf?
    var listTail: BlockTreeLeaf?
    /// Nodes cut off with all that is below them, whose nodes are still to be freed.
    var cutOffNodes: BlockTreeNode?
    /// Runs of blocks that were cut out behind the first one. They stay where they are in the list until the walk has ended.
    var cutOutBlocks = UniqueArray<(first: BlockTreeLeaf, last: BlockTreeLeaf)>()
    /// Freed blocks that the C library has yet to sort.
    private var unsortedCount: UInt8 = 0

    /// Other than a block's when the walk has yet to visit it.
    var era: UInt8 = 0
    var isWalking = false
    private let addressOnly = OwnedAddressOnly()
    /// The block that the walk visits next.
    var cursor: BlockTreeLeaf?
    /// How many bytes of the large element at the cursor were visited.
    var visitedByteCount = 0

    /// - Parameter blockByteCount: How large blocks get. The first one begins small and grows.
    init(blockByteCount: Int = 4096) {
        precondition(256...65536 ~= blockByteCount, "blocks of \(blockByteCount) bytes")
        fullCapacity = blockByteCount - Self.allocationByteCount
        largestSharedByteCount = blockByteCount / 4
    }

    deinit {
        var block = listHead
        while let present = block {
            block = present.next
            present.deallocate()
        }
        Self.free(root)
        Self.free(cutOffNodes)
    }

    private static func free(_ list: BlockTreeNode?) {
        var list = list
        while let node = Self.takeNode(from: &list) { node.deallocate() }
    }

    var count: Int { totals.count }
    /// Bytes of all payloads, and 16 for each key: it doesn't depend on where blocks begin.
    var byteCount: Int { totals.payloadByteCount + totals.count * 16 }

    // MARK: Look up

    /// The payload of the element with `key`.
    @_lifetime(borrow self)
    func find(_ key: BlockTreeKey) -> Span<UInt8>? {
        guard let leaf = leaf(for: key) else { return nil }
        let index = leaf.index(notBefore: key)
        guard leaf.hasKey(key, at: index) else { return nil }
        return unsafe _overrideLifetime(leaf.payload(at: index), borrowing: self)
    }

    func has(_ key: BlockTreeKey) -> Bool { find(key) != nil }

    var firstKey: BlockTreeKey? { first.map { $0.key(at: $0.removedCount) } }
    var lastKey: BlockTreeKey? { last.map { $0.key(at: $0.count - 1) } }

    func firstKey(notBefore key: BlockTreeKey) -> BlockTreeKey? {
        guard let leaf = leaf(for: key) else { return nil }
        let index = leaf.index(notBefore: key)
        if index < leaf.count { return leaf.key(at: index) }
        return leaf == last ? nil : self.key(at: position(of: key))
    }

    private func leaf(for key: BlockTreeKey) -> BlockTreeLeaf? {
        guard var node = root else { return first }
        while node.level > 1 { node = node.node(at: node.index(of: key)) }
        return node.leaf(at: node.index(of: key))
    }

    /// Loads the block of `key` and the node above it into the processor's cache. A tree of one block is left alone.
    ///
    /// `withTotals`: whether the element's position will be needed.
    func prefetchBlock(of key: BlockTreeKey, withTotals: Bool) {
        guard var node = root else { return }
        for _ in 1..<node.level { node = node.node(at: node.index(of: key)) }
        node.prefetch(withTotals: withTotals)
        node.leaf(at: node.index(of: key)).prefetch(byteCount: fullCapacity)
    }

    /// How many elements come before `key`.
    func position(of key: BlockTreeKey) -> Int { totals(before: key).count }

    /// How much comes before `key`.
    func totals(before key: BlockTreeKey) -> BlockTreeTotals {
        var totals = BlockTreeTotals()
        guard let first else { return totals }
        var leaf = first
        var next = root
        while let node = next {
            let index = node.index(of: key)
            totals += node.totals(ofFirst: index)
            next = node.level > 1 ? node.node(at: index) : nil
            if next == nil { leaf = node.leaf(at: index) }
        }
        let index = leaf.index(notBefore: key)
        totals += BlockTreeTotals(
            count: index, payloadByteCount: leaf.payloadByteCount(of: 0..<index))
        let removed = 0..<first.removedCount
        totals -= BlockTreeTotals(
            count: removed.count, payloadByteCount: first.payloadByteCount(of: removed))
        return totals
    }

    /// Calls `visit` with the elements of `range` in their order, or from the last to the first, until it
    /// returns false.
    func forEach(
        in range: ClosedRange<BlockTreeKey>, isReversed: Bool = false,
        _ visit: (BlockTreeKey, Span<UInt8>) -> Bool
    ) {
        guard let first else { return }
        guard root != nil else {
            let start = first.index(notBefore: range.lowerBound)
            if start == first.count { return }
            let end = first.index(behind: range.upperBound)
            _ = first.forEach(in: start..<end, isReversed: isReversed, visit)
            return
        }
        var path = BlockTreePath(
            to: isReversed ? range.upperBound : range.lowerBound, root: root, first: first)
        repeat {
            let leaf = path.leaf
            let start = leaf.index(notBefore: range.lowerBound)
            let end = leaf.index(behind: range.upperBound)
            guard leaf.forEach(in: start..<end, isReversed: isReversed, visit),
                isReversed ? start == leaf.removedCount : end == leaf.count
            else { return }
        } while path.move(isReversed: isReversed)
    }

    /// Calls `visit` with the elements from the first on, until it returns false. Within the first block it needs no search.
    @inline(__always)
    func forEachFromFirst(_ visit: (BlockTreeKey, Span<UInt8>) -> Bool) {
        guard let first else { return }
        for index in first.indices where !visit(first.key(at: index), first.payload(at: index)) {
            return
        }
        if first != last { forEach(in: key(at: first.indices.count)...(.last), visit) }
    }

    // MARK: Free, a part at a time

    /// Whether elements were cut off whose memory is still to be freed, and may be now.
    var hasCutOff: Bool { !isWalking && (cutOffNodes != nil || listHead != first) }

    /// Frees up to `limit` blocks of what was cut off.
    ///
    /// - Returns: How many were freed.
    mutating func freeCutOff(limit: Int) -> Int {
        guard !isWalking else { return 0 }
        var freed = 0
        while freed < limit, let node = Self.takeNode(from: &cutOffNodes) {
            free(node)
            freed += 1
        }
        while freed < limit, let block = listHead, block != first {
            free(block)
            freed += 1
            unsortedCount += 1
            if unsortedCount == 16 { sortFreedBlocks() }
        }
        return freed
    }

    /// Lets the C library sort the blocks freed since the last time.
    ///
    /// It does that when it is next asked for a larger one, and would need 1.5 ms for 7,000 of them.
    private mutating func sortFreedBlocks() {
        unsortedCount = 0
        let packing = BlockTreeKeyPacking(for: BlockTreeKeyBounds(.first))
        BlockTreeLeaf.allocate(capacity: fullCapacity + 64, packing: packing, era: era)
            .deallocate()
    }

    /// Frees so much of what was cut off that nothing stays when elements are removed one by one.
    mutating func freeFewCutOff() { _ = freeCutOff(limit: 4) }

    /// Frees up to `limit` blocks of a tree that is used no more. `deinit` frees what is left.
    ///
    /// - Returns: How many were freed; fewer than `limit` when none are left.
    mutating func freeSome(limit: Int) -> Int {
        isWalking = false
        cursor = nil
        cutOffAll()
        return freeCutOff(limit: limit)
    }

    /// Takes a node out of `list` and puts its children there, if they are nodes.
    private static func takeNode(from list: inout BlockTreeNode?) -> BlockTreeNode? {
        guard let node = list else { return nil }
        list = node.next
        if node.level > 1 { node.cutOff(first: node.count, to: &list) }
        return node
    }

    /// Gives away what ``removeFirst(_:)`` has cut off, as a tree that is only good for ``freeSome(limit:)``.
    ///
    /// - Returns: `nil` when there is nothing, or while a walk still needs it.
    mutating func takeCutOff() -> BlockTree? {
        guard hasCutOff else { return nil }
        var cut = BlockTree(blockByteCount: fullCapacity + Self.allocationByteCount)
        swap(&cut.cutOffNodes, &cutOffNodes)
        if let head = listHead, head != first, let end = first?.previous ?? listTail {
            (cut.listHead, cut.listTail) = (head, end)
            end.next = nil
            listHead = first
            if let first { first.previous = nil } else { listTail = nil }
        }
        return cut
    }

    // MARK: Memory

    /// Whether there is no block nor node, not even one that was cut off.
    var holdsNoMemory: Bool { listHead == nil && root == nil && cutOffNodes == nil }

    /// About how many bytes of memory the elements take: blocks are measured up to a number, which stand for all.
    var memoryByteCount: Int {
        var (blockCount, byteCount, elementCount) = (0, 0, 0)
        var block = first
        while let present = block, blockCount < 1000 {
            byteCount += present.capacity + Self.allocationByteCount
            elementCount += present.indices.count
            blockCount += 1
            block = present == last ? nil : present.next
        }
        guard root != nil, elementCount > 0 else { return byteCount }
        // A node has 16 to 32 blocks below it.
        byteCount += (blockCount + 23) / 24 * (BlockTreeNode.byteCount + Self.allocationByteCount)
        return byteCount * count / elementCount
    }

    /// A block with fewer elements has room for keys that go on like its own. Otherwise it would soon have to be replaced.
    static let smallCount = 32
    /// Blocks up to this size don't get smaller.
    static let smallCapacity = 248
    /// What the allocator adds to each block.
    static let allocationByteCount = 8

    mutating func makeNode(level: Int) -> BlockTreeNode {
        BlockTreeNode.allocate(level: level)
    }

    mutating func free(_ node: BlockTreeNode) {
        node.deallocate()
    }

    /// Puts a new block into the list, behind another or in front of all.
    mutating func link(_ block: BlockTreeLeaf, behind before: BlockTreeLeaf?) {
        let after = before == nil ? listHead : before?.next
        block.previous = before
        block.next = after
        if let before { before.next = block } else { listHead = block }
        if let after { after.previous = block } else { listTail = block }
    }

    /// Frees a block that is in the list.
    mutating func free(_ block: BlockTreeLeaf) {
        let (before, after) = (block.previous, block.next)
        if let before { before.next = after } else { listHead = after }
        if let after { after.previous = before } else { listTail = before }
        block.deallocate()
    }
}
