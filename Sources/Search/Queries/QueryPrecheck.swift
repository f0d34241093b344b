import Primitives

/// Refuses a query that is too long or too deep by skimming it, before the parser builds anything.
///
/// It counts only nesting that is certain. ``QueryParser`` still enforces the exact limit.
struct QueryPrecheck: ~Escapable {
    private let text: Span<UInt8>
    private var offset = 0

    static func check(_ text: Span<UInt8>, parameters: QueryParameters) throws(SearchError) {
        var check = QueryPrecheck(text)
        try check.checkSize(with: parameters)
        check.offset = 0
        try check.checkDepth()
    }

    @_lifetime(copy text)
    private init(_ text: Span<UInt8>) { self.text = text }

    private mutating func checkSize(with parameters: QueryParameters) throws(SearchError) {
        var byteCount = text.count
        while !parameters.isEmpty, offset < text.count, byteCount <= SearchLimits.queryByteCount {
            let byte = text[offset]
            offset += byte == UInt8(ascii: "\\") ? 2 : 1
            guard byte == UInt8(ascii: "$") else { continue }
            let start = offset
            while offset < text.count, text[offset].isInTerm { offset += 1 }
            byteCount += parameters.value(named: text.extracting(start..<offset))?.count ?? 0
        }
        guard byteCount <= SearchLimits.queryByteCount else { throw .queryTooLong }
    }

    private mutating func checkDepth() throws(SearchError) {
        // The depth of the operands in the present group, and the `-` and `~` that precede the next one.
        var (depth, prefixCount) = (1, 0)
        var outerDepths: [Int] = []
        while offset < text.count {
            let byte = text[offset]
            offset += 1
            switch Unicode.Scalar(byte) {
            case " ", "\t"..."\r": continue
            case "-", "~":
                // The last one may be the sign of a number.
                guard depth + prefixCount <= SearchLimits.queryDepth else { throw .queryTooDeep }
                prefixCount += 1
                continue
            case "(":
                outerDepths.append(depth)
                depth += prefixCount + 1
                guard depth <= SearchLimits.queryDepth else { throw .queryTooDeep }
            case ")": depth = outerDepths.popLast() ?? 1
            case "[": skip(past: UInt8(ascii: "]"))
            case "{": skipTags()
            case "|", "&", ":": break
            default:
                if byte == UInt8(ascii: "@"), depth + prefixCount > SearchLimits.queryDepth {
                    throw .queryTooDeep
                }
                skipWord(after: byte)
                // The parenthesis of `ismissing(` opens no group.
                if byte == UInt8(ascii: "i"), next == UInt8(ascii: "(") {
                    skip(past: UInt8(ascii: ")"))
                }
            }
            prefixCount = 0
        }
    }

    private var next: UInt8? { offset < text.count ? text[offset] : nil }

    private mutating func skipWord(after first: UInt8) {
        if first == UInt8(ascii: "\\") { offset += 1 }
        while let byte = next, !byte.endsWord { offset += byte == UInt8(ascii: "\\") ? 2 : 1 }
    }

    /// Moves behind the closing brace.
    private mutating func skipTags() {
        var isAtStart = true
        while let byte = next {
            offset += byte == UInt8(ascii: "\\") ? 2 : 1
            switch Unicode.Scalar(byte) {
            case "}": return
            case "|": isAtStart = true
            case " ", "\t"..."\r", "*": break
            case "w" where next == UInt8(ascii: "'"): break
            case "\"", "'":
                if isAtStart { skip(past: byte) }
                isAtStart = false
            default: isAtStart = false
            }
        }
    }

    private mutating func skip(past end: UInt8) {
        while let byte = next {
            offset += byte == UInt8(ascii: "\\") ? 2 : 1
            if byte == end { return }
        }
    }
}
