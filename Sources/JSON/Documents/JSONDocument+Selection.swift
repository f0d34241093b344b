import Primitives

extension JSONDocument {
    /// The values that `path` selects, in the order of RFC 9535. A value may occur twice, or within another one.
    package mutating func select(_ path: JSONPath) throws(JSONError) -> [JSONNode] {
        try meter.charge(path.absoluteOperandCount + (path.sharesWork ? path.filterCount : 0))
        sharesWork = path.sharesWork
        filterCache.reset(for: path)
        return try select(path.segments, from: .root)
    }

    /// The texts of `nodes` as a JSON array.
    package mutating func array(of nodes: [JSONNode]) throws(JSONError) -> [UInt8] {
        try excerpt(arrayOf: nodes).copy(from: text)
    }

    /// Checks and charges ``array(of:)``, but leaves the copying to the caller.
    package mutating func excerpt(arrayOf nodes: [JSONNode]) throws(JSONError) -> JSONExcerpt {
        let ranges = try ranges(of: nodes)
        let byteCount = ranges.reduce(2) { $0 + $1.count + 1 }
        guard byteCount <= JSONLimits.byteCount else { throw .replyTooLarge }
        try meter.charge(byteCount)
        return JSONExcerpt(arrayOf: ranges, in: text)
    }

    /// The same for ``copy(_:)``.
    package mutating func excerpt(_ range: Range<Int>) throws(JSONError) -> JSONExcerpt {
        try meter.charge(4 * WorkMeter.nodeWork + range.count)
        return .value(range)
    }

    /// A copy of a part of the text.
    package mutating func copy(_ range: Range<Int>) throws(JSONError) -> [UInt8] {
        try excerpt(range).copy(from: text)
    }

    package mutating func ranges(of nodes: [JSONNode]) throws(JSONError) -> [Range<Int>] {
        var ranges: [Range<Int>] = []
        ranges.reserveCapacity(nodes.count)
        for node in nodes { ranges.append(try range(of: node)) }
        return ranges
    }

    mutating func select(_ segments: [JSONPath.Segment], from start: JSONNode) throws(JSONError)
        -> [JSONNode]
    {
        var nodes = [start]
        for position in segments.indices {
            if nodes.isEmpty { break }
            // Values take two bytes or more, so most of these are repeats.
            if sharesWork, nodes.count > text.count {
                return try select(segments[position...], amongRepeated: nodes)
            }
            try meter.charge(4 * WorkMeter.nodeWork)
            if sharesWork, nodes.count > 1 || segments[position].wildcardCount > 0 {
                try precheck(segments[position...], from: nodes)
            }
            var selected: [JSONNode] = []
            for node in nodes { try apply(segments[position], to: node, into: &selected) }
            nodes = selected
        }
        return nodes
    }

    /// Refuses segments that are certain to pass a limit.
    @inline(never)
    private mutating func precheck(_ segments: ArraySlice<JSONPath.Segment>, from nodes: [JSONNode])
        throws(JSONError)
    {
        let first = segments[segments.startIndex]
        if !first.descends {
            try meter.require(nodes.count * first.selectors.count * WorkMeter.nodeWork)
        }
        guard first.wildcardCount > 0 else { return }
        if case .unused = forecast { forecast = .deferred(segments, from: nodes) }
        // A descent reads the whole text anyway.
        if first.descends { try runForecast() }
    }

    /// A selection that has listed this many values has paid for a scan of the text.
    var forecastNodeCount: Int { max(1 << 16, text.count / 256) }

    @inline(never)
    mutating func runForecast() throws(JSONError) {
        guard case .deferred(let segments, let nodes) = forecast else { return }
        forecast = .done
        do { try WildcardForecast.check(segments, from: nodes, in: text) } catch {
            try chargeRefusal()
            throw error
        }
    }

    mutating func apply(
        _ segment: JSONPath.Segment, to node: JSONNode, into selected: inout [JSONNode]
    ) throws(JSONError) {
        guard segment.descends else {
            return try apply(segment.selectors, to: node, into: &selected)
        }
        try meter.charge(WorkMeter.nodeWork)
        for container in try containers(within: node) {
            try apply(segment.selectors, to: container, into: &selected)
        }
    }

    private mutating func apply(
        _ selectors: [JSONPath.Selector], to node: JSONNode, into selected: inout [JSONNode]
    ) throws(JSONError) {
        try meter.charge(selectors.count * WorkMeter.nodeWork)
        guard text[node.start].opensContainer else { return }
        let isArray = kind(of: node) == .array
        // A single name or index needs no scan past its value.
        switch selectors[0] {
        case .name(let name) where selectors.count == 1:
            if !isArray, let child = try member(name.span, of: node) { selected.append(child) }
        case .index(let index) where selectors.count == 1:
            if isArray, let child = try element(index, of: node) { selected.append(child) }
        default:
            let children = try children(of: node)
            if sharesWork, children.count > 64 {
                try requireWork(of: selectors, childCount: children.count)
            }
            for selector in selectors {
                let countBefore = selected.count
                try apply(selector, to: children, ofArray: isArray, into: &selected)
                try meter.charge((selected.count - countBefore) * WorkMeter.nodeWork)
                if selected.count >= forecastNodeCount { try runForecast() }
                guard selected.count <= JSONLimits.nodeCount else { throw .tooManyNodes }
            }
        }
        guard selected.count <= JSONLimits.nodeCount else { throw .tooManyNodes }
    }

    private mutating func apply(
        _ selector: JSONPath.Selector, to children: [JSONNode], ofArray isArray: Bool,
        into selected: inout [JSONNode]
    ) throws(JSONError) {
        switch selector {
        case .wildcard: selected += children
        case .name(let name):
            guard !isArray else { return }
            for child in children {
                try meter.charge(child.nameRange.count)
                guard text.extracting(child.nameRange).isSame(as: name.span) else { continue }
                return selected.append(child)
            }
        case .index(let index):
            let position = index < 0 ? children.count + index : index
            if isArray, children.indices.contains(position) { selected.append(children[position]) }
        case .slice(let start, let end, let step):
            guard isArray, step != 0 else { return }
            // RFC 9535, section 2.3.4.2.2.
            let (low, high) = step > 0 ? (0, children.count) : (-1, children.count - 1)
            func bound(_ index: Int) -> Int {
                min(max(index < 0 ? children.count + index : index, low), high)
            }
            let first = start.map(bound) ?? (step > 0 ? low : high)
            let last = end.map(bound) ?? (step > 0 ? high : low)
            for position in stride(from: first, to: last, by: step) {
                selected.append(children[position])
            }
        case .filter(let filter, let number):
            for child in children where try passes(filter, number: number, child) {
                selected.append(child)
            }
        }
    }
}
