import BasicContainers

/// A tree whose elements are reached by their positions.
///
/// Here several elements may have the same key, so the functions that look for one key must not be used. A key is a single
/// number, the element's order; it never falls from one element to the next. Where all are 0 they take no room.
extension BlockTree {
    // MARK: Hot path

    /// The leaf of the element that has `position` others before it, and its index there.
    func find(position: Int) -> (leaf: BlockTreeLeaf, index: Int) {
        guard let first, position >= 0, position < count else {
            preconditionFailure("element \(position) of \(count)")
        }
        var rest = position + first.removedCount
        guard var node = root, rest >= first.count else { return (first, rest) }
        if let last, count - position <= last.count { return (last, last.count - count + position) }
        while node.level > 1 { node = node.node(at: node.index(atPosition: &rest)) }
        let leaf = node.leaf(at: node.index(atPosition: &rest))
        return (leaf, rest)
    }

    /// The key of the element that has `position` others before it.
    func key(at position: Int) -> BlockTreeKey {
        let (leaf, index) = find(position: position)
        return leaf.key(at: index)
    }

    @_lifetime(borrow self)
    func payload(at position: Int) -> Span<UInt8> {
        let (leaf, index) = find(position: position)
        return unsafe _overrideLifetime(leaf.payload(at: index), borrowing: self)
    }

    /// Calls `visit` with the elements at `positions`, in their order or from the last to the first, until it returns false.
    func forEach(
        at positions: Range<Int>, isReversed: Bool, _ visit: (BlockTreeKey, Span<UInt8>) -> Bool
    ) {
        var rest = positions
        while !rest.isEmpty {
            let (leaf, index) = find(position: isReversed ? rest.upperBound - 1 : rest.lowerBound)
            let part =
                isReversed
                ? max(0, index + 1 - rest.count)..<index + 1
                : index..<min(leaf.count, index + rest.count)
            guard leaf.forEach(in: part, isReversed: isReversed, visit) else { return }
            rest = isReversed ? rest.dropLast(part.count) : rest.dropFirst(part.count)
        }
    }

    /// How many elements have a lower order.
    func position(ofOrder order: UInt64) -> Int { position(of: BlockTreeKey(before: order)) }

    /// Loads the block at which ``search(_:_:)`` begins.
    func prefetchBlock(ofOrder order: UInt64) {
        prefetchBlock(of: BlockTreeKey(before: order), withTotals: true)
    }

    /// Where an element is or belongs, if those of one order are sorted by their bytes.
    func search(_ order: UInt64, _ payload: Span<UInt8>) -> (position: Int, isFound: Bool) {
        guard let first else { return (0, false) }
        let key = BlockTreeKey(before: order)
        var (leaf, next, offset) = (first, root, -first.removedCount)
        while let node = next {
            let index = node.index(of: key)
            offset += node.elementCount(ofFirst: index)
            next = node.level > 1 ? node.node(at: index) : nil
            if next == nil { leaf = node.leaf(at: index) }
        }
        let index = leaf.index(notBefore: key)
        if index < leaf.count {
            guard leaf.key(at: index).high == order else { return (offset + index, false) }
            let sign = leaf.payload(at: index).order(to: payload)
            if sign >= 0 { return (offset + index, sign == 0) }
            // The elements of this order mostly end within the leaf.
            if case let end = leaf.index(notBefore: BlockTreeKey(order, 1)), end < leaf.count {
                let found = (index + 1..<end).search { leaf.payload(at: $0).order(to: payload) }
                return (offset + found.position, found.isFound)
            }
        }
        let equals = offset + index..<position(of: BlockTreeKey(order, 1))
        return equals.search { self.payload(at: $0).order(to: payload) }
    }

    /// Adds an element in front of the one at `position`, or behind all.
    mutating func insert(_ order: UInt64, _ payload: Span<UInt8>, at position: Int) {
        precondition(position >= 0 && position <= count, "insertion at \(position) of \(count)")
        let key = BlockTreeKey(order, 0)
        guard first != nil else { return _ = set(key, to: payload) }
        if position > 0 || !prepend(key, payload) {
            while true {
                let (path, index) = path(to: position, for: key)
                if insert(key, payload, at: index, path) { break }
            }
        }
        totals += BlockTreeTotals(count: 1, payloadByteCount: payload.count)
    }

