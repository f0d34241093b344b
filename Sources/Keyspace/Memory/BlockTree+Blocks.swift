extension BlockTree {
    // MARK: Replace a block

    /// Puts a new block in the place of the leaf.
    mutating func replace(_ path: BlockTreePath, with block: BlockTreeLeaf) {
        let leaf = path.leaf
        link(block, behind: leaf)
        if let (node, index) = path.parent {
            var difference = block.totals
            difference -= node.totals(at: index)
            path.add(difference)
            node.replace(index, with: block)
        }
        if leaf == first { first = block }
        if leaf == last { last = block }
        release(leaf)
    }

    /// Takes back the room of removed elements.
    private mutating func compact(_ path: BlockTreePath) {
        replace(path, with: makeBlock(of: path.leaf.indices, in: path.leaf))
    }

    /// A block with copies of elements of `leaf`.
    private func makeBlock(of range: Range<Int>, in leaf: BlockTreeLeaf) -> BlockTreeLeaf {
        let packing = leaf.packing
        let byteCount = BlockTreeLeaf.byteCount(
            count: range.count, payloadByteCount: leaf.payloadByteCount(of: range),
            width: packing.width)
        let block = BlockTreeLeaf.allocate(
            capacity: capacity(for: byteCount), packing: packing, era: era)
        block.append(range, of: leaf)
        return block
    }

    // MARK: Add a block

    /// Moves the elements of the leaf from `index` on into a new block behind it.
    ///
    /// If the leaf has removed elements, only takes back their room: they could be all that stays.
    mutating func split(_ path: BlockTreePath, at index: Int) {
        let leaf = path.leaf
        guard leaf.removedCount == 0 else { return compact(path) }
        let block = makeBlock(of: index..<leaf.count, in: leaf)
        willChange(leaf)
        leaf.truncate(to: index)
        if let (node, index) = path.parent { node.setTotals(leaf.totals, at: index) }
        insert(block, behind: path)
    }

    /// Inserts a block with elements in front of the leaf, which has none that were removed.
    mutating func insert(_ block: BlockTreeLeaf, inFrontOf path: BlockTreePath) {
        let leaf = path.leaf
        link(block, behind: leaf.previous)
        if let (node, index) = path.parent { node.replace(index, with: block) }
        if leaf == first { first = block }
        var path = path
        path.leaf = block
        insert(BlockTreeChild(leaf, key: leaf.key(at: 0)), behind: path)
    }

    /// Inserts a block with elements behind the leaf.
    mutating func insert(_ block: BlockTreeLeaf, behind path: BlockTreePath) {
        link(block, behind: path.leaf)
        if path.leaf == last { last = block }
        insert(BlockTreeChild(block, key: block.key(at: 0)), behind: path)
    }

    private mutating func insert(_ new: BlockTreeChild, behind path: BlockTreePath) {
        var child = new
        for depth in (0..<path.height).reversed() {
            let (node, index) = (path.node(at: depth), path.index(at: depth) + 1)
            guard node.count == BlockTreeNode.capacity else {
                node.insert(child, at: index)
                return path.recount(above: depth)
            }
            // Appending leaves full nodes.
            let middle = index == node.count ? index : node.count / 2
            let sibling = makeNode(level: node.level)
            node.moveChildren(from: middle, to: sibling)
            if index < middle {
                node.insert(child, at: index)
            } else {
                sibling.insert(child, at: index - middle)
            }
            if depth > 0 {
                path.node(at: depth - 1).setTotals(node.totals(), at: path.index(at: depth - 1))
            }
            child = BlockTreeChild(sibling)
        }
        let top = makeNode(level: path.height + 1)
        top.insert(root.map { BlockTreeChild($0) } ?? BlockTreeChild(path.leaf, key: .first), at: 0)
        top.insert(child, at: 1)
        root = top
    }

    // MARK: Remove

    /// Removes elements of the leaf.
    mutating func remove(_ range: Range<Int>, _ path: BlockTreePath, mayMerge: Bool = true) {
        let leaf = path.leaf
        let removed = BlockTreeTotals(
            count: range.count, payloadByteCount: leaf.payloadByteCount(of: range))
        totals -= removed
        guard leaf.indices.count > range.count else {
            release(leaf)
            return removeChild(ofNodeAt: path.height - 1, path)
        }
        willChange(leaf)
        leaf.remove(range)
        var difference = BlockTreeTotals()
        difference -= removed
        path.add(difference)
        guard leaf.byteCount < fullCapacity / 4, !(mayMerge && merge(path)) else { return }
        if leaf.byteCount < leaf.capacity / 4, leaf.capacity > Self.smallCapacity { compact(path) }
    }

    /// Removes from a node on the way the child that the way leads to.
    mutating func removeChild(ofNodeAt depth: Int, _ path: BlockTreePath) {
        var depth = depth
        guard depth >= 0 else {
            (first, last) = (nil, nil)
            return
        }
        path.node(at: depth).remove(path.index(at: depth)..<path.index(at: depth) + 1)
        while path.node(at: depth).count == 0 {
            free(path.node(at: depth))
            depth -= 1
            path.node(at: depth).remove(path.index(at: depth)..<path.index(at: depth) + 1)
        }
        path.recount(above: depth)
        shrink()
    }

    /// Removes nodes that are above all others and have one child, and finds the first and the last leaf.
    private mutating func shrink() {
        while let node = root {
            (first, last) = (node.firstLeaf, node.lastLeaf)
            guard node.count == 1 else { return }
            root = node.level > 1 ? node.node(at: 0) : nil
            free(node)
        }
    }

    /// Puts the leaf and one next to it into one block, if that leaves room for more.
    ///
    /// - Returns: Whether it did.
    private mutating func merge(_ path: BlockTreePath) -> Bool {
        guard let (node, index) = path.parent else { return false }
        for left in [index, index - 1] where left >= 0 && left + 1 < node.count {
            let (one, other) = (node.leaf(at: left), node.leaf(at: left + 1))
            guard !one.isLarge, !other.isLarge, one.byteCount + other.byteCount <= fullCapacity
            else { continue }
            var bounds = one.bounds
            bounds.include(other.bounds)
            let packing = BlockTreeKeyPacking(for: bounds)
            let byteCount = BlockTreeLeaf.byteCount(
                count: one.indices.count + other.indices.count,
                payloadByteCount: one.payloadByteCount(of: one.indices)
                    + other.payloadByteCount(of: other.indices), width: packing.width)
            guard byteCount <= fullCapacity / 4 * 3 else { continue }
            let block = BlockTreeLeaf.allocate(
                capacity: capacity(for: byteCount), packing: packing, era: era)
            block.append(one.indices, of: one)
            block.append(other.indices, of: other)
            link(block, behind: other)
            release(one)
            release(other)
            node.replace(left, with: block)
            node.remove(left + 1..<left + 2)
            path.recount(above: path.height - 1)
            shrink()
            return true
        }
        return false
    }

    // MARK: Cut off

    /// Removes the first `count` elements, which fill at least one block.
    mutating func cutOff(first count: Int) {
        guard count < self.count, let root, let first else { return cutOffAll() }
        settle()
        var rest = count + first.removedCount
        var path = BlockTreePath(toPosition: &rest, root: root)
        path.removeAllBefore(cutOff: &cutOffNodes)
        let leaf = path.leaf
        shrink()
        self.first = leaf
        if rest > 0 {
            willChange(leaf)
            leaf.removedCount = rest
        }
        totals = self.root?.totals() ?? leaf.totals
        totals -= BlockTreeTotals(
            count: rest, payloadByteCount: leaf.payloadByteCount(of: 0..<rest))
    }

    mutating func cutOffAll() {
        if let root {
            root.next = cutOffNodes
            cutOffNodes = root
        }
        (root, first, last) = (nil, nil, nil)
        (totals, unsettled) = (BlockTreeTotals(), BlockTreeTotals())
    }
}
