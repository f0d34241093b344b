/// The arrays and objects of a text, measured without validating it. For valid JSON, the figures are exact.
package struct JSONNesting {
    package private(set) var depth = 0
    package private(set) var containerCount = 0

    /// - Throws: The error of ``JSONScanner`` if the text is nested too deeply.
    package init(of text: Span<UInt8>) throws(JSONError) {
        guard text.byte(at: 0).opensContainer || text.byte(at: 0).isWhitespace else { return }
        var (masks, level) = (StructureMasks(), 0)
        for offset in stride(from: 0, to: text.count, by: StructureMasks.byteCount) {
            masks.read(text, at: offset)
            guard masks.opening | masks.closing != 0 else { continue }
            while let position = masks.firstBracket(deeperThan: depth &- level) {
                guard depth < JSONLimits.depth else { throw .textTooDeep(at: offset + position) }
                depth += 1
            }
            containerCount &+= masks.opening.nonzeroBitCount
            level &+= masks.opening.nonzeroBitCount &- masks.closing.nonzeroBitCount
        }
    }
}
