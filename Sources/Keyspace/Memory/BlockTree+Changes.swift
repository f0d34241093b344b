extension BlockTree {
    // MARK: Hot path

    /// Adds an element, or gives the one with `key` another payload.
    ///
    /// - Returns: Whether the element is new.
    @discardableResult
    mutating func set(_ key: BlockTreeKey, to payload: Span<UInt8>) -> Bool {
        if let last, last.era == era, !last.isLarge, payload.count <= largestSharedByteCount,
            last.append(key, payload)
        {
            let added = BlockTreeTotals(count: 1, payloadByteCount: payload.count)
            totals += added
            unsettled += added
            return true
        }
        return setAnywhere(key, payload)
    }

    /// Removes the first `count` elements. The memory of more than a few is freed by ``freeCutOff(limit:)``.
    ///
    /// - Complexity: O(log n), whatever `count` is.
    mutating func removeFirst(_ count: Int) {
        guard count > 0, let first else { return }
        let removedCount = first.removedCount
        guard count < first.count - removedCount else {
            cutOff(first: count)
            return freeFewCutOff()
        }
        willChange(first)
        totals.count -= count
        totals.payloadByteCount -= first.payloadByteCount(
            of: removedCount..<removedCount + count)
        first.removedCount = removedCount + count
    }

    /// Removes the element with `key`; returns whether there was one.
    @discardableResult
    mutating func remove(_ key: BlockTreeKey) -> Bool {
        guard let first else { return false }
        if first.key(at: first.removedCount) == key {
            removeFirst(1)
            return true
        }
        settle()
        let path = BlockTreePath(to: key, root: root, first: first)
        let index = path.leaf.index(notBefore: key)
        guard path.leaf.hasKey(key, at: index) else { return false }
        remove(index..<index + 1, path)
        return true
    }

    // MARK: Set

    /// Tells the nodes above the last leaf what was appended to it.
    mutating func settle() {
        guard unsettled.count > 0 else { return }
        var next = root
        while let node = next {
            node.add(unsettled, at: node.count - 1)
            next = node.level > 1 ? node.node(at: node.count - 1) : nil
        }
        unsettled = BlockTreeTotals()
    }

    @inline(never)
    private mutating func setAnywhere(_ key: BlockTreeKey, _ payload: Span<UInt8>) -> Bool {
        settle()
        var isNew = true
        while let first {
            let path = BlockTreePath(to: key, root: root, first: first)
            let index = path.leaf.index(notBefore: key)
            if path.leaf.hasKey(key, at: index) {
                if replace(index, path, key, payload) { return false }
                remove(index..<index + 1, path)
                isNew = false
            } else if insert(key, payload, at: index, path) {
                break
            }
        }
        if first == nil {
            let block = makeBlock(key, payload, nextTo: nil)
            link(block, behind: listTail)
            (first, last) = (block, block)
        }
        totals += BlockTreeTotals(count: 1, payloadByteCount: payload.count)
        return isNew
    }

    /// Gives an element another payload if its block has room for it.
    private mutating func replace(
        _ index: Int, _ path: BlockTreePath, _ key: BlockTreeKey, _ payload: Span<UInt8>
    ) -> Bool {
        let leaf = path.leaf
        let growth = payload.count - leaf.payload(at: index).count
        guard !leaf.isLarge, payload.count <= largestSharedByteCount,
            leaf.byteCount + growth <= leaf.capacity
        else { return false }
        willChange(leaf)
        if growth == 0 {
            leaf.overwrite(payload, at: index)
        } else {
            leaf.remove(index..<index + 1)
            leaf.insert(key, payload, at: index)
            let difference = BlockTreeTotals(count: 0, payloadByteCount: growth)
            path.add(difference)
            totals += difference
        }
        return true
    }

    // MARK: Insert

    /// Inserts an element in front of the one at `index` of the leaf.
    ///
    /// - Returns: Whether it is inserted. If not, blocks were changed to make that possible.
    mutating func insert(
        _ key: BlockTreeKey, _ payload: Span<UInt8>, at index: Int, _ path: BlockTreePath
    ) -> Bool {
        let isLarge = payload.count > largestSharedByteCount
        guard isLarge || path.leaf.isLarge else {
            return insertAmongOthers(key, payload, at: index, path)
        }
        var next = path
        // Else each of many elements inserted between two that are large could get its own block.
        if !isLarge, index > 0, next.moveToNextSibling() {
            next.lowerKey(to: key)
            return insert(key, payload, at: 0, next)
        }
        return insertBlock(key, payload, at: index, path)
    }

    private mutating func insertAmongOthers(
        _ key: BlockTreeKey, _ payload: Span<UInt8>, at index: Int, _ path: BlockTreePath
    ) -> Bool {
        let leaf = path.leaf
        var packing = leaf.packing
        let canStore = packing.canStore(key)
        if canStore, leaf.byteCount + payload.count + packing.width + 2 <= leaf.capacity {
            willChange(leaf)
            leaf.insert(key, payload, at: index)
            path.add(BlockTreeTotals(count: 1, payloadByteCount: payload.count))
            return true
        }
        let isSmall = leaf.indices.count < Self.smallCount
        // A block that is small no more does without the room.
        if !canStore || !isSmall && leaf.indices.count < Self.smallCount * 2 {
            var bounds = leaf.bounds
            bounds.include(key)
            if index == leaf.removedCount { bounds.includeAsMuchBefore() }
            packing = BlockTreeKeyPacking(for: bounds, isRoomy: isSmall)
        }
        let byteCount = BlockTreeLeaf.byteCount(
            count: leaf.indices.count + 1,
            payloadByteCount: leaf.payloadByteCount(of: leaf.indices) + payload.count,
            width: packing.width)
        let isAtEnd = leaf == last && index == leaf.count
        // The room of a few removed elements isn't worth a copy of the others for each that comes.
        let isNearlyFull = leaf.removedCount > 0 && byteCount > fullCapacity / 4 * 3
        if byteCount <= fullCapacity, !(isAtEnd && isNearlyFull) {
            // Where elements come and go, as many more will soon need room.
            let roomOfShortQueue = isAtEnd ? min(8 * (payload.count + packing.width + 2), 512) : 0
            let room = leaf.removedCount > 0 ? max(byteCount / 2, roomOfShortQueue) : 0
            let capacity = capacity(for: byteCount + room)
            let block = BlockTreeLeaf.allocate(capacity: capacity, packing: packing, era: era)
            block.append(leaf.indices, of: leaf)
            block.insert(key, payload, at: index - leaf.removedCount)
            replace(path, with: block)
            return true
        }
        if isAtEnd || leaf == first && index == leaf.removedCount {
            return insertBlock(key, payload, at: index, path)
        }
        split(path, at: leaf.middle)
        return false
    }

    /// Inserts an element with a block of its own.
    private mutating func insertBlock(
        _ key: BlockTreeKey, _ payload: Span<UInt8>, at index: Int, _ path: BlockTreePath
    ) -> Bool {
        let leaf = path.leaf
        guard index == leaf.count || index == 0 else {
            split(path, at: index)
            return false
        }
        let block = makeBlock(key, payload, nextTo: leaf)
        if index == leaf.count {
            insert(block, behind: path)
        } else {
            insert(block, inFrontOf: path)
        }
        return true
    }

    private func makeBlock(
        _ key: BlockTreeKey, _ payload: Span<UInt8>, nextTo neighbour: BlockTreeLeaf?
    ) -> BlockTreeLeaf {
        let isLarge = payload.count > largestSharedByteCount
        var bounds = BlockTreeKeyBounds(key)
        if !isLarge, let neighbour, !neighbour.isLarge {
            bounds = neighbour.bounds.continued(from: key)
        }
        let packing = BlockTreeKeyPacking(for: bounds, isRoomy: neighbour == nil && !isLarge)
        let byteCount = BlockTreeLeaf.byteCount(
            count: 1, payloadByteCount: payload.count, width: packing.width)
        let isFull = neighbour?.capacity == fullCapacity
        let block = BlockTreeLeaf.allocate(
            capacity: isLarge ? byteCount : isFull ? fullCapacity : capacity(for: byteCount),
            packing: packing, era: era, isLarge: isLarge)
        block.insert(key, payload, at: 0)
        return block
    }

    /// The capacity of a block that must hold `byteCount` bytes, and soon more.
    func capacity(for byteCount: Int) -> Int {
        let needed = byteCount + Self.allocationByteCount
        let step = max(64, 1 << (Int.bitWidth - 3 - needed.leadingZeroBitCount))
        return min(fullCapacity, (needed + step - 1) / step * step - Self.allocationByteCount)
    }
}
