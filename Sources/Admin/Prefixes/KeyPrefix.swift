import Telemetry

/// A beginning of a key name that may be worth showing. Its text is printable ASCII.
///
/// The admin port has no passwords, so prefixes end before the first part of a name that looks like an identifier. The last
/// part of a name is never included, unless the name is a single word.
struct KeyPrefix: Hashable, Sendable {
    enum Kind: Hashable, Sendable {
        /// It ends with a name that a common library uses.
        case library
        /// It ends with a word and a colon.
        case namespace
        /// It ends with a word and another separator, or before a number.
        case word
        /// It ends with a small number, such as Django's cache version.
        case version
        /// A short first part that is no word, such as Symfony's namespace hash.
        case code
        /// A whole key that is one lowercase word.
        case key
        /// Stands for names that begin with unprintable bytes.
        case binary
    }

    let text: String
    let kind: Kind

    private static let depthLimit = 8
    private static let colon = UInt8(ascii: ":")
    private static let separators = Array(":-_./|#{} ".utf8)
    /// Identifiers follow these, with or without a separator.
    private static let libraryNames = IdentifierPrefixes.all
    /// The default keys and prefixes of Celery, Sidekiq, RQ, Resque, BullMQ, Dramatiq and Asynq.
    fileprivate static let queueKeys = [
        "celery", "unacked", "unacked_index", "unacked_mutex", "queues", "schedule", "retry",
        "dead", "processes",
    ]
    fileprivate static let queuePrefixes = [
        "_kombu.binding.", "queue:", "rq:", "resque:", "bull:", "dramatiq:", "asynq:",
    ]

    /// Whether job libraries use this name by default. Laravel puts the application's name before `queues:`.
    var isOfJobLibrary: Bool {
        kind == .key
            ? Self.queueKeys.contains(text)
            : Self.queuePrefixes.contains(where: text.hasPrefix)
                || text.firstRange(of: "queues:") != nil
    }

    /// The longest spread rule that matches its keys. Rules have no braces or spaces.
    var rule: String? {
        let rule = text.drop { $0 == "{" }.prefix { !"{} ".contains($0) }
        return rule.isEmpty ? nil : String(rule)
    }

    /// What rules are compared with: the name without its leading braces.
    static func matchedPart(of name: [UInt8]) -> ArraySlice<UInt8> {
        name.drop { $0 == UInt8(ascii: "{") }
    }

    static func isSpread(_ name: [UInt8], by rules: [String]) -> Bool {
        rules.contains { $0 == "*" || matchedPart(of: name).starts(with: $0.utf8) }
    }

    /// The prefixes of a sampled name, shortest first.
    static func path(of sampled: [UInt8]) -> [KeyPrefix] {
        var name = sampled.prefix(KeySamples.nameByteLimit)
        // Celery appends these bytes and a digit to a queue's name for each priority.
        if name.suffix(3).dropLast() == [0x06, 0x16] { name = name.dropLast(3) }
        let whole = KeyPrefix(name, .key)
        if whole.isOfJobLibrary || isWord(name) && name.allSatisfy(isLowercase) { return [whole] }
        var path: [KeyPrefix] = []
        var start = 0
        while path.count < depthLimit, path.last?.kind != .library,
            let (end, kind) = part(of: name[start...]) ?? (start == 0 ? code(of: name) : nil)
        {
            path.append(KeyPrefix(name[..<end], kind))
            start = end
        }
        // A hash that contains a dash may begin like a word.
        if let (end, kind) = code(of: name), start < end {
            return [KeyPrefix(name[..<end], kind)]
        }
        if path.isEmpty, name.prefix(16).contains(where: { !(0x20...0x7E).contains($0) }) {
            return [KeyPrefix([], .binary)]
        }
        return path
    }

    private init(_ bytes: ArraySlice<UInt8>, _ kind: Kind) {
        text = String(decoding: bytes, as: UTF8.self)
        self.kind = kind
    }

    /// Where the next part ends, with its separator; `nil` at an identifier or the last part.
    private static func part(of rest: ArraySlice<UInt8>) -> (Int, Kind)? {
        if let known = libraryNames.first(where: { rest.starts(with: $0) }) {
            return (rest.startIndex + known.count, .library)
        }
        // As in `laravel_cache_:` and `{emails}:`.
        if rest.first == colon, rest.startIndex > 0 { return (rest.startIndex + 1, .word) }
        let body = rest.drop(while: separators.contains)
        let word = body.prefix { !separators.contains($0) }
        if word.endIndex < rest.endIndex {
            let isColon = rest[word.endIndex] == colon
            if isWord(word) { return (word.endIndex + 1, isColon ? .namespace : .word) }
            // As in `shop2_`.
            let letters = word.prefix(while: isLowercase)
            if letters.count > 2, isWord(letters), word.count == letters.count + 1,
                word.suffix(1).allSatisfy(isDigit)
            {
                return (word.endIndex + 1, .word)
            }
            let digits = word.dropFirst(word.first == UInt8(ascii: "v") ? 1 : 0)
            if isColon, (1...2).contains(digits.count), digits.allSatisfy(isDigit) {
                return (word.endIndex + 1, .version)
            }
            return nil
        }
        let stem = word.prefix(while: isLowercase)
        let number = word.dropFirst(stem.count)
        guard rest.startIndex == 0, stem.count > 2, isWord(stem), !number.isEmpty,
            number.allSatisfy(isDigit)
        else { return nil }
        return (stem.endIndex, .word)
    }

    private static func code(of name: ArraySlice<UInt8>) -> (Int, Kind)? {
        guard let end = name.prefix(13).firstIndex(of: colon) else { return nil }
        let code = name[..<end]
        let isPlain = code.allSatisfy { isLetter($0) || isDigit($0) || "+-".utf8.contains($0) }
        // Not `user-17:`.
        let isName = code.contains(UInt8(ascii: "-")) && !code.contains(where: isUppercase)
        return isPlain && !isName && code.contains(where: isLetter) ? (end + 1, .code) : nil
    }

    /// Whether it reads like a word or an abbreviation, in lowercase, uppercase or camel case.
    private static func isWord(_ bytes: ArraySlice<UInt8>) -> Bool {
        guard (1...15).contains(bytes.count), bytes.allSatisfy(isLetter) else { return false }
        let capitalCount = bytes.dropFirst().count(where: isUppercase)
        guard capitalCount * 5 <= bytes.count || bytes.allSatisfy(isUppercase) else { return false }
        if bytes.count >= 6, bytes.allSatisfy({ $0 | 0x20 <= UInt8(ascii: "f") }) { return false }
        return bytes.split { "aeiouy".utf8.contains($0 | 0x20) }.allSatisfy { $0.count <= 4 }
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
    private static func isLowercase(_ byte: UInt8) -> Bool { (0x61...0x7A).contains(byte) }
    private static func isUppercase(_ byte: UInt8) -> Bool { (0x41...0x5A).contains(byte) }
    private static func isLetter(_ byte: UInt8) -> Bool { isLowercase(byte) || isUppercase(byte) }
}

/// Whether a spread rule is, or lies within, a job library's default name.
package func isJobLibraryRule(_ rule: String) -> Bool {
    KeyPrefix.queueKeys.contains(rule)
        || KeyPrefix.queuePrefixes.contains { "\(rule):".hasPrefix($0) }
}
