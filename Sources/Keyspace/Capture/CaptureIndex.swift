import Primitives

/// The capture rules of a keyspace, by prefix.
///
/// Invariant: the items are sorted by prefix and then by stream, so every replica serves a key's rules in the same order.
package struct CaptureIndex: Sendable {
    package struct Item: Sendable {
        /// The stream's key.
        package let stream: [UInt8]
        package let rule: CaptureRule
    }

    package private(set) var items: [Item] = []
    private var valueRuleCount = 0

    package var isEmpty: Bool { items.isEmpty }
    package var wantsValues: Bool { valueRuleCount > 0 }

    mutating func insert(_ rule: CaptureRule, of stream: Span<UInt8>) {
        let position = position(of: rule, stream)
        precondition(!isListed(stream, at: position), "a capture rule is listed twice")
        items.insert(Item(stream: [UInt8](copying: stream), rule: rule), at: position)
        if rule.valueByteLimit > 0 { valueRuleCount += 1 }
    }

    /// A stream that failed to decode is removed without having been listed.
    mutating func remove(_ rule: CaptureRule, of stream: Span<UInt8>) {
        let position = position(of: rule, stream)
        guard isListed(stream, at: position) else { return }
        if items.remove(at: position).rule.valueByteLimit > 0 { valueRuleCount -= 1 }
    }

    /// Visits the rules whose prefix `key` has.
    ///
    /// - Complexity: O(log n) for each rule that matches, or shares another beginning with the key.
    @inline(__always)
    package func forEachMatch(of key: Span<UInt8>, _ visit: (borrowing Item) -> Void) {
        var (end, length) = (items.count, key.count)
        while end > 0 {
            // A prefix of the key sorts no later than the key.
            let bound = key.extracting(first: length)
            end = count(before: end) { $0.rule.prefix.span.order(to: bound) <= 0 } - 1
            guard end >= 0 else { return }
            let item = items[end]
            let (prefix, common) = (item.rule.prefix, min(item.rule.prefix.count, length))
            length = 0
            while length < common, prefix[length] == key[length] { length += 1 }
            if length == prefix.count { visit(item) }
        }
    }

    /// The greatest ``CaptureRule/valueByteLimit`` of the rules for `key`; `nil` if none matches.
    package func valueByteLimit(for key: Span<UInt8>) -> Int? {
        var limit: Int?
        forEachMatch(of: key) { limit = max(limit ?? 0, $0.rule.valueByteLimit) }
        return limit
    }

    private func position(of rule: CaptureRule, _ stream: Span<UInt8>) -> Int {
        count(before: items.count) { item in
            let order = item.rule.prefix.span.order(to: rule.prefix.span)
            return order == 0 ? item.stream.span.order(to: stream) < 0 : order < 0
        }
    }

    private func isListed(_ stream: Span<UInt8>, at position: Int) -> Bool {
        guard position < items.count else { return false }
        let listed = items[position].stream
        return listed.span.isSame(as: stream)
    }

    /// How many of the first `end` items come before the first for which `isBefore` is false.
    @inline(__always)
    private func count(before end: Int, where isBefore: (borrowing Item) -> Bool) -> Int {
        var (low, high) = (0, end)
        while low < high {
            let middle = (low + high) / 2
            if isBefore(items[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
