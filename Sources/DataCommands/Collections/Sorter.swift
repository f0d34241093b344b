import Commands
import Keyspace
import Primitives
import RESP

/// Computes the order and the size of the result of `SORT`. It copies the elements, but not the values of `GET` patterns.
struct Sorter {
    private struct Item {
        /// Decides most comparisons: the weight as a number, or with `ALPHA` its first bytes.
        var rank = 0.0
        /// What is compared when ranks are equal.
        var text: Range<Int>
        var element: Range<Int>
    }

    /// The most bytes of elements, key names and values that one command may work on below ``FeatureVersion/longCommands``.
    static let byteLimit = 64 << 20
    /// What a value counts for against the expansion limit, beside its bytes.
    private static let valueOverheadByteCount = 8

    /// All ranges are in these bytes.
    private var bytes: [UInt8] = []
    private var items: ArraySlice<Item> = []
    private let outputs: [SortOptions.Pattern]
    private var key: [UInt8] = []
    private var workedByteCount = 0
    /// The bytes that patterns have added to the elements.
    private var expandedByteCount = 0
    /// The bytes of the result's values.
    private(set) var byteCount = 0

    var count: Int { items.count * max(1, outputs.count) }

    /// - Throws: A suspension; or, on all replicas alike, when a weight is no number or a limit is exceeded.
    init(
        _ elements: Elements, _ options: SortOptions, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        outputs = options.outputs
        let total = elements.count
        let window = options.window(among: total)
        try willExpand(by: window.count * outputs.count * Self.valueOverheadByteCount, &context)
        try context.willPass(
            (options.sorts ? elements.positions.count : 0) + window.count * outputs.count,
            of: context.hasElementLimits ? .sortedSet : .set)
        try context.willPass(window.count, of: .set)
        var all: [Item]
        if options.sorts {
            all = try copy(elements.positions, of: elements, &context)
            for index in all.indices {
                try rank(&all[index], options, request, keyspace, &context)
            }
            sort(&all, isDescending: options.isDescending)
        } else if elements.hasExpiredMembers {
            // Only a set has them, and a set has no order to reverse.
            let expiredCount = elements.positions.count - total
            try context.willPass(window.upperBound + expiredCount, of: .set)
            all = try copy(elements.positions, of: elements, keeping: window, &context)
        } else if options.isDescending {
            all = try copy(
                total - window.upperBound..<total - window.lowerBound, of: elements, &context)
            all.reverse()
        } else {
            all = try copy(window, of: elements, &context)
        }
        items = all[options.sorts ? window : all.indices]
        for item in items {
            if outputs.isEmpty { byteCount += item.element.count }
            for pattern in outputs {
                var length = item.element.count
                if case .element = pattern {
                    try willWork(on: length, &context)
                } else {
                    length =
                        try countedValue(
                            of: pattern, for: item.element, request, keyspace, &context)?.count ?? 0
                }
                byteCount += length
                try willExpand(by: length, &context)
            }
        }
    }

    /// Calls `visit` with each value of the result. A missing one is empty. The keyspace must not have changed.
    mutating func forEach(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace, _ context: ExecutionContext,
        _ visit: (Span<UInt8>, _ isMissing: Bool) -> Void
    ) {
        // These look-ups were counted when the result was measured.
        var context = context
        context.touchesKeys = false
        for item in items {
            if outputs.isEmpty { visit(bytes.span.extracting(item.element), false) }
            for pattern in outputs {
                if case .element = pattern {
                    visit(bytes.span.extracting(item.element), false)
                } else if let value = value(
                    of: pattern, for: item.element, request, keyspace, &context)
                {
                    visit(value, false)
                } else {
                    visit(Span(), true)
                }
            }
        }
    }

    // MARK: Limits

