/// The conditions on one field.
extension QueryParser {
    /// Reads what follows `@field`.
    mutating func condition(on position: Int) throws(SearchError) -> Query {
        let field = definition.fields[position]
        let subject = "\(field.kind.rawValue) field '\(field.name.excerpt)'"
        try Self.checkIsIndexed(field)
        switch field.kind {
        case .text: throw .needsText("a query on \(subject)")
        case .vector: throw .needsVectors("a query on \(subject)")
        case .geoShape: throw SearchError("Martlet can't query \(subject)")
        case .tag:
            guard take(":"), take("{") else {
                throw syntaxError("\(subject) is queried as @field:{tag}")
            }
            return try tags(of: position)
        case .geo:
            guard take(":"), take("[") else {
                throw syntaxError(
                    "\(subject) is queried as @field:[longitude latitude radius unit]")
            }
            let words = [try value(), try value(), try value(), try value()]
            try expect("]")
            return try Self.circle(words, of: position, distance)
        case .numeric:
            if take(":") {
                guard take("[") else {
                    throw syntaxError("\(subject) is queried as @field:[min max]")
                }
                return try range(of: position)
            }
            return try comparison(of: position)
        }
    }

    static func checkIsIndexed(_ field: IndexField) throws(SearchError) {
        guard field.has(.noIndex) else { return }
        throw SearchError("field '\(field.name.excerpt)' has NOINDEX, so it can't be queried")
    }

    // MARK: Numbers and points

    private mutating func range(of position: Int) throws(SearchError) -> Query {
        let lower = try bound()
        guard !take("]") else {
            guard !lower.isOpen else { throw syntaxError("a single number can't be exclusive") }
            return .numbers(field: position, lower.value...lower.value)
        }
        let upper = try bound()
        try expect("]")
        return Self.range(of: position, lower, upper)
    }

    static func range(
        of position: Int, _ lower: (value: Double, isOpen: Bool),
        _ upper: (value: Double, isOpen: Bool)
    ) -> Query {
        if lower.isOpen && lower.value == .infinity || upper.isOpen && upper.value == -.infinity {
            return .any([])
        }
        return .numbers(
            field: position, from: lower.isOpen ? lower.value.nextUp : lower.value,
            to: upper.isOpen ? upper.value.nextDown : upper.value)
    }

    private mutating func comparison(of position: Int) throws(SearchError) -> Query {
        guard let sign = ["==", "!=", ">=", "<=", ">", "<"].first(where: { take($0) }) else {
            throw syntaxError("expected ':' or a comparison")
        }
        let (number, isOpen) = (try number(), sign.utf8.count == 1)
        switch sign {
        case "==": return .numbers(field: position, number...number)
        case "!=": return .not(.numbers(field: position, number...number))
        case ">", ">=": return Self.range(of: position, (number, isOpen), (.infinity, false))
        default: return Self.range(of: position, (-.infinity, false), (number, isOpen))
        }
    }

    private mutating func bound() throws(SearchError) -> (value: Double, isOpen: Bool) {
        _ = take(",")
        let isOpen = take("(")
        return (try number(), isOpen)
    }

    private mutating func number() throws(SearchError) -> Double {
        let isNegated = take("-$")
        if isNegated || take("+$") { offset -= 1 }
        let start = offset
        let word = try value()
        guard let number = Double(searchText: word.span) else {
            offset = start
            throw syntaxError("expected a number")
        }
        return isNegated ? -number : number
    }

    /// A word, or the parameter that it names.
    private mutating func value() throws(SearchError) -> [UInt8] {
        _ = take(",")
        guard take("$") else { return word() }
        return try parameter(word())
    }

    /// `words` are a longitude, a latitude, a radius and its unit.
    static func circle(
        _ words: [[UInt8]], of position: Int, _ distance: @escaping Coordinates.Distance
    )
        throws(SearchError) -> Query
    {
        var reader = WordReader(words)
        let (longitude, latitude) = (
            try reader.number(of: "a longitude"), try reader.number(of: "a latitude")
        )
        guard let center = Coordinates(longitude: longitude, latitude: latitude) else {
            throw SearchError("invalid longitude,latitude pair \(longitude),\(latitude)")
        }
        let radius = try reader.number(of: "a radius")
        let units = [("M", 1), ("KM", 1000), ("MI", 1609.34), ("FT", 0.3048)]
        guard radius >= 0, let unit = units.first(where: { $0.0 == reader.keyword }) else {
            throw SearchError("a radius must not be negative, and needs the unit m, km, mi or ft")
        }
        return .circle(field: position, center: center, meters: radius * unit.1, distance)
    }

    // MARK: Tags

    private mutating func tags(of position: Int) throws(SearchError) -> Query {
        let field = definition.fields[position]
        var (tags, patterns) = ([[UInt8]](), [TagPattern]())
        repeat {
            var symbols = try tag()
            if !field.has(.caseSensitive) { symbols = Self.folded(symbols) }
            let pattern = TagPattern(symbols: symbols)
            let prefix = pattern.prefix
            guard !symbols.isEmpty || field.has(.indexesEmpty) else {
                throw SearchError(
                    "Use `INDEXEMPTY` in field creation in order to index and query for empty strings"
                )
            }
            if prefix.count == symbols.count {
                tags.append(prefix)
            } else {
                patterns.append(pattern)
            }
        } while take("|")
        try expect("}")
        tags.sort { $0.lexicographicallyPrecedes($1) }
        return .tags(field: position, tags, patterns)
    }

