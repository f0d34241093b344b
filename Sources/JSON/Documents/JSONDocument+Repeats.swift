import Primitives

/// Selection among values that a path has selected many times, as `..*..*` and `[0,0][0,0]` do.
extension JSONDocument {
    /// What one segment selects in each distinct value.
    private struct Step {
        /// Positions among the distinct values that it has selected.
        let selected: [Int32]
        /// The part of `selected` for the value at position `i` is `bounds[i]..<bounds[i + 1]`.
        let bounds: [Int]
    }

    /// Applies each segment once to each distinct value, and only counts the repeats until the last one has passed. A path that
    /// multiplies its matches beyond the limits is therefore refused before they are listed.
    mutating func select(_ segments: ArraySlice<JSONPath.Segment>, amongRepeated nodes: [JSONNode])
        throws(JSONError) -> [JSONNode]
    {
        var (distinct, positions) = try deduplicate(nodes)
        var repeats = [Int](repeating: 0, count: distinct.count)
        for position in positions { repeats[Int(position)] += 1 }
        var (steps, totalCount) = ([Step](), 0)
        for segment in segments {
            try meter.charge(4 * WorkMeter.nodeWork)
            var (selected, bounds, count) = ([JSONNode](), [0], 0)
            for (node, repeatCount) in zip(distinct, repeats) {
                try apply(segment, to: node, into: &selected)
                count += repeatCount * (selected.count - bounds[bounds.count - 1])
                guard count <= JSONLimits.nodeCount else { throw .tooManyNodes }
                bounds.append(selected.count)
            }
            guard count > 0 else { return [] }
            let next = try deduplicate(selected)
            var nextRepeats = [Int](repeating: 0, count: next.distinct.count)
            for source in distinct.indices {
                for index in bounds[source]..<bounds[source + 1] {
                    nextRepeats[Int(next.positions[index])] += repeats[source]
                }
            }
            steps.append(Step(selected: next.positions, bounds: bounds))
            (distinct, repeats, totalCount) = (next.distinct, nextRepeats, totalCount + count)
        }
        try meter.charge(totalCount * 2 * WorkMeter.nodeWork)
        for step in steps {
            var next: [Int32] = []
            for position in positions {
                next += step.selected[step.bounds[Int(position)]..<step.bounds[Int(position) + 1]]
            }
            positions = next
        }
        return positions.map { distinct[Int($0)] }
    }

    /// The distinct nodes, and each node's position among them.
    private mutating func deduplicate(_ nodes: [JSONNode]) throws(JSONError) -> (
        distinct: [JSONNode], positions: [Int32]
    ) {
        try meter.charge(nodes.count * WorkMeter.nodeWork)
        var distinct: [JSONNode] = []
        for node in nodes.sorted(by: { $0.start < $1.start }) where node != distinct.last {
            distinct.append(node)
        }
        let positions = nodes.map { node in Int32(distinct.partitionPoint { $0.start < node.start })
        }
        return (distinct, positions)
    }
}