    private mutating func willWork(on byteCount: Int, _ context: inout ExecutionContext)
        throws(CommandError)
    {
        workedByteCount += byteCount
        if context.hasElementLimits {
            guard workedByteCount <= Self.byteLimit else {
                throw CommandError(
                    "ERR SORT would work on more than \(Self.byteLimit >> 20) MiB of elements, keys and values "
                        + "while all other clients wait. Nothing was done")
            }
        } else {
            try context.willWork(workedByteCount)
            context.report.commonWork = max(context.report.commonWork, workedByteCount)
        }
        context.report.add(commonWork: byteCount)
    }

    /// Patterns can repeat one value any number of times.
    private mutating func willExpand(by byteCount: Int, _ context: inout ExecutionContext)
        throws(CommandError)
    {
        expandedByteCount += byteCount
        guard expandedByteCount <= context.scriptMemoryLeft else {
            context.scriptMemoryLeft = -1
            throw .outOfMemory
        }
        guard expandedByteCount <= context.expansionByteLimit || context.hasElementLimits else {
            throw .expandsTooMuch("the patterns of SORT", byteLimit: context.expansionByteLimit)
        }
    }

    // MARK: Values

    private mutating func copy(_ value: Span<UInt8>) -> Range<Int> {
        bytes.append(copying: value)
        return bytes.count - value.count..<bytes.count
    }

    /// Copies the elements at `positions`; with `ranks`, only those of them.
    private mutating func copy(
        _ positions: Range<Int>, of elements: Elements, keeping ranks: Range<Int> = 0..<Int.max,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> [Item] {
        var items: [Item] = []
        items.reserveCapacity(min(positions.count, ranks.count))
        var failure: CommandError?
        var rank = -1
        elements.forEach(at: positions) { element, _ in
            rank += 1
            guard ranks.contains(rank) else { return rank < ranks.lowerBound }
            do throws(CommandError) {
                try willWork(on: element.count, &context)
                let range = copy(element)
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

    /// Looks up the value that a pattern with `*` names. A key of another type counts as missing.
    @_lifetime(borrow keyspace)
    private mutating func value(
        of pattern: SortOptions.Pattern, for element: Range<Int>, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) -> Span<UInt8>? {
        guard case .lookup(let index, let parts) = pattern else { return nil }
        let (star, keyEnd) = (parts.star, parts.keyEnd)
        let text = request[index]
        key.removeAll(keepingCapacity: true)
        key.append(copying: text.extracting(first: star))
        key.append(contentsOf: bytes[element])
        key.append(copying: text.extracting(star + 1..<keyEnd))
        let place = context.locate(key.span, in: keyspace)
        if keyEnd == text.count {
            guard place.type == .string else { return nil }
            return keyspace.string(at: place)
        }
        guard place.type == .hash else { return nil }
        return context.field(text.extracting(droppingFirst: keyEnd + 2), at: place, in: keyspace)
    }

    /// The same, counted as work.
    @_lifetime(borrow keyspace)
    private mutating func countedValue(
        of pattern: SortOptions.Pattern, for element: Range<Int>, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> Span<UInt8>? {
        guard case .lookup(let index, _) = pattern else { return nil }
        try willWork(on: request[index].count + element.count, &context)
        guard let value = value(of: pattern, for: element, request, keyspace, &context) else {
            return nil
        }
        try willWork(on: value.count, &context)
        return value
    }

    // MARK: Order

    private mutating func rank(
        _ item: inout Item, _ options: SortOptions, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        var range: Range<Int>?
        if case .element = options.weight {
            range = item.element
        } else if let value = try countedValue(
            of: options.weight, for: item.element, request, keyspace, &context)
        {
            guard options.isByBytes else { return item.rank = try Self.number(value) }
            try willExpand(by: value.count, &context)
            range = copy(value)
        }
        let weight = bytes.span.extracting(range ?? 0..<0)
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
            let order = all.extracting(one.text).order(to: all.extracting(other.text))
            return isDescending ? order > 0 : order < 0
        }
    }
}
