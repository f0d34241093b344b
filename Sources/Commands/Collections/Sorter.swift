import Keyspace
import Primitives
import RESP

/// Computes the result of `SORT`. It holds copies, so the destination may be any of the keys that were read.
struct Sorter {
    private struct Item {
        /// Decides most comparisons: the weight as a number, or with `ALPHA` its first bytes.
        var rank = 0.0
        /// What is compared when ranks are equal.
        var text: Range<Int32>
        var element: Range<Int32>
    }

    /// The most bytes of elements, key names and values that one command may work on. Sorting compares each many times.
    static let byteLimit = 64 << 20

    /// All ranges are in these bytes.
    private var bytes: [UInt8] = []
    /// The result; `nil` for a value that is missing.
    private var values: [Range<Int32>?] = []
    private var key: [UInt8] = []
    private var workedByteCount = 0

    var count: Int { values.count }

    /// About how many bytes the result takes as a list.
    var weight: Int { values.reduce(0) { $0 + ($1?.count ?? 0) + 32 } }

    /// - Throws: When a weight is no number, or the work would take too long. All replicas come to the same.
    init(
        _ elements: Elements, _ options: SortOptions, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        let total = elements.count
        let window = options.window(among: total)
        try context.willPass(
            (options.sorts ? total : 0) + window.count * options.outputs.count, of: .sortedSet)
        try context.willPass(window.count, of: .set)
        var items: [Item]
        if options.sorts {
            items = try copy(0..<total, of: elements, &context)
            for index in items.indices {
                try rank(&items[index], options, request, keyspace, &context)
            }
            sort(&items, isDescending: options.isDescending)
        } else if options.isDescending {
            items = try copy(
                total - window.upperBound..<total - window.lowerBound, of: elements, &context)
            items.reverse()
        } else {
            items = try copy(window, of: elements, &context)
        }
        values.reserveCapacity(window.count * max(1, options.outputs.count))
        for item in items[options.sorts ? window : items.indices] {
            if options.outputs.isEmpty { values.append(item.element) }
            for pattern in options.outputs {
                if case .element = pattern { try willWork(on: item.element.count, &context) }
                values.append(
                    try value(of: pattern, for: item.element, request, keyspace, &context))
            }
        }
    }

    /// Calls `visit` with each value of the result. A missing one is empty.
    func forEach(_ visit: (Span<UInt8>, _ isMissing: Bool) -> Void) {
        for value in values { visit(bytes.span.extracting(Range(value ?? 0..<0)), value == nil) }
    }

    // MARK: Copies

    private mutating func willWork(on byteCount: Int, _ context: inout ExecutionContext)
        throws(CommandError)
    {
        workedByteCount += byteCount
        guard workedByteCount <= Self.byteLimit else {
            throw CommandError(
                "ERR SORT would work on more than \(Self.byteLimit >> 20) MiB of elements, keys and values "
                    + "while all other clients wait. Nothing was done")
        }
        context.report.add(commonWork: byteCount)
    }

    private mutating func copy(_ value: Span<UInt8>, _ context: inout ExecutionContext)
        throws(CommandError) -> Range<Int32>
    {
        try willWork(on: value.count, &context)
        bytes.append(copying: value)
        return Int32(bytes.count - value.count)..<Int32(bytes.count)
    }

    private mutating func copy(
        _ positions: Range<Int>, of elements: Elements, _ context: inout ExecutionContext
    ) throws(CommandError) -> [Item] {
        var items: [Item] = []
        items.reserveCapacity(positions.count)
        var failure: CommandError?
        elements.forEach(at: positions) { element, _ in
            do throws(CommandError) {
                let range = try copy(element, &context)
                items.append(Item(text: range, element: range))
                return true
            } catch {
                failure = error
                return false
            }
        }
        if let failure { throw failure }
        return items
    }

    /// A key of another type counts as missing.
    private mutating func value(
        of pattern: SortOptions.Pattern, for element: Range<Int32>, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> Range<Int32>? {
        switch pattern {
        case .element: return element
        case .nothing: return nil
        case .lookup(let index, let star, let keyEnd):
            let text = request[index]
            try willWork(on: text.count + element.count, &context)
            key.removeAll(keepingCapacity: true)
            key.append(copying: text.extracting(first: star))
            key.append(contentsOf: bytes[Range(element)])
            key.append(copying: text.extracting(star + 1..<keyEnd))
            let place = context.locate(key.span, in: keyspace)
            if keyEnd == text.count {
                guard place.type == .string else { return nil }
                return try copy(keyspace.string(at: place), &context)
            }
            guard place.type == .hash,
                let value = context.field(
                    text.extracting(droppingFirst: keyEnd + 2), at: place, in: keyspace)
            else { return nil }
            return try copy(value, &context)
        }
    }

    // MARK: Order

    private mutating func rank(
        _ item: inout Item, _ options: SortOptions, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        let range = try value(of: options.weight, for: item.element, request, keyspace, &context)
        let weight = bytes.span.extracting(Range(range ?? 0..<0))
        guard options.isByBytes else { return item.rank = try Self.number(weight) }
        // Six bytes fit a `Double` exactly. A missing weight comes before an empty one.
        var prefix = 0
        for index in 0..<6 {
            prefix = prefix << 8 | (index < weight.count ? Int(weight[index]) : 0)
        }
        item.rank = range == nil ? -1 : Double(prefix)
        item.text = range ?? 0..<0
    }

    /// Less strict than a score, as in Redis: the text may be empty or begin with blanks, and a zero byte ends it.
    private static func number(_ text: Span<UInt8>) throws(CommandError) -> Double {
        if text.isEmpty { return 0 }
        if let integer = text.decimalInteger() { return Double(integer) }
        let end = text.indices.first { text[$0] == 0 } ?? text.count
        guard let read = DoubleText.read(text.extracting(first: end)), !read.value.isNaN,
            // Processors disagree on whether it is out of range to round up to the least normal number.
            !read.isOutOfRange || read.value.isNormal
        else { throw CommandError("ERR One or more scores can't be converted into double") }
        return read.value
    }

    /// The sort is stable: equal items keep the order of their positions, which is the same on all replicas.
    private func sort(_ items: inout [Item], isDescending: Bool) {
        let all = bytes.span
        items.sort { one, other in
            if one.rank != other.rank { return (one.rank < other.rank) != isDescending }
            let order = all.extracting(Range(one.text)).order(to: all.extracting(Range(other.text)))
            return isDescending ? order > 0 : order < 0
        }
    }
}

extension Range<Int> {
    fileprivate init(_ short: Range<Int32>) { self = Int(short.lowerBound)..<Int(short.upperBound) }
}
