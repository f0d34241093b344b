import Primitives

/// A recursive-descent parser of paths.
///
/// ```
/// path      "$" segment* | "." | name? segment*
/// segment   ("." | "..") (name | "*") | ("." | "..")? "[" selector ("," selector)* "]"
/// selector  string | "*" | integer | integer? ":" integer? (":" integer?)? | "?" filter
/// ```
struct PathParser: ~Escapable {
    let text: Span<UInt8>
    var offset = 0
    /// The nesting of filters, parentheses and negations.
    var depth = 0
    var absoluteOperandCount = 0
    private var filterCount = 0
    let featureVersion: UInt16
    /// See ``JSONPath/minimumFeatureVersion``.
    var minimumFeatureVersion = FeatureVersion.json

    @_lifetime(copy text)
    init(_ text: Span<UInt8>, featureVersion: UInt16) {
        self.text = text
        self.featureVersion = featureVersion
    }

    var next: UInt8 { text.byte(at: offset) }

    mutating func path() throws(JSONError) -> JSONPath {
        if JSONPath.isRoot(text) { return JSONPath(segments: [], isLegacy: next == ASCII.period) }
        let isLegacy = !text.has("$.", at: 0) && !text.has("$[", at: 0)
        var all: [JSONPath.Segment] = []
        if !isLegacy {
            offset = 1
        } else if next != ASCII.period, next != ASCII.openBracket {
            all = [JSONPath.Segment(selectors: [try shorthand()], descends: false)]
        }
        all += try segments()
        guard offset == text.count else { throw unexpected("expected '.' or '['") }
        return JSONPath(
            segments: all, isLegacy: isLegacy, absoluteOperandCount: absoluteOperandCount,
            filterCount: filterCount, sharesWork: featureVersion >= FeatureVersion.pathFilters,
            minimumFeatureVersion: minimumFeatureVersion)
    }

    mutating func segments() throws(JSONError) -> [JSONPath.Segment] {
        var segments: [JSONPath.Segment] = []
        while next == ASCII.period || next == ASCII.openBracket {
            let descends = skip("..")
            if !descends { _ = skip(".") }
            let selectors = skip("[") ? try bracketedSelectors() : [try shorthand()]
            segments.append(JSONPath.Segment(selectors: selectors, descends: descends))
        }
        return segments
    }

    // MARK: Selectors

    /// A wildcard or a name without quotes.
    private mutating func shorthand() throws(JSONError) -> JSONPath.Selector {
        if skip("*") { return .wildcard }
        let start = offset
        while Self.isInName(next) { offset += 1 }
        guard offset > start else { throw .invalidPath("expected a name", at: offset) }
        let name = JSONString.encode(text.extracting(start..<offset))
        guard JSONScanner.isCanonical(name.span) else {
            throw .invalidPath("invalid UTF-8", at: start)
        }
        return .name(name)
    }

    static func isInName(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case ".", "[", "]", "(", ")", "'", "\"", "=", "!", "<", ">", "&", "|", ",", "~", "*": false
        default: byte > ASCII.space
        }
    }

    private mutating func bracketedSelectors() throws(JSONError) -> [JSONPath.Selector] {
        var selectors: [JSONPath.Selector] = []
        repeat {
            skipWhitespace()
            selectors.append(try selector())
            skipWhitespace()
        } while skip(",")
        guard skip("]") else { throw unexpected("expected ',' or ']'") }
        return selectors
    }

    private mutating func selector() throws(JSONError) -> JSONPath.Selector {
        if skip("*") { return .wildcard }
        if skip("?") {
            let condition = try filter()
            filterCount += 1
            return .filter(condition, number: filterCount - 1)
        }
        if let name = try string() { return .name(name) }
        let start = try integer()
        guard skip(":") else {
            guard let start else { throw unexpected("expected a selector") }
            return .index(start)
        }
        let end = try integer()
        let step = skip(":") ? try integer() : nil
        return .slice(start: start, end: end, step: step ?? 1)
    }

    // MARK: Tokens

    /// Large values are clamped, since no array is that long.
    private mutating func integer() throws(JSONError) -> Int? {
        skipWhitespace()
        let isNegative = skip("-")
        guard next.isDigit else {
            if isNegative { throw .invalidPath("expected a digit", at: offset) }
            return nil
        }
        var magnitude = 0
        while next.isDigit {
            magnitude = min(magnitude * 10 + Int(next - ASCII.zero), 1 << 40)
            offset += 1
        }
        skipWhitespace()
        return isNegative ? -magnitude : magnitude
    }

    /// The canonical form of a string in single or double quotes, if one comes next.
    mutating func string() throws(JSONError) -> [UInt8]? {
        let (start, delimiter, apostrophe) = (offset, next, UInt8(ascii: "'"))
        guard delimiter == ASCII.quote || delimiter == apostrophe else { return nil }
        var literal = [ASCII.quote]
        offset += 1
        while next != delimiter {
            guard offset < text.count else { throw .invalidPath("unterminated string", at: start) }
            if skip("\\") ? next != apostrophe : next == ASCII.quote {
                literal.append(ASCII.backslash)
            }
            literal.append(next)
            offset += 1
        }
        offset += 1
        literal.append(ASCII.quote)
        guard let value = try? JSONValue(parsing: literal.span) else {
            throw .invalidPath("invalid string", at: start)
        }
        return value.text
    }

    mutating func skip(_ token: StaticString) -> Bool {
        guard text.has(token, at: offset) else { return false }
        offset += token.utf8CodeUnitCount
        return true
    }

    mutating func skipWhitespace() {
        while next.isWhitespace { offset += 1 }
    }

    /// Names the feature of Redis's paths that comes next, if there is one. Otherwise reports a syntax error.
    mutating func unexpected(_ reason: StaticString) -> JSONError {
        let start = offset
        skipWhitespace()
        let position = offset
        if featureVersion < FeatureVersion.pathFilters, skip("=~") {
            return .unsupported("regular expression filters", at: position)
        }
        if skip("(") { return .unsupported("path functions or script expressions", at: position) }
        let operators: [StaticString] = [
            "~", "+ ", "- ", "* ", "/ ", "% ", "in ", "nin ", "subsetof ", "anyof ", "noneof ",
            "size ", "sizeof ", "empty ",
        ]
        for name in operators where skip(name) {
            return .unsupported("path operators other than comparisons, !, && and ||", at: position)
        }
        return .invalidPath(reason, at: start)
    }
}
