/// Parses the patterns of `=~`. Redis uses the syntax of Rust's `regex` crate, of which this is a subset.
///
/// ```
/// alternatives  sequence ("|" sequence)*
/// sequence      ("(?" flags ")" | atom quantifier?)*
/// atom          "(" ("?" flags? ":" | "?P"? "<" name ">")? alternatives ")" | class | escape | "." | "^" | "$" | character
/// quantifier    ("*" | "+" | "?" | "{" count ("," count?)? "}") "?"?
/// ```
struct RegexParser {
    private typealias Node = RegexSyntax.Node

    private struct Flags {
        var ignoresCase = false
        var isMultiline = false
        var dotMatchesNewline = false
    }

    /// The work of parsing one byte, in the units of ``WorkMeter``.
    static var workPerByte: Int { 256 }

    private let pattern: [Unicode.Scalar]
    private var offset = 0
    private var depth = 0
    private var flags = Flags()
    private var syntax = RegexSyntax()

    /// `literal` is a canonical string, with its quotes.
    ///
    /// - Complexity: O(bytes). Repetitions are not expanded.
    static func parse(_ literal: Span<UInt8>) throws(JSONError) -> RegexSyntax {
        guard literal.count <= JSONLimits.pathByteCount else { throw tooLarge }
        let text = String(decoding: JSONString.decode(literal), as: UTF8.self)
        var parser = RegexParser(Array(text.unicodeScalars))
        let root = try parser.alternatives()
        guard parser.next == nil else { throw parser.invalid("unmatched ')'") }
        guard root.size <= JSONLimits.regexSize else { throw tooLarge }
        parser.syntax.root = root
        return parser.syntax
    }

    private init(_ pattern: [Unicode.Scalar]) { self.pattern = pattern }

    // MARK: Operators

    private mutating func alternatives() throws(JSONError) -> Node {
        var parts: [Node] = []
        repeat {
            var sequence: [Node] = []
            while let scalar = next, scalar != "|", scalar != ")" {
                offset += 1
                if let atom = try atom(scalar) { sequence.append(try quantified(atom)) }
            }
            parts.append(.sequence(sequence))
        } while skip("|")
        return parts.count == 1 ? parts[0] : .alternatives(parts)
    }

    private mutating func quantified(_ atom: Node) throws(JSONError) -> Node {
        var (minimum, maximum): (Int, Int?) = (0, nil)
        if skip("+") {
            minimum = 1
        } else if skip("?") {
            maximum = 1
        } else if skip("{") {
            minimum = try count()
            maximum = minimum
            if skip(",") { maximum = next == "}" ? nil : try count() }
            guard skip("}"), minimum <= maximum ?? minimum else { throw invalid("bad repetition") }
        } else if !skip("*") {
            return atom
        }
        // Laziness doesn't change whether there is a match.
        _ = skip("?")
        return .repetition(atom, minimum: minimum, maximum: maximum)
    }

    private mutating func count() throws(JSONError) -> Int {
        let start = offset
        var count = 0
        while let scalar = next, "0"..."9" ~= scalar {
            count = count * 10 + Int(scalar.value - 0x30)
            guard count <= JSONLimits.regexSize else { throw Self.tooLarge }
            offset += 1
        }
        guard offset > start else { throw invalid("expected a count") }
        return count
    }

    /// Reads what begins with `first`; `nil` if that only sets flags.
    private mutating func atom(_ first: Unicode.Scalar) throws(JSONError) -> Node? {
        var characters = RegexSyntax.CharacterClass(ignoresCase: flags.ignoresCase)
        switch first {
        case "(": return try group()
        case "^": return .anchor(flags.isMultiline ? .lineStart : .textStart)
        case "$": return .anchor(flags.isMultiline ? .lineEnd : .textEnd)
        case "\\" where skip("A"): return .anchor(.textStart)
        case "\\" where skip("z"): return .anchor(.textEnd)
        case "\\" where next == "b" || next == "B":
            syntax.classifies = true
            return .anchor(try take() == "b" ? .wordBoundary : .noWordBoundary)
        case "*", "+", "?", "{": throw invalid("a quantifier needs a character or group before it")
        case ".":
            characters = RegexSyntax.CharacterClass(
                ranges: flags.dotMatchesNewline ? [] : [0x0A...0x0A], isNegated: true)
        case "[": try readClass(into: &characters)
        default:
            if let scalar = try item(first, of: &characters) { Self.add(scalar, to: &characters) }
        }
        if characters.ignoresCase || !characters.categories.isEmpty { syntax.classifies = true }
        syntax.classes.append(characters)
        return .character(syntax.classes.count - 1)
    }