    /// Adds the first element of a list in the room of removed ones, so that no other is moved and no node changes. A block
    /// with much free room gets such room first.
    ///
    /// - Returns: Whether it did.
    private mutating func prepend(_ key: BlockTreeKey, _ payload: Span<UInt8>) -> Bool {
        guard key.high == 0, let first, !first.isLarge, payload.count <= largestSharedByteCount,
            first.packing.canStore(key)
        else { return false }
        willChange(first)
        if !first.mayPrepend(payload.count) {
            // Before the block counts other elements than the nodes do.
            let path = path(to: 0).path
            guard let room = first.makeRoomInFront(forElementsOf: payload.count) else {
                return false
            }
            path.add(room)
        }
        first.prepend(payload)
        return true
    }

    /// The way to a position. Between two leaves it leads to the one that takes `key`.
    private func path(
        to position: Int, for key: BlockTreeKey = .last
    ) -> (path: BlockTreePath, index: Int) {
        guard let first else { preconditionFailure("element \(position) of none") }
        var rest = position + first.removedCount
        let path = BlockTreePath(root: root, first: first) { node in
            let index = node.index(atPosition: &rest)
            guard rest == 0, index > 0, key < node.key(at: index) else { return index }
            rest = node.totals(at: index - 1).count
            return index - 1
        }
        return (path, rest)
    }

    /// Removes the elements at `positions`. The memory of many is freed by ``freeCutOff(limit:)``.
    ///
    /// - Complexity: O(log n) blocks and nodes, however many elements go.
    mutating func remove(at positions: Range<Int>) {
        precondition(positions.upperBound <= count, "elements \(positions) of \(count)")
        guard positions.lowerBound > 0 else { return removeFirst(positions.count) }
        var rest = positions.count
        while rest > 0 {
            let (path, index) = path(to: positions.lowerBound)
            var depth = path.height
            while index == 0, depth > 1, path.index(at: depth - 1) == 0,
                path.node(at: depth - 1).totals().count <= rest
            {
                depth -= 1
            }
            let before = count
            if depth < path.height {
                cutOut(nodeAt: depth, of: path)
            } else {
                let part = index..<min(path.leaf.count, index + rest)
                // A neighbour that is about to go isn't worth a copy.
                remove(part, path, mayMerge: part.count == rest)
            }
            rest -= before - count
        }
    }

    // MARK: Cut out

    /// Takes a node out of the tree, with all that is below it.
    private mutating func cutOut(nodeAt depth: Int, of path: BlockTreePath) {
        let node = path.node(at: depth)
        totals -= node.totals()
        cutOutBlocks.append((node.firstLeaf, node.lastLeaf))
        node.next = cutOffNodes
        cutOffNodes = node
        removeChild(ofNodeAt: depth - 1, path)
        if !isWalking { gatherCutOut() }
    }

    /// Moves the blocks that were cut out to the front of the list, where blocks wait to be freed. An earlier run may lie
    /// within a later one, so the earlier one goes first.
    mutating func gatherCutOut() {
        for index in 0..<cutOutBlocks.count {
            let (start, end) = cutOutBlocks[index]
            guard let before = start.previous else { continue }
            before.next = end.next
            if let after = end.next { after.previous = before } else { listTail = before }
            start.previous = nil
            end.next = listHead
            listHead?.previous = end
            listHead = start
        }
        cutOutBlocks = UniqueArray()
    }
}

extension BlockTreeKey {
    /// A key that no element has, right in front of those of an order above 0.
    fileprivate init(before order: UInt64) { self.init(order - 1, .max) }
}

extension Range<Int> {
    /// Searches by halves.
    ///
    /// - Parameter compare: Below 0 for a position before what is looked for, 0 for that, and else above 0.
    /// - Returns: Where it is or belongs.
    func search(_ compare: (Int) -> Int) -> (position: Int, isFound: Bool) {
        var (low, high) = (lowerBound, upperBound)
        while low < high {
            let middle = (low + high) / 2
            let sign = compare(middle)
            if sign == 0 { return (middle, true) }
            if sign < 0 { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }
}
