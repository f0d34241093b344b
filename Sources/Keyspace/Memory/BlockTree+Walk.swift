extension BlockTree {
    /// The most bytes of a large element that are visited at once.
    private static let partByteCount = 16384

    /// Begins a walk through the elements as they are now, while the tree goes on changing. One walk at a time.
    ///
    /// The walk follows the list of blocks. Each of these had the tree's era, which now becomes another: whatever
    /// still has the former one is unwritten. Before such a block changes, a copy of it is put in front of it, and
    /// one that the tree no longer needs stays where it is. Both are held: the walk frees them. What is cut off is
    /// not even looked at, and stays too until the walk has ended.
    mutating func beginWalk() {
        precondition(!isWalking, "a second walk at the same time")
        isWalking = true
        era ^= BlockTreeLeaf.eraFlag
        cursor = first
        visitedByteCount = 0
    }

    /// Visits the next elements of the walk, in their order, up to about `byteBudget` bytes.
    ///
    /// - Parameters:
    ///   - byteBudget: Of a block that isn't large, all elements are visited.
    ///   - visit: Gets a key, how many bytes the payload has, and the next part of these: all of them,
    ///     but for a large element, whose parts come one after the other.
    /// - Returns: Whether there may be more. If not, the walk has ended.
    mutating func continueWalk(
        byteBudget: Int, _ visit: (BlockTreeKey, Int, Span<UInt8>) -> Void
    ) -> Bool {
        var rest = byteBudget
        repeat {
            guard let block = cursor else {
                isWalking = false
                gatherCutOut()
                freeFewCutOff()
                return false
            }
            // What only has to be passed takes time too.
            rest -= 64
            if block.era != era {
                let (isDone, byteCount) = visitElements(of: block, visit)
                rest -= byteCount
                guard isDone else { continue }
            }
            cursor = block.next
            if block.isHeld { free(block) } else { block.era = era }
        } while rest > 0
        return true
    }

    /// Visits all elements of a block, or the next part of a large one.
    private mutating func visitElements(
        of block: BlockTreeLeaf, _ visit: (BlockTreeKey, Int, Span<UInt8>) -> Void
    ) -> (isDone: Bool, byteCount: Int) {
        guard block.isLarge else {
            _ = block.forEach(in: block.indices, isReversed: false) { key, payload in
                visit(key, payload.count, payload)
                return true
            }
            return (true, block.byteCount)
        }
        let payload = block.payload(at: 0)
        let end = min(visitedByteCount + Self.partByteCount, payload.count)
        visit(block.key(at: 0), payload.count, payload.extracting(visitedByteCount..<end))
        let byteCount = end - visitedByteCount
        visitedByteCount = end == payload.count ? 0 : end
        return (end == payload.count, byteCount)
    }

    /// Keeps a copy of a block for the walk if it has yet to visit it. To be called before the block changes.
    mutating func willChange(_ block: BlockTreeLeaf) {
        guard block.era != era else { return }
        let copy = block.allocateHeldCopy()
        link(copy, behind: block.previous)
        if cursor == block { cursor = copy }
        block.era = era
    }

    /// Frees a block that the tree no longer needs, or leaves it to the walk.
    mutating func release(_ block: BlockTreeLeaf) {
        guard block.era == era else { return block.hold() }
        if cursor == block { cursor = block.next }
        free(block)
    }
}