    private mutating func group() throws(JSONError) -> Node? {
        let outer = flags
        if skip("?") {
            if next == "=" || next == "!" || follows("<=") || follows("<!") {
                throw unsupported("look-around")
            }
            if next == "<" || follows("P<") {
                while try take() != ">" {}
            } else {
                try readFlags()
                if skip(")") { return nil }
                offset += 1
            }
        }
        guard depth < JSONLimits.pathDepth else {
            throw JSONError(
                "the regular expression is nested more than \(JSONLimits.pathDepth) levels deep")
        }
        depth += 1
        let inner = try alternatives()
        guard skip(")") else { throw invalid("expected ')'") }
        (depth, flags) = (depth - 1, outer)
        return inner
    }

    /// Stops before `:` or `)`.
    private mutating func readFlags() throws(JSONError) {
        var isOn = true
        while next != ":", next != ")" {
            switch try take() {
            case "i": flags.ignoresCase = isOn
            case "m": flags.isMultiline = isOn
            case "s": flags.dotMatchesNewline = isOn
            case "-" where isOn: isOn = false
            default: throw unsupported("flags other than i, m and s")
            }
        }
    }

    // MARK: Characters

    private mutating func readClass(into characters: inout RegexSyntax.CharacterClass)
        throws(JSONError)
    {
        characters.isNegated = skip("^")
        repeat {
            let first = try classItem(of: &characters)
            guard next == "-", !follows("-]"), !follows("--") else {
                if let first { Self.add(first, to: &characters) }
                continue
            }
            offset += 1
            guard let first, let last = try classItem(of: &characters), first <= last else {
                throw invalid("bad range")
            }
            characters.ranges.append(first.value...last.value)
        } while !skip("]")
    }

    private mutating func classItem(of characters: inout RegexSyntax.CharacterClass)
        throws(JSONError) -> Unicode.Scalar?
    {
        guard next != "[", !follows("&&"), !follows("--"), !follows("~~") else {
            throw unsupported("nested classes, POSIX classes or operations on classes")
        }
        let first = try take()
        return try item(first, of: &characters)
    }

    /// The character that begins with `first`; `nil` for a category, which is added to the class.
    private mutating func item(
        _ first: Unicode.Scalar, of characters: inout RegexSyntax.CharacterClass
    ) throws(JSONError) -> Unicode.Scalar? {
        guard first == "\\" else { return first }
        let letter = try take()
        switch letter {
        case "d", "D": characters.categories.append((.digit, letter == "D"))
        case "w", "W": characters.categories.append((.word, letter == "W"))
        case "s", "S": characters.categories.append((.space, letter == "S"))
        case "a": return "\u{7}"
        case "f": return "\u{C}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "v": return "\u{B}"
        case "x": return try code(digitCount: 2)
        case "u": return try code(digitCount: 4)
        case "p", "P": throw unsupported("Unicode properties")
        case "0"..."9": throw unsupported("backreferences")
        case "a"..."z", "A"..."Z", "<", ">", "\u{80}"...: throw unsupported("such escape")
        default: return letter
        }
        return nil
    }

    /// Reads that many hexadecimal digits, or any number in braces.
    private mutating func code(digitCount: Int) throws(JSONError) -> Unicode.Scalar {
        let isBraced = skip("{")
        var digits = ""
        for _ in 0..<(isBraced ? 8 : digitCount) where next != "}" {
            digits.unicodeScalars.append(try take())
        }
        guard isBraced ? skip("}") : digits.utf8.count == digitCount,
            digits.unicodeScalars.allSatisfy(\.properties.isASCIIHexDigit),
            let value = UInt32(digits, radix: 16), let scalar = Unicode.Scalar(value)
        else { throw invalid("bad character code") }
        return scalar
    }

    private static func add(
        _ scalar: Unicode.Scalar, to characters: inout RegexSyntax.CharacterClass
    ) {
        let value =
            characters.ignoresCase ? RegexCharacter(scalar, classifies: true).folded : scalar.value
        characters.ranges.append(value...value)
    }

    // MARK: Tokens

    private var next: Unicode.Scalar? { offset < pattern.count ? pattern[offset] : nil }

    private func follows(_ text: String) -> Bool {
        pattern[offset...].starts(with: text.unicodeScalars)
    }

    private mutating func skip(_ scalar: Unicode.Scalar) -> Bool {
        guard next == scalar else { return false }
        offset += 1
        return true
    }

    private mutating func take() throws(JSONError) -> Unicode.Scalar {
        guard let scalar = next else { throw invalid("unexpected end") }
        offset += 1
        return scalar
    }

    private func invalid(_ reason: StaticString) -> JSONError {
        JSONError("invalid regular expression at offset \(offset): \(reason)")
    }

    private func unsupported(_ features: StaticString) -> JSONError {
        JSONError("unsupported regular expression at offset \(offset): Martlet has no \(features)")
    }

    private static let tooLarge = JSONError(
        "the regular expression exceeds \(JSONLimits.regexSize) elements, with repetitions expanded"
    )
}
