import Primitives

/// Navigates the canonical text of one document, and meters that work.
///
/// The text must have passed ``JSONScanner``. Operations never change it: writes collect ``JSONSplices``.
package struct JSONDocument: ~Escapable {
    private struct Container {
        let start: Int32
        var end: Int32
        let depth: Int32
    }

    /// An outline would save little of a shorter scan.
    private static var shortScanByteCount: Int { 8 << 10 }

    /// Once this many children are listed, the rest are counted first.
    private static var manyChildren: Int { 1 << 16 }

    package let text: Span<UInt8>
    package var meter: WorkMeter
    private let outline: JSONOutline?
    /// How many bytes an outline would have saved scanning; 0 with one.
    package private(set) var longScanByteCount = 0
    /// All arrays and objects by offset, once a path has descended. Their ends then need no scan.
    private var containers: [Container] = []
    /// The last container that was scanned to its end, so that its length, end and last child take one scan together.
    private var lastScanned: (start: Int, end: Int, lastChild: JSONBlocks.Child?)?
    private var lastCountedStart = -1
    /// That of the current path.
    var sharesWork = false
    var forecast = WildcardForecast.State.unused
    var filterCache = FilterCache()

    @_lifetime(copy text)
    package init(_ text: Span<UInt8>, outline: JSONOutline? = nil, meter: WorkMeter) {
        precondition(outline?.textByteCount ?? text.count == text.count, "an outdated outline")
        self.text = text
        self.outline = outline
        self.meter = meter
    }

    package func kind(of node: JSONNode) -> JSONKind { JSONKind(firstByte: text[node.start]) }

    package mutating func range(of node: JSONNode) throws(JSONError) -> Range<Int> {
        let start = node.start
        if start == 0 { return 0..<text.count }
        if !containers.isEmpty, text[start].opensContainer {
            try meter.charge(2 * WorkMeter.nodeWork)
            return start..<Int(containers[containerIndex(from: start)].end)
        }
        if let lastScanned, lastScanned.start == start {
            try meter.charge(WorkMeter.nodeWork)
            return start..<lastScanned.end + 1
        }
        if text[start].opensContainer, let end = try scan(node).containerEnd {
            return start..<end + 1
        }
        let end = outline?[start]?.end ?? text.valueEnd(at: start)
        didScan(end - start)
        try meter.charge(WorkMeter.nodeWork + end - node.memberStart)
        return start..<end
    }

    package mutating func number(at node: JSONNode) throws(JSONError) -> JSONNumber {
        let range = try range(of: node)
        try meter.charge(JSONNumber.work + 4 * range.count)
        return JSONNumber(text.extracting(range))
    }

    /// The size of a string's contents.
    package mutating func byteCount(ofStringAt range: Range<Int>) throws(JSONError) -> Int {
        try meter.charge(range.count)
        didScan(range.count)
        return outline?[range.lowerBound]?.count ?? JSONString.byteCount(of: text.extracting(range))
    }

    private mutating func didScan(_ byteCount: Int) {
        if byteCount > Self.shortScanByteCount, outline == nil { longScanByteCount += byteCount }
    }

    // MARK: Children

    /// `nil` for a scalar or an empty container.
    func firstChild(of node: JSONNode) -> JSONNode? {
        guard hasChildren(node) else { return nil }
        let isMember = text[node.start] == ASCII.openBrace
        return child(at: node.start + 1, isMember: isMember, depth: node.depth + 1)
    }

    mutating func sibling(after node: JSONNode) throws(JSONError) -> JSONNode? {
        let end = try range(of: node).upperBound
        guard text[end] == ASCII.comma else { return nil }
        return child(at: end + 1, isMember: node.isMember, depth: node.depth)
    }

    private func child(at offset: Int, isMember: Bool, depth: Int) -> JSONNode {
        let start = isMember ? text.stringEnd(at: offset) + 1 : offset
        return JSONNode(memberStart: offset, start: start, depth: depth)
    }

    package mutating func children(of node: JSONNode) throws(JSONError) -> [JSONNode] {
        var children: [JSONNode] = []
        var next = firstChild(of: node)
        while let child = next {
            guard children.count < JSONLimits.nodeCount else { throw .tooManyNodes }
            if children.count == Self.manyChildren, sharesWork { try checkChildCount(of: node) }
            if children.count == forecastNodeCount { try runForecast() }
            try meter.charge(WorkMeter.nodeWork + child.start - child.memberStart)
            children.append(child)
            next = try sibling(after: child)
        }
        return children
    }

    /// Counts no container twice, because the scan is not metered.
    @inline(never)
    private mutating func checkChildCount(of node: JSONNode) throws(JSONError) {
        guard text.count - node.start > 2 * JSONLimits.nodeCount, node.start > lastCountedStart
        else { return }
        lastCountedStart = node.start
        let last = JSONBlocks.child(JSONLimits.nodeCount, in: text, from: node.start + 1)
        if last.index < JSONLimits.nodeCount { return }
        try chargeRefusal()
        throw .tooManyNodes
    }

    /// An early check counts as work only if it refuses the command, so it can't push one over the limit.
    mutating func chargeRefusal() throws(JSONError) {
        try meter.charge(text.count / WorkMeter.skippedBytesPerUnit)
    }

    package mutating func childCount(of node: JSONNode) throws(JSONError) -> Int {
        hasChildren(node) ? try scan(node).index + 1 : 0
    }

    /// A negative index counts from the end.
    mutating func element(_ index: Int, of array: JSONNode) throws(JSONError) -> JSONNode? {
        let position = index < 0 ? try childCount(of: array) + index : index
        guard position >= 0, hasChildren(array) else { return nil }
        let found = try scan(array, index: position)
        guard found.index == position else { return nil }
        return child(at: found.start, isMember: false, depth: array.depth + 1)
    }

    /// `name` is a canonical string.
    mutating func member(_ name: Span<UInt8>, of object: JSONNode) throws(JSONError) -> JSONNode? {
        let offset =
            if let branch = outline?[object.start] { branch.member(name, in: text) } else {
                JSONBlocks.member(name, in: text, from: object.start + 1)
            }
        didScan(offset - object.start)
        try meter.charge(
            2 * WorkMeter.nodeWork + (offset - object.start) / WorkMeter.skippedBytesPerUnit)
        guard text[offset] == ASCII.quote else {
            lastScanned = (object.start, offset, nil)
            return nil
        }
        try meter.charge(name.count)
        return JSONNode(
            memberStart: offset, start: offset + name.count + 1, depth: object.depth + 1)
    }

    private func hasChildren(_ node: JSONNode) -> Bool {
        text[node.start].opensContainer && !text[node.start + 1].closesContainer
    }

    /// The child with this index, or else the last one.
    private mutating func scan(_ container: JSONNode, index: Int = .max) throws(JSONError)
        -> JSONBlocks.Child
    {
        try meter.charge(2 * WorkMeter.nodeWork)
        if lastScanned?.start == container.start, let last = lastScanned?.lastChild,
            index >= last.index
        {
            return last
        }
        let found =
            if let branch = outline?[container.start] { branch.child(index, in: text) } else {
                JSONBlocks.child(index, in: text, from: container.start + 1)
            }
        let byteCount = (found.containerEnd ?? found.start) - container.start
        didScan(byteCount)
        try meter.charge(byteCount / WorkMeter.skippedBytesPerUnit)
        if let end = found.containerEnd { lastScanned = (container.start, end, found) }
        return found
    }

    // MARK: Descendants

    /// The node, if it is a container, and all containers within it, in document order. They lack their names.
    mutating func containers(within node: JSONNode) throws(JSONError) -> [JSONNode] {
        guard text[node.start].opensContainer else { return [] }
        if containers.isEmpty { try indexContainers() }
        let first = containerIndex(from: node.start)
        let found = containers[first..<containerIndex(from: Int(containers[first].end))]
        try meter.charge((4 + found.count) * WorkMeter.nodeWork)
        return found.map {
            JSONNode(memberStart: Int($0.start), start: Int($0.start), depth: Int($0.depth))
        }
    }

    private func containerIndex(from offset: Int) -> Int {
        containers.partitionPoint { Int($0.start) < offset }
    }

    private mutating func indexContainers() throws(JSONError) {
        try meter.charge(2 * text.count)
        if text.count > 2 * JSONLimits.nodeCount,
            try JSONNesting(of: text).containerCount > JSONLimits.nodeCount
        {
            throw .tooManyNodes
        }
        var (all, open): ([Container], [Int]) = ([], [])
        var offset = 0
        while offset < text.count {
            let byte = text[offset]
            if byte.opensContainer {
                guard all.count < JSONLimits.nodeCount else { throw .tooManyNodes }
                all.append(Container(start: Int32(offset), end: 0, depth: Int32(open.count)))
                open.append(all.count - 1)
            } else if byte.closesContainer {
                all[open.removeLast()].end = Int32(offset + 1)
            }
            offset = byte == ASCII.quote ? text.stringEnd(at: offset) : offset + 1
        }
        containers = all
    }
}
