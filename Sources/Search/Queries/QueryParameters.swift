import Primitives

/// The values of `PARAMS`, by name.
struct QueryParameters {
    typealias Pair = (name: [UInt8], value: [UInt8])

    /// Sorted by name, without duplicates.
    private let pairs: [Pair]

    init(_ unsorted: [Pair]) throws(SearchError) {
        pairs = unsorted.sorted { $0.name.lexicographicallyPrecedes($1.name) }
        for (one, other) in zip(pairs, pairs.dropFirst()) where one.name == other.name {
            throw SearchError("Duplicate parameter `\(one.name.excerpt)`")
        }
    }

    var isEmpty: Bool { pairs.isEmpty }

    func value(named name: Span<UInt8>) -> [UInt8]? {
        let position = pairs.partitionPoint { pair in
            let other = pair.name
            return other.span.order(to: name) < 0
        }
        guard position < pairs.count else { return nil }
        let found = pairs[position].name
        return found.span.isSame(as: name) ? pairs[position].value : nil
    }
}
