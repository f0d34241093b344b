/// A bounded set of key prefixes that loses precision instead of members.
///
/// Invariant: every added prefix begins with exactly one of ``prefixes``. Beyond the limit, the most similar ones are merged, so
/// an odd one among many similar ones stays as it is.
package struct PrefixCover: Sendable {
    /// Sorted.
    package private(set) var prefixes: [[UInt8]] = []
    private let limit: Int

    package init(limit: Int) {
        precondition(limit > 0, "a limit of \(limit) prefixes")
        self.limit = limit
    }

    /// The prefix that overlaps only the spread rules that match this key. Rules have no zero byte.
    package static func prefix(ofOnly key: [UInt8]) -> [UInt8] { key + [0] }

    package mutating func add(_ prefix: [UInt8]) {
        var (position, end) = (0, prefixes.count)
        while position < end {
            let middle = (position + end) / 2
            if prefix.starts(with: prefixes[middle]) { return }
            if prefixes[middle].lexicographicallyPrecedes(prefix) {
                position = middle + 1
            } else {
                end = middle
            }
        }
        while end < prefixes.count, prefixes[end].starts(with: prefix) { end += 1 }
        prefixes.replaceSubrange(position..<end, with: [prefix])
        if prefixes.count > limit { mergeHalf() }
        assert(prefixes.count { prefix.starts(with: $0) } == 1, "\(prefix) is not covered once")
    }

    private mutating func mergeHalf() {
        let commonLengths = zip(prefixes, prefixes.dropFirst()).map { left, right in
            zip(left, right).prefix { $0 == $1 }.count
        }
        let median = commonLengths.sorted()[commonLengths.count / 2]
        var merged = [prefixes[0]]
        for (prefix, length) in zip(prefixes.dropFirst(), commonLengths) {
            merged.append(length < median ? prefix : Array(merged.removeLast().prefix(length)))
        }
        prefixes = merged
    }
}
