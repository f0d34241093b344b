extension Array {
    /// Reverses the elements by moving them. `reverse()` copies each, which counts all its references.
    @inlinable @inline(always)
    package mutating func reverseByMoving() {
        guard count > 1 else { return }
        var elements = mutableSpan
        for low in 0..<elements.count / 2 { elements.swapAt(low, elements.count - 1 - low) }
    }
}
