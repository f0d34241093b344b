import JSON

/// Refuses a query that is past a limit by skimming it, before the parser builds anything.
///
/// For a query with valid syntax, it finds the same nesting as ``QueryParser``.
struct QueryPrecheck: ~Escapable {
    private let text: Span<UInt8>
    private var offset = 0
    private var tagCount = 0

    /// Checks the nesting, and the work of looking up the tags.
    static func checkStructure(of text: Span<UInt8>, dialect: Int) throws(SearchError) {
        guard text.count >= SearchLimits.queryDepth else { return }
        var check = QueryPrecheck(text)
        try check.checkStructure(dialect: dialect)
    }

    static func checkSize(of text: Span<UInt8>, with parameters: QueryParameters)
        throws(SearchError)
    {
        var (offset, byteCount) = (0, text.count)
        while !parameters.isEmpty, offset < text.count, byteCount <= SearchLimits.queryByteCount {
            let byte = text[offset]
            offset += 1
            if byte == UInt8(ascii: "\\") { offset += 1 }
            guard byte == UInt8(ascii: "$") else { continue }
            let start = offset
            while offset < text.count, text[offset].isInTerm { offset += 1 }
            byteCount += parameters.byteCount(named: text.extracting(start..<offset))
        }
        guard byteCount <= SearchLimits.queryByteCount else { throw .queryTooLong }
    }

    @_lifetime(copy text)
    private init(_ text: Span<UInt8>) { self.text = text }

    @inline(__always)
    private mutating func checkStructure(dialect: Int) throws(SearchError) {
        let (group, negation) = (UInt8(ascii: "("), UInt8(ascii: "-"))
        // The `(`, `-` and `~` that enclose the next operand, up to `top`. The whole query is the first group.
        var scopes = [UInt8](repeating: group, count: SearchLimits.queryDepth)
        var (top, followsOperand) = (0, false)
        // A search looks up every tag that precedes its first condition without postings.
        var looksUpTags = true
        while offset < text.count {
            let byte = text[offset]
            offset += 1
            switch Unicode.Scalar(byte) {
            case "(", "-", "~":
                while followsOperand, scopes[top] != group,
                    dialect > 1 || byte == scopes[top] || byte != group && scopes[top] == negation
                {
                    top -= 1
                }
                top += 1
                guard top < scopes.count else { throw .queryTooDeep }
                (scopes[top], followsOperand) = (byte, false)
                if byte != group { looksUpTags = false }
                continue
            case "|":
                if dialect == 1 { followsOperand = false }
                continue
            case ")":
                while scopes[top] != group { top -= 1 }
                top = max(0, top - 1)
            case "@": skipWord()
            case "<", ">", "=":
                // A sign belongs to the number.
                while next?.isSpace == true || next == UInt8(ascii: ",") { offset += 1 }
                skipWord()
            case "[": skip(past: UInt8(ascii: "]"))
            case "{": try skipTags(areLookedUp: looksUpTags)
            case "*", "!": looksUpTags = false
            case "i":
                // The parenthesis of `ismissing(` opens no group.
                skip(past: UInt8(ascii: ")"))
                looksUpTags = false
            default: continue
            }
            followsOperand = true
        }
    }

    private var next: UInt8? { offset < text.count ? text[offset] : nil }

    @inline(__always)
    private mutating func skipWord() {
        while let byte = next, !byte.endsWord {
            offset += 1
            if byte == UInt8(ascii: "&"), next == byte { return }
            if byte == UInt8(ascii: "\\") { offset += 1 }
        }
    }

    @inline(__always)
    private mutating func countTag() throws(SearchError) {
        tagCount += 1
        guard tagCount <= JSONLimits.baseWork / Query.planningWork else { throw .tooMuchWork }
    }

    /// Moves behind the closing brace.
    @inline(__always)
    private mutating func skipTags(areLookedUp: Bool) throws(SearchError) {
        var (isAtStart, hasStar) = (true, false)
        while let byte = next {
            offset += 1
            switch Unicode.Scalar(byte) {
            case "\\": (offset, isAtStart) = (offset + 1, false)
            case "}", "|":
                if areLookedUp { try countTag() }
                if byte == UInt8(ascii: "}") { return }
                (isAtStart, hasStar) = (true, false)
            case "*": (isAtStart, hasStar) = (isAtStart && !hasStar, true)
            case " ", "\t", "\n", "\u{B}", "\u{C}", "\r": break
            case "w" where !hasStar && next == UInt8(ascii: "'"): break
            case "\"", "'":
                if isAtStart { skip(past: byte) }
                isAtStart = false
            default: isAtStart = false
            }
        }
    }

    @inline(__always)
    private mutating func skip(past end: UInt8) {
        while let byte = next {
            offset += byte == UInt8(ascii: "\\") ? 2 : 1
            if byte == end { return }
        }
    }
}
