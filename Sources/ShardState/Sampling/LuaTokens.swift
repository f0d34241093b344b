/// Splits Lua source far enough to tell string literals from code and comments.
struct LuaTokens: Sequence, IteratorProtocol {
    enum Token: Equatable {
        /// A name, keyword or integer.
        case word(String)
        /// Without its delimiters. Escapes are not decoded.
        case string(ArraySlice<UInt8>)
        case symbol(Unicode.Scalar)

        /// Whether it is a literal of these lowercase letters, in any case.
        func isString(_ letters: String) -> Bool {
            guard case .string(let text) = self else { return false }
            return text.elementsEqual(letters.utf8) { $0 | 0x20 == $1 }
        }
    }

    private var rest: ArraySlice<UInt8>

    init(_ source: [UInt8]) { rest = source[...] }

    mutating func next() -> Token? {
        skipSpaceAndComments()
        if let text = takeLongString() { return .string(text) }
        let word = rest.prefix(while: Self.isOfWord)
        rest.removeFirst(word.count)
        if !word.isEmpty { return .word(String(decoding: word, as: UTF8.self)) }
        guard let first = rest.popFirst() else { return nil }
        guard "'\"".utf8.contains(first) else { return .symbol(Unicode.Scalar(first)) }
        let text = rest
        while let byte = rest.popFirst(), byte != first {
            if byte == UInt8(ascii: "\\") { rest = rest.dropFirst() }
        }
        return .string(text.dropLast(rest.count + 1))
    }

    private mutating func skipSpaceAndComments() {
        while true {
            rest = rest.drop { $0 <= UInt8(ascii: " ") }
            guard rest.starts(with: "--".utf8) else { return }
            rest.removeFirst(2)
            if takeLongString() == nil { rest = rest.drop { !"\r\n".utf8.contains($0) } }
        }
    }

    /// As in `[==[text]==]`.
    private mutating func takeLongString() -> ArraySlice<UInt8>? {
        let (opening, closing) = (UInt8(ascii: "["), UInt8(ascii: "]"))
        guard rest.first == opening else { return nil }
        let level = rest.dropFirst().prefix { $0 == UInt8(ascii: "=") }
        guard rest.dropFirst(1 + level.count).first == opening else { return nil }
        let delimiter = [closing] + Array(level) + [closing]
        let text = rest.dropFirst(delimiter.count)
        let end = text.indices.first { text[$0...].starts(with: delimiter) } ?? text.endIndex
        rest = text[end...].dropFirst(delimiter.count)
        return text[..<end]
    }

    private static func isOfWord(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "_": true
        default: false
        }
    }
}
