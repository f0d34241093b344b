import Primitives

/// Validates JSON (RFC 8259) and converts it to canonical text, the form in which documents are stored.
///
/// Canonical text has no whitespace and no duplicate names, and escapes only quotes, backslashes and control characters.
/// Members keep their order, and numbers their spelling.
package struct JSONScanner: ~Copyable, ~Escapable {
    package struct Outcome {
        /// The canonical text; `nil` if the input is already canonical.
        package let rewritten: [UInt8]?
        /// How deeply arrays and objects are nested; 0 for a scalar.
        package let depth: Int
    }

    /// The work of scanning one byte, in the units of ``WorkMeter``.
    package static let workPerByte = 4

    let input: Span<UInt8>
    /// The canonical form of the input before `copiedEnd`, which stays 0 until something has to change.
    var output = ByteBuffer()
    private var copiedEnd = 0
    private var maximumDepth = 0
    private var mayHaveDuplicates = false
    /// The fingerprints of large objects' names. Sorting them costs more than scanning, so it waits until the text is known to be valid.
    private var uncheckedNames: [[UInt32]] = []

    @_lifetime(copy input)
    private init(_ input: Span<UInt8>) { self.input = input }

    /// Scans one value.
    ///
    /// - Complexity: O(bytes), plus sorting the names of objects with over 64 members.
    package static func scan(_ input: Span<UInt8>) throws(JSONError) -> Outcome {
        var scanner = JSONScanner(input)
        let valueEnd = try scanner.value(at: 0, depth: 0)
        let end = scanner.dropWhitespace(at: valueEnd)
        guard end == input.count else { throw .invalidText("text after the value", at: end) }
        var rewritten: [UInt8]?
        if scanner.copiedEnd > 0 {
            scanner.drop(end..<end)
            rewritten = scanner.output.take()
        }
        let uncheckedNames = scanner.uncheckedNames
        if scanner.mayHaveDuplicates || uncheckedNames.contains(where: NameFilter.haveRepeat) {
            if let text = rewritten {
                rewritten = DuplicateNames.resolve(in: text.span) ?? text
            } else {
                rewritten = DuplicateNames.resolve(in: input)
            }
        }
        return Outcome(rewritten: rewritten, depth: scanner.maximumDepth)
    }

    package static func isCanonical(_ input: Span<UInt8>) -> Bool {
        guard let outcome = try? scan(input) else { return false }
        return outcome.rewritten == nil
    }

    // MARK: Hot path

    /// Like all scanning methods, returns the offset after what it has scanned.
    @inline(__always)
    private mutating func value(at offset: Int, depth: Int) throws(JSONError) -> Int {
        var (start, byte) = (offset, input.byte(at: offset))
        if byte <= ASCII.space {
            start = dropWhitespace(at: start)
            byte = input.byte(at: start)
        }
        if byte == ASCII.quote { return try string(at: start) }
        if byte.isDigit || byte == ASCII.minus { return try input.numberEnd(at: start) }
        if byte == ASCII.openBrace { return try object(at: start, depth: depth &+ 1) }
        if byte == ASCII.openBracket { return try array(at: start, depth: depth &+ 1) }
        // The words are "true", "null" and "false".
        let word = input.word(at: start)
        if word & 0xFFFF_FFFF == 0x6575_7274 || word & 0xFFFF_FFFF == 0x6C6C_756E {
            return start &+ 4
        }
        if word & 0xFF_FFFF_FFFF == 0x65_736C_6166 { return start &+ 5 }
        throw .invalidText("expected a value", at: start)
    }

    @inline(never)
    private mutating func object(at start: Int, depth: Int) throws(JSONError) -> Int {
        var offset = try enterContainer(at: start, depth: depth)
        if input.byte(at: offset) == ASCII.closeBrace { return offset &+ 1 }
        var names = NameFilter()
        while true {
            let name = try find(ASCII.quote, at: offset, else: "expected a name in double quotes")
            offset = try string(at: name)
            // Two spellings of one name have different fingerprints.
            if copiedEnd > name { mayHaveDuplicates = true }
            names.insert(NameFilter.fingerprint(of: input, from: name, to: offset &- 1))
            offset = try find(ASCII.colon, at: offset, else: "expected ':'")
            offset = try value(at: offset &+ 1, depth: depth)
            if input.byte(at: offset) <= ASCII.space { offset = dropWhitespace(at: offset) }
            guard input.byte(at: offset) == ASCII.comma else { break }
            offset &+= 1
        }
        if names.finish(unchecked: &uncheckedNames) { mayHaveDuplicates = true }
        return try find(ASCII.closeBrace, at: offset, else: "expected ',' or '}'") &+ 1
    }

    @inline(never)
    private mutating func array(at start: Int, depth: Int) throws(JSONError) -> Int {
        var offset = try enterContainer(at: start, depth: depth)
        if input.byte(at: offset) == ASCII.closeBracket { return offset &+ 1 }
        while true {
            offset = try value(at: offset, depth: depth)
            if input.byte(at: offset) <= ASCII.space { offset = dropWhitespace(at: offset) }
            guard input.byte(at: offset) == ASCII.comma else { break }
            offset &+= 1
        }
        return try find(ASCII.closeBracket, at: offset, else: "expected ',' or ']'") &+ 1
    }

    @inline(__always)
    private mutating func enterContainer(at start: Int, depth: Int) throws(JSONError) -> Int {
        if depth > maximumDepth {
            guard depth <= JSONLimits.depth else { throw .textTooDeep(at: start) }
            maximumDepth = depth
        }
        let next = start &+ 1
        return input.byte(at: next) > ASCII.space ? next : dropWhitespace(at: next)
    }

    /// The offset of `byte`, which must be the next one after any whitespace.
    @inline(__always)
    private mutating func find(_ byte: UInt8, at offset: Int, else reason: StaticString)
        throws(JSONError) -> Int
    {
        if input.byte(at: offset) == byte { return offset }
        let next = dropWhitespace(at: offset)
        guard input.byte(at: next) == byte else { throw .invalidText(reason, at: next) }
        return next
    }

    @inline(__always)
    private mutating func string(at start: Int) throws(JSONError) -> Int {
        var offset = start &+ 1
        while true {
            offset = input.stringStop(from: offset, isValidating: true)
            if input.byte(at: offset) == ASCII.quote { return offset &+ 1 }
            offset = try specialCharacters(at: offset)
        }
    }

    // MARK: Rewriting

    @inline(never)
    private mutating func dropWhitespace(at start: Int) -> Int {
        var end = start
        while input.byte(at: end).isWhitespace { end &+= 1 }
        if end > start { drop(start..<end) }
        return end
    }

    /// Leaves a part of the input out of the output. The caller may then append a replacement.
    @inline(__always)
    mutating func drop(_ range: Range<Int>) {
        if copiedEnd == 0 { output.reserveCapacity(input.count + 16) }
        output.append(copying: input.extracting(copiedEnd..<range.lowerBound))
        copiedEnd = range.upperBound
    }
}