    private mutating func tag() throws(SearchError) -> [TagPattern.Symbol] {
        if take("w'") {
            guard let value = try patternParameter() else {
                return try quoted(until: "'", isPattern: true)
            }
            return Self.symbols(of: value[...], isPattern: true, keepsBackslashes: false)
        }
        _ = peek()
        let start = offset
        let isSuffix = take("*")
        let mayBeQuoted = !isSuffix || followsRedis && isAtClosedQuote()
        var symbols: [TagPattern.Symbol]
        if let quote = ["\"", "'"].first(where: { mayBeQuoted && take($0) }) {
            symbols = try quoted(until: quote, isPattern: false)
            if followsRedis, take("*") { symbols.append(.anyText) }
        } else if take("$") {
            let name = word()
            let isPrefix = name.last == UInt8(ascii: "*")
            let value = try parameter(isPrefix ? name.dropLast() : name)
            symbols =
                followsRedis
                ? Self.symbols(of: value[...], isPattern: false, keepsBackslashes: true)
                : value.map { .byte($0) }
            if isPrefix { symbols.append(.anyText) }
        } else {
            symbols = try plainTag()
            guard offset > start else { throw syntaxError("expected a tag") }
        }
        return isSuffix ? [.anyText] + symbols : symbols
    }

    /// Without a closing quote, as in `*'s`, a quote is part of the suffix.
    private mutating func isAtClosedQuote() -> Bool {
        guard let quote = peek(), "\"'".utf8.contains(quote) else { return false }
        return text[(offset + 1)...].contains(quote)
    }

    /// Reads up to `|` or `}`. Only a star at the end is a wildcard.
    private mutating func plainTag() throws(SearchError) -> [TagPattern.Symbol] {
        var symbols: [TagPattern.Symbol] = []
        var (end, escapedEnd) = (0, 0)
        while offset < text.count, text[offset] != UInt8(ascii: "|"),
            text[offset] != UInt8(ascii: "}")
        {
            if followsRedis, text[offset] == UInt8(ascii: "$"), !parameters.isEmpty {
                let name = term(at: offset + 1)
                guard parameters.value(named: name.span) == nil else {
                    throw syntaxError("a parameter must be a whole tag")
                }
            }
            let isEscaped = text[offset] == UInt8(ascii: "\\") && offset + 1 < text.count
            if isEscaped { (offset, escapedEnd) = (offset + 1, symbols.count + 1) }
            symbols.append(.byte(text[offset]))
            if isEscaped || !text[offset].isSpace { end = symbols.count }
            offset += 1
        }
        symbols.removeSubrange(end...)
        if end > escapedEnd, symbols[end - 1] == .byte(UInt8(ascii: "*")) {
            symbols[end - 1] = .anyText
        }
        return symbols
    }

    /// Reads `$name'`, if that is a parameter. Any other pattern may begin with a literal `$`.
    private mutating func patternParameter() throws(SearchError) -> [UInt8]? {
        guard followsRedis, text[offset...].first == UInt8(ascii: "$") else { return nil }
        let name = term(at: offset + 1)
        let end = offset + 1 + name.count
        guard text[end...].first == UInt8(ascii: "'"), parameters.value(named: name.span) != nil
        else { return nil }
        offset = end + 1
        return try parameter(name)
    }

    private mutating func quoted(until quote: String, isPattern: Bool) throws(SearchError)
        -> [TagPattern.Symbol]
    {
        let (start, delimiter) = (offset, quote.utf8.first)
        while offset < text.count, text[offset] != delimiter {
            offset += text[offset] == UInt8(ascii: "\\") && offset + 1 < text.count ? 2 : 1
        }
        let end = offset
        try expect(quote)
        return Self.symbols(
            of: text[start..<end], isPattern: isPattern,
            keepsBackslashes: followsRedis && !isPattern)
    }

    /// Resolves escapes, and in a pattern the wildcards. If it `keepsBackslashes`, only punctuation and white space can be escaped.
    private static func symbols(
        of bytes: ArraySlice<UInt8>, isPattern: Bool, keepsBackslashes: Bool
    ) -> [TagPattern.Symbol] {
        var symbols: [TagPattern.Symbol] = []
        var index = bytes.startIndex
        while index < bytes.endIndex {
            switch bytes[index] {
            case UInt8(ascii: "\\")
            where index + 1 < bytes.endIndex && (!keepsBackslashes || bytes[index + 1].isEscapable):
                index += 1
                symbols.append(.byte(bytes[index]))
            case UInt8(ascii: "*") where isPattern: symbols.append(.anyText)
            case UInt8(ascii: "?") where isPattern: symbols.append(.anyCharacter)
            case let byte: symbols.append(.byte(byte))
            }
            index += 1
        }
        return symbols
    }

    /// Folds each run of bytes between wildcards.
    private static func folded(_ symbols: [TagPattern.Symbol]) -> [TagPattern.Symbol] {
        var (result, run) = ([TagPattern.Symbol](), [UInt8]())
        for position in 0...symbols.count {
            if position < symbols.count, case .byte(let byte) = symbols[position] {
                run.append(byte)
                continue
            }
            var lower: [UInt8] = []
            lower.append(folding: run.span)
            result += lower.map { .byte($0) }
            if position < symbols.count { result.append(symbols[position]) }
            run = []
        }
        return result
    }
}
