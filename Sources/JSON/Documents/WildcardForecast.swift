/// A lower bound on the matches of consecutive segments with wildcards, found without listing them.
///
/// How often wildcards select a value depends only on its depth, so the number of values at each depth is enough.
struct WildcardForecast {
    /// A forecast is not metered. So a document gets only one, and only once its selection has proved large.
    enum State {
        case unused
        case deferred(ArraySlice<JSONPath.Segment>, from: [JSONNode])
        case done
    }

    /// The values at each depth below the starting nodes.
    private var counts = [Int](repeating: 0, count: JSONLimits.depth + 1)

    /// Refuses `segments` if their leading wildcards certainly select too many values when they are applied to `nodes`.
    ///
    /// - Complexity: O(bytes of the text). It is read only if it is large enough to reach the limit.
    static func check(
        _ segments: ArraySlice<JSONPath.Segment>, from nodes: [JSONNode], in text: Span<UInt8>
    ) throws(JSONError) {
        let run = segments.prefix(JSONLimits.depth).prefix { $0.wildcardCount > 0 }
        // A value takes two bytes or more. Only a second descent reaches it from several ancestors.
        var (bound, hasDescended) = (text.count / 2, false)
        for segment in run where bound <= JSONLimits.nodeCount {
            bound *= segment.wildcardCount
            if segment.descends, exchange(&hasDescended, with: true) { bound *= JSONLimits.depth }
        }
        guard bound > JSONLimits.nodeCount else { return }
        var (forecast, budget) = (WildcardForecast(), text.count)
        for node in nodes where budget > 0 && text[node.start].opensContainer {
            budget -= forecast.countValues(in: text.extracting(node.start...))
        }
        try forecast.check(run)
    }

    private func check(_ run: ArraySlice<JSONPath.Segment>) throws(JSONError) {
        let deepest = counts.lastIndex { $0 > 0 } ?? 0
        // How often the segments so far select a value at each depth.
        var repeats = [1] + [Int](repeating: 0, count: deepest)
        for segment in run {
            var (sources, count) = (0, 0)
            for depth in repeats.indices {
                let former = repeats[depth]
                repeats[depth] = min(sources * segment.wildcardCount, JSONLimits.nodeCount + 1)
                count += repeats[depth] * counts[depth]
                sources = segment.descends ? sources + former : former
            }
            guard count <= JSONLimits.nodeCount else { throw .tooManyNodes }
        }
    }

    /// Counts the values within the container that `text` begins with, and returns how many bytes it has read.
    private mutating func countValues(in text: Span<UInt8>) -> Int {
        var counts = counts.mutableSpan
        var (masks, offset, depth) = (StructureMasks(), 0, 0)
        while offset < text.count {
            masks.read(text, at: offset)
            offset += StructureMasks.byteCount
            let closesNext: UInt64 = text.byte(at: offset).closesContainer ? 1 << 63 : 0
            let empty = masks.opening & (masks.closing >> 1 | closesNext)
            // Each value follows a comma or the opening bracket of its container.
            let starts = masks.commas | masks.opening & ~empty
            var rest = masks.opening | masks.closing | masks.commas
            if rest == masks.commas {
                counts[depth] += rest.nonzeroBitCount
                continue
            }
            while rest != 0 {
                let bit = rest & (0 &- rest)
                rest &= rest &- 1
                depth &+= (masks.opening & bit != 0 ? 1 : 0) &- (masks.closing & bit != 0 ? 1 : 0)
                if depth == 0 { return offset }
                counts[depth] &+= starts & bit != 0 ? 1 : 0
            }
        }
        return offset
    }
}
