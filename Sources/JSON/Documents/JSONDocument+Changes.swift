import Primitives

/// Operations that replace, add or remove whole values.
extension JSONDocument {
    /// For a patch with more members, rebuilding an object is cheaper than scanning it for each.
    private static var lookedUpMemberCount: Int { 8 }

    /// Where `JSON.SET` and `JSON.MERGE` write.
    package struct Targets {
        /// The values that the path selects.
        package let existing: [JSONNode]
        /// If there are none: the objects that can get the path's last name as a new member.
        package let parents: [JSONNode]
        fileprivate let name: [UInt8]
    }

    package mutating func targets(of path: JSONPath) throws(JSONError) -> Targets {
        guard let (parent, name) = path.parentAndName else {
            return Targets(existing: try select(path), parents: [], name: [])
        }
        var (objects, existing): ([JSONNode], [JSONNode]) = ([], [])
        for node in try select(parent) where kind(of: node) == .object {
            objects.append(node)
            if let member = try member(name.span, of: node) { existing.append(member) }
        }
        return Targets(existing: existing, parents: existing.isEmpty ? objects : [], name: name)
    }

    /// How many containers enclose the deepest place that a value would be written to; 0 if there is none.
    package mutating func depth(of targets: Targets) throws(JSONError) -> Int {
        guard targets.existing.count != 1 else { return targets.existing[0].depth }
        let added = targets.parents.reduce(0) { max($0, $1.depth + 1) }
        return try outermost(targets.existing).reduce(added) { max($0, $1.node.depth) }
    }

    /// The same for new elements of the arrays among `nodes`.
    package func depth(ofElementsIn nodes: [JSONNode]) -> Int {
        var depth = 0
        for node in nodes where kind(of: node) == .array { depth = max(depth, node.depth + 1) }
        return depth
    }

    package mutating func set(_ value: JSONValue, at targets: Targets) throws(JSONError)
        -> JSONSplices
    {
        var splices = try addMembers(value.text, depth: value.depth, at: targets)
        for (node, range) in try outermost(targets.existing) {
            guard node.depth + value.depth <= JSONLimits.depth else { throw .tooDeep }
            splices.replace(range, with: value.text)
        }
        return splices
    }

    package mutating func merge(_ patch: JSONValue, at targets: Targets) throws(JSONError)
        -> JSONSplices
    {
        guard let first = targets.existing.first else {
            guard !targets.parents.isEmpty else { return JSONSplices() }
            var merged: [UInt8] = []
            try MergePatch.apply(patch.text.span, to: Span(), into: &merged, meter: &meter)
            return try addMembers(merged, depth: patch.depth, at: targets)
        }
        var splices = JSONSplices()
        // A single target needs no scan to its end.
        let nodes =
            targets.existing.count == 1 ? [first] : try outermost(targets.existing).map(\.node)
        if sharesWork, nodes.count * patch.text.count > JSONLimits.byteCount {
            // Each target ends up with at least what the patch makes of nothing. A part of that is a lower bound too.
            var (least, trial) = ([UInt8](), meter)
            do {
                try MergePatch.apply(patch.text.span, to: Span(), into: &least, meter: &trial)
            } catch {
                if error == .paused { throw error }
            }
            guard nodes.count * least.count <= JSONLimits.byteCount else { throw .documentTooLarge }
        }
        for node in nodes {
            guard node.depth + patch.depth <= JSONLimits.depth else { throw .tooDeep }
            try merge(patch.text.span, into: node, &splices)
            guard splices.insertedByteCount <= JSONLimits.byteCount else { throw .documentTooLarge }
        }
        // A patch that changes nothing is still a write.
        if splices.isEmpty { splices.replace(first.start..<first.start, with: []) }
        return splices
    }

