extension JSONDocument {
    /// Evaluates the filter that has this number in the current path.
    mutating func passes(_ filter: JSONPath.Filter, number: Int, _ node: JSONNode) throws(JSONError)
        -> Bool
    {
        if let known = filterCache.verdict(ofFilter: number, on: node) {
            try meter.charge(WorkMeter.nodeWork)
            return known
        }
        let verdict = try matches(filter, node)
        let byteCount = text.count
        filterCache.note(verdict, ofFilter: number, on: node, textByteCount: byteCount)
        return verdict
    }

    /// Refuses the filters among `selectors` if even their shortest evaluation on each child is too much work.
    func requireWork(of selectors: [JSONPath.Selector], childCount: Int) throws(JSONError) {
        var work = 0
        for case .filter(_, let number) in selectors {
            work += (filterCache.hasVerdicts(ofFilter: number) ? 1 : 4) * WorkMeter.nodeWork
        }
        try meter.require(work * childCount)
    }

    private mutating func matches(_ filter: JSONPath.Filter, _ node: JSONNode) throws(JSONError)
        -> Bool
    {
        try meter.charge(4 * WorkMeter.nodeWork)
        switch filter {
        case .any(let filters):
            for filter in filters where try matches(filter, node) { return true }
            return false
        case .all(let filters):
            for filter in filters where try !matches(filter, node) { return false }
            return true
        case .not(let filter): return try !matches(filter, node)
        case .exists(let operand): return try !values(of: operand, at: node).isEmpty
        case .comparison(let left, let comparison, let right):
            return try anyPair(of: left, right, at: node) {
                one, other, meter, _ throws(JSONError) in
                try comparison.holds(one, other, meter: &meter)
            } ?? false
        case .differs(let left, let right):
            return try anyPair(of: left, right, at: node) {
                one, other, meter, _ throws(JSONError) in
                try JSONPath.Comparison.notEqual.holds(one, other, meter: &meter)
            } ?? true
        case .matches(let left, let right):
            return try anyPair(of: left, right, at: node) {
                subject, pattern, meter, cache throws(JSONError) in
                try meter.charge(WorkMeter.nodeWork)
                guard subject[0] == ASCII.quote, pattern[0] == ASCII.quote else { return false }
                let matcher = try cache.matcher(for: pattern, meter: &meter)
                return try matcher.matches(subject, meter: &meter)
            } ?? false
        }
    }

    /// Whether any pair of the operands' values passes `test`; `nil` if either operand has no value.
    private mutating func anyPair(
        of left: JSONPath.Operand, _ right: JSONPath.Operand, at node: JSONNode,
        _ test: (Span<UInt8>, Span<UInt8>, inout WorkMeter, inout FilterCache) throws(JSONError) ->
            Bool
    ) throws(JSONError) -> Bool? {
        let (ones, others) = (try values(of: left, at: node), try values(of: right, at: node))
        guard !ones.isEmpty, !others.isEmpty else { return nil }
        let (text, leftLiteral, rightLiteral) = (text, left.literal, right.literal)
        for one in ones {
            for other in others
            where try test(
                (leftLiteral.isEmpty ? text : leftLiteral.span).extracting(one),
                (rightLiteral.isEmpty ? text : rightLiteral.span).extracting(other),
                &meter, &filterCache)
            {
                return true
            }
        }
        return false
    }

    /// Ranges of the document's text, or the range of a literal's own.
    private mutating func values(of operand: JSONPath.Operand, at node: JSONNode) throws(JSONError)
        -> [Range<Int>]
    {
        switch operand {
        case .literal(let literal): return [literal.indices]
        case .relative(let segments): return try ranges(of: select(segments, from: node))
        case .absolute(let segments, let number):
            if let known = filterCache.absoluteOperands[number] { return known }
            let found = try ranges(of: select(segments, from: .root))
            filterCache.absoluteOperands[number] = found
            return found
        }
    }
}

extension JSONPath.Operand {
    /// Empty for a path.
    fileprivate var literal: [UInt8] { if case .literal(let text) = self { text } else { [] } }
}

extension JSONPath.Comparison {
    fileprivate func holds(_ one: Span<UInt8>, _ other: Span<UInt8>, meter: inout WorkMeter)
        throws(JSONError) -> Bool
    {
        if self != .equal, self != .notEqual,
            let order = try ValueComparison.order(one, other, meter: &meter)
        {
            if order == 0 { return self == .lessOrEqual || self == .greaterOrEqual }
            return (order < 0) == (self == .less || self == .lessOrEqual)
        }
        if self == .less || self == .greater { return false }
        return try ValueComparison.byValue.areEqual(one, other, meter: &meter)
            != (self == .notEqual)
    }
}
