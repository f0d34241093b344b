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

    func value(named name: Span<UInt8>) -> [UInt8]? { position(of: name).map { pairs[$0].value } }

    /// 0 for an unknown name.
    @inline(__always)
    func byteCount(named name: Span<UInt8>) -> Int {
        position(of: name).map { pairs[$0].value.count } ?? 0
    }

    @inline(__always)
    private func position(of name: Span<UInt8>) -> Int? {
        var (low, high) = (0, pairs.count)
        while low < high {
            let middle = (low + high) / 2
            let other = pairs[middle].name
            let order = other.span.order(to: name)
            if order == 0 { return middle }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return nil
    }
}