    /// Looks up the members of a small patch one by one, and otherwise rebuilds the value.
    private mutating func merge(
        _ patch: Span<UInt8>, into node: JSONNode, _ splices: inout JSONSplices
    )
        throws(JSONError)
    {
        let text = text
        func removes(_ change: Child) -> Bool {
            JSONKind(firstByte: patch[change.value.lowerBound]) == .null
        }
        let areObjects = patch[0] == ASCII.openBrace && kind(of: node) == .object
        let changes = areObjects ? try Child.all(of: patch, &meter) : []
        // A removal takes a comma, which another change may need.
        guard areObjects,
            changes.count <= (changes.contains(where: removes) ? 1 : Self.lookedUpMemberCount)
        else {
            let range = try range(of: node)
            var merged: [UInt8] = []
            try MergePatch.apply(patch, to: text.extracting(range), into: &merged, meter: &meter)
            return splices.replace(range, with: merged)
        }
        var added: [UInt8] = []
        for change in changes {
            let (name, value) = (patch.extracting(change.name), patch.extracting(change.value))
            switch (try member(name, of: node), removes(change)) {
            case (let member?, false): try merge(value, into: member, &splices)
            case (let member?, true):
                splices.replace(
                    withComma(member.memberStart..<(try range(of: member).upperBound)), with: [])
            case (nil, false):
                if !added.isEmpty || firstChild(of: node) != nil { added.append(ASCII.comma) }
                added.append(copying: name)
                added.append(ASCII.colon)
                try MergePatch.apply(value, to: Span(), into: &added, meter: &meter)
            case (nil, true): break
            }
        }
        guard !added.isEmpty else { return }
        let end = try range(of: node).upperBound - 1
        splices.replace(end..<end, with: added)
    }

    /// Removes values other than the root, with their names and commas. Values within removed ones don't count.
    package mutating func remove(_ nodes: [JSONNode]) throws(JSONError) -> (JSONSplices, count: Int)
    {
        let removed = try outermost(nodes)
        // Neighbors are joined, so that no comma is claimed twice.
        var runs: [Range<Int>] = []
        for (node, range) in removed {
            if let last = runs.last, last.upperBound + 1 == node.memberStart {
                runs[runs.count - 1] = last.lowerBound..<range.upperBound
            } else {
                runs.append(node.memberStart..<range.upperBound)
            }
        }
        var splices = JSONSplices()
        for run in runs { splices.replace(withComma(run), with: []) }
        return (splices, removed.count)
    }

    /// Empties containers and sets numbers to 0. Only values that change count.
    package mutating func clear(_ nodes: [JSONNode]) throws(JSONError) -> (JSONSplices, count: Int)
    {
        var (splices, count) = (JSONSplices(), 0)
        let zero = [ASCII.zero]
        for (node, range) in try outermost(nodes) {
            if text[node.start].opensContainer, range.count > 2 {
                splices.replace(range.lowerBound + 1..<range.upperBound - 1, with: [])
            } else if kind(of: node) == .number, try number(at: node).doubleValue != 0 {
                splices.replace(range, with: zero)
            } else {
                continue
            }
            count += 1
        }
        return (splices, count)
    }

    /// Extends a run of children by the comma that has to be removed with it.
    func withComma(_ run: Range<Int>) -> Range<Int> {
        if text[run.upperBound] == ASCII.comma { return run.lowerBound..<run.upperBound + 1 }
        return text[run.lowerBound - 1] == ASCII.comma ? run.lowerBound - 1..<run.upperBound : run
    }

    private mutating func addMembers(_ value: [UInt8], depth: Int, at targets: Targets)
        throws(JSONError) -> JSONSplices
    {
        var splices = JSONSplices()
        guard !targets.parents.isEmpty else { return splices }
        let only = targets.name + [ASCII.colon] + value
        let last = [ASCII.comma] + only
        for object in targets.parents {
            guard object.depth + 1 + depth <= JSONLimits.depth else { throw .tooDeep }
            let range = try range(of: object)
            let end = range.upperBound - 1
            splices.replace(end..<end, with: range.count == 2 ? only : last)
        }
        return splices
    }

    /// The distinct nodes that no other one contains, in document order.
    private mutating func outermost(_ nodes: [JSONNode]) throws(JSONError) -> [(
        node: JSONNode, range: Range<Int>
    )] {
        try meter.charge(nodes.count * 4 * WorkMeter.nodeWork)
        var found: [(node: JSONNode, range: Range<Int>)] = []
        for node in nodes.sorted(by: { $0.start < $1.start })
        where node.start >= found.last?.range.upperBound ?? 0 {
            found.append((node, try range(of: node)))
        }
        return found
    }
}
