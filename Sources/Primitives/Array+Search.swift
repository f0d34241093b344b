extension Array {
    /// The index of the first element that isn't before what is looked for, in an array that is sorted so; `count` without one.
    ///
    /// - Complexity: O(log n).
    @inlinable
    package func partitionPoint(by isBefore: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
