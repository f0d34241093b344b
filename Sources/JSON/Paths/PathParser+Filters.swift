import Primitives

/// The grammar of filters.
///
/// ```
/// filter       conjunction ("||" conjunction)*
/// conjunction  term ("&&" term)*
/// term         "!" term | "(" filter ")" | operand ((comparison | "=~") operand)?
/// operand      "@" segment* | "$" segment* | string | number | "true" | "false" | "null"
/// ```
extension PathParser {
    mutating func filter() throws(JSONError) -> JSONPath.Filter {
        var alternatives: [JSONPath.Filter] = []
        repeat {
            var terms: [JSONPath.Filter] = []
            repeat {
                terms.append(try term())
                skipWhitespace()
            } while skip("&&")
            alternatives.append(terms.count == 1 ? terms[0] : .all(terms))
        } while skip("||")
        return alternatives.count == 1 ? alternatives[0] : .any(alternatives)
    }

    private mutating func term() throws(JSONError) -> JSONPath.Filter {
        guard depth < JSONLimits.pathDepth else { throw .pathTooDeep }
        depth += 1
        defer { depth -= 1 }
        skipWhitespace()
        if skip("!") { return .not(try term()) }
        if skip("(") {
            let inner = try filter()
            guard skip(")") else { throw unexpected("expected ')'") }
            return inner
        }
        let left = try operand()
        skipWhitespace()
        if featureVersion >= FeatureVersion.pathFilters, skip("!=") {
            minimumFeatureVersion = FeatureVersion.pathFilters
            return .differs(left, try operand())
        }
        if featureVersion >= FeatureVersion.pathFilters, skip("=~") {
            minimumFeatureVersion = FeatureVersion.pathFilters
            return .matches(left, pattern: try pattern())
        }
        if let comparison = comparison() { return .comparison(left, comparison, try operand()) }
        if case .literal = left { throw unexpected("expected a comparison") }
        return .exists(left)
    }

    private mutating func comparison() -> JSONPath.Comparison? {
        if skip("==") { return .equal }
        if skip("!=") { return .notEqual }
        if skip("<") { return skip("=") ? .lessOrEqual : .less }
        if skip(">") { return skip("=") ? .greaterOrEqual : .greater }
        return nil
    }

    /// Parses the regular expression that follows `=~` at `offset`, if it is a literal.
    @inline(never)
    static func checkPattern(in text: Span<UInt8>, at offset: Int) throws(JSONError) {
        guard text.byte(at: offset - 2) == UInt8(ascii: "=") else { return }
        var parser = PathParser(text, featureVersion: FeatureVersion.pathFilters)
        parser.offset = offset
        parser.skipWhitespace()
        guard let literal = try parser.string() else { return }
        _ = try RegexParser.parse(literal.span)
    }

    /// A literal is checked here, so that a bad one is refused whatever the document holds.
    private mutating func pattern() throws(JSONError) -> JSONPath.Operand {
        skipWhitespace()
        let start = offset
        guard next != UInt8(ascii: "/") else {
            throw .invalidPath("a regular expression must be in quotes", at: start)
        }
        let pattern = try operand()
        guard case .literal(let literal) = pattern else { return pattern }
        guard literal[0] == ASCII.quote else {
            throw .invalidPath("a regular expression must be a string", at: start)
        }
        _ = try RegexParser.parse(literal.span)
        return pattern
    }

    private mutating func operand() throws(JSONError) -> JSONPath.Operand {
        skipWhitespace()
        if skip("@") { return .relative(try segments()) }
        if skip("$") {
            let path = try segments()
            absoluteOperandCount += 1
            return .absolute(path, number: absoluteOperandCount - 1)
        }
        if let string = try string() { return .literal(string) }
        if next.opensContainer { throw .unsupported("array or object literals", at: offset) }
        let start = offset
        while Self.isInName(next) || next == ASCII.period { offset += 1 }
        if next == UInt8(ascii: "(") { throw .unsupported("path functions", at: start) }
        guard let value = try? JSONValue(parsing: text.extracting(start..<offset)) else {
            throw .invalidPath("expected '@', '$' or a literal", at: start)
        }
        return .literal(value.text)
    }
}
