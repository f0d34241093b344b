import Primitives

/// Parses the text of a query against an index's schema (Redis: "Query syntax").
///
/// In dialect 1, `|` binds more tightly than an intersection. There, `-` covers the intersection that follows it up to the next `-`
/// or `~`, and `~` covers it up to the next `~`. From dialect 2 on, `-` binds most tightly and `|` least.
struct QueryParser {
    let text: [UInt8]
    var offset = 0
    let definition: IndexDefinition
    let distance: Coordinates.Distance
    private let dialect: Int
    let parameters: QueryParameters
    /// Whether the feature version is at least ``FeatureVersion/searchCompatibility``.
    let followsRedis: Bool
    /// To Redis, `AND` is no operator but a stop word, which it drops unless the index has a list without it.
    private let dropsAnd: Bool
    private var depth = 0
    private var substitutedByteCount = 0

    init(
        _ text: [UInt8], for definition: IndexDefinition, dialect: Int, parameters: QueryParameters,
        featureVersion: UInt16, distance: @escaping Coordinates.Distance
    ) {
        (self.text, self.definition, self.dialect) = (text, definition, dialect)
        (self.parameters, self.distance) = (parameters, distance)
        followsRedis = featureVersion >= FeatureVersion.searchCompatibility
        dropsAnd = definition.stopWords?.contains(where: Self.isAnd) ?? true
    }

    mutating func query() throws(SearchError) -> Query {
        guard text.count <= SearchLimits.queryByteCount else { throw .queryTooLong }
        guard peek() != nil else { return .any([]) }
        let query = try group()
        guard peek() == nil else { throw syntaxError("unmatched ')'") }
        return query
    }

    // MARK: Operators

    private mutating func group() throws(SearchError) -> Query {
        guard dialect > 1 else { return try intersection() }
        var parts = [try intersection()]
        while take("|") { parts.append(try intersection()) }
        return parts.count == 1 ? parts[0] : .any(parts)
    }

    /// It ends with its group, or before an operand that begins with one of the `prefixes`.
    private mutating func intersection(upTo prefixes: String = "") throws(SearchError) -> Query {
        var parts: [Query] = []
        repeat {
            var alternatives = [try operand()]
            while dialect == 1, take("|") { alternatives.append(try operand()) }
            parts.append(alternatives.count == 1 ? alternatives[0] : .any(alternatives))
        } while continuesIntersection(upTo: prefixes)
        return parts.count == 1 ? parts[0] : .all(parts)
    }

    /// Consumes an `AND` or `&&` that precedes the next part.
    private mutating func continuesIntersection(upTo prefixes: String) -> Bool {
        guard let byte = peek(), byte != UInt8(ascii: ")"), byte != UInt8(ascii: "|") else {
            return false
        }
        guard followsRedis else { return true }
        let start = offset
        if !take("&&"), !take("&"), dropsAnd, byte | 0x20 == UInt8(ascii: "a") {
            let word = term(at: offset)
            // A star or an escape would continue the term.
            let continues = text.dropFirst(offset + word.count).prefix(1).contains {
                "*\\".utf8.contains($0)
            }
            if Self.isAnd(word), !continues { offset += word.count }
        }
        guard let next = peek(), prefixes.utf8.contains(next) else { return true }
        offset = start
        return false
    }

    private static func isAnd(_ word: [UInt8]) -> Bool {
        word.lazy.map { $0 | 0x20 }.elementsEqual("and".utf8)
    }

    private mutating func operand() throws(SearchError) -> Query {
        depth += 1
        defer { depth -= 1 }
        guard depth <= SearchLimits.queryDepth else { throw .queryTooDeep }
        if take("-") { return .not(dialect == 1 ? try intersection(upTo: "-~") : try operand()) }
        if take("~") {
            // An optional clause only affects scores.
            _ = dialect == 1 ? try intersection(upTo: "~") : try operand()
            return .all([])
        }
        let query = try clause()
        guard take("=>") else { return query }
        throw peek() == UInt8(ascii: "[")
            ? .needsVectors("a KNN query") : .needsText("a query attribute")
    }

    private mutating func clause() throws(SearchError) -> Query {
        if take("(") {
            let query = try group()
            try expect(")")
            return query
        }
        if take("@") { return try condition(on: try field()) }
        if take("ismissing(") {
            try expect("@")
            let position = try field()
            try expect(")")
            guard definition.fields[position].has(.indexesMissing) else {
                throw SearchError(
                    "'ismissing' requires field '\(definition.fields[position].name.excerpt)' to be defined with 'INDEXMISSING'"
                )
            }
            return .missing(field: position)
        }
        let start = offset
        let term = word()
        if term == [UInt8(ascii: "*")] { return .all([]) }
        guard !term.isEmpty else { throw syntaxError("expected a condition, such as @field:{tag}") }
        guard !["AND", "OR", "NOT"].contains(WordReader([term]).keyword) else {
            offset = start
            throw syntaxError("the operators are a space for AND, '|' for OR, and '-' for NOT")
        }
        throw .needsText("the term '\(term.excerpt)' at offset \(start)")
    }

    /// Reads a field's name, behind its `@`.
    private mutating func field() throws(SearchError) -> Int {
        let start = offset - 1
        let name = word()
        guard let position = definition.field(named: name) else {
            throw SearchError("Unknown field at offset \(start) near \(name.excerpt)")
        }
        return position
    }

    // MARK: Words

    /// The next byte that is not white space.
    mutating func peek() -> UInt8? {
        while offset < text.count, text[offset].isSpace { offset += 1 }
        return offset < text.count ? text[offset] : nil
    }

    mutating func take(_ token: String) -> Bool {
        guard let byte = peek(), byte == token.utf8.first, text[offset...].starts(with: token.utf8)
        else { return false }
        offset += token.utf8.count
        return true
    }

    mutating func expect(_ token: String) throws(SearchError) {
        guard take(token) else { throw syntaxError("expected '\(token)'") }
    }

    /// Reads up to white space or punctuation. A backslash makes the next byte part of the word.
    mutating func word() -> [UInt8] {
        var word: [UInt8] = []
        var start = offset
        while offset < text.count, !text[offset].endsWord {
            if text[offset] == UInt8(ascii: "&"), followsRedis,
                text[offset...].starts(with: "&&".utf8)
            {
                break
            }
            if text[offset] == UInt8(ascii: "\\"), offset + 1 < text.count {
                word += text[start..<offset]
                offset += 1
                start = offset
            }
            offset += 1
        }
        word += text[start..<offset]
        return word
    }

    /// The letters, digits and underscores at `start`. They are not consumed.
    func term(at start: Int) -> [UInt8] { Array(text[start...].prefix { $0.isInTerm }) }

    /// The value of `$name`.
    mutating func parameter(_ name: [UInt8]) throws(SearchError) -> [UInt8] {
        guard let value = parameters.value(named: name.span) else {
            throw SearchError("No such parameter `\(name.excerpt)`")
        }
        substitutedByteCount += value.count
        guard text.count + substitutedByteCount <= SearchLimits.queryByteCount else {
            throw .queryTooLong
        }
        return value
    }

    func syntaxError(_ reason: String) -> SearchError {
        let near = String(decoding: text[offset...].prefix(16), as: UTF8.self)
        return SearchError(
            "Syntax error at offset \(offset)\(near.isEmpty ? "" : " near \(near)"): \(reason)")
    }
}
