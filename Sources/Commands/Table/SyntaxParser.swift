/// What is wrong with a syntax line.
struct SyntaxMistake: Error, Equatable {
    /// Of the first character that doesn't fit, from 1.
    let column: Int
    let reason: String
}

/// Reads a ``SyntaxLine``, word by word.
struct SyntaxParser {
    /// The types of values whose names always mean the same; others are strings, unless a mark says more.
    static let kinds: [(name: String, kind: CommandArgument.Kind)] = [
        ("key", .key), ("newkey", .key), ("source", .key), ("destination", .key),
        ("seconds", .integer), ("milliseconds", .integer),
        ("unix-time-seconds", .unixTime), ("unix-time-milliseconds", .unixTime),
        ("numkeys", .integer), ("numfields", .integer), ("count", .integer), ("cursor", .integer),
        ("index", .integer), ("offset", .integer), ("increment", .integer), ("integer", .integer),
        ("float", .double), ("pattern", .pattern),
    ]

    /// What tokens that aren't words are called.
    private static let signs: [(text: String, name: String)] = [
        ("=", "equal"), ("~", "approximately"), ("*", "auto_id"), ("$", "new_id"),
    ]

    /// A word, or one of `[`, `]`, `<`, `>`, `|`, `...` and `@version`.
    private struct Word {
        var text: String
        var column: Int

        var isOpening: Bool { text == "[" || text == "<" }
        /// Whether an argument can't begin with it.
        var isEnd: Bool {
            text == "]" || text == ">" || text == "|" || text == "..." || text.hasPrefix("@")
        }
        var isToken: Bool { !isEnd && !isOpening && text.utf8.allSatisfy { !(97...122 ~= $0) } }
    }

    /// An argument before tokens are joined with the values behind them.
    private struct Piece {
        enum Form { case token, value, choice, option }

        var argument: CommandArgument
        var form: Form
    }

    private let words: [Word]
    private var index = 0
    private let byteCount: Int

    init(_ text: String) {
        words = Self.split(text)
        byteCount = text.utf8.count
    }

    private static func split(_ text: String) -> [Word] {
        var words: [Word] = []
        var word: [UInt8] = []
        func end(before column: Int) {
            guard !word.isEmpty else { return }
            let text = String(decoding: word, as: UTF8.self)
            words.append(Word(text: text, column: column - word.count))
            word.removeAll(keepingCapacity: true)
        }
        var column = 0
        for byte in text.utf8 {
            column += 1
            switch byte {
            case UInt8(ascii: " "), UInt8(ascii: "\n"): end(before: column)
            case UInt8(ascii: "["), UInt8(ascii: "]"), UInt8(ascii: "<"), UInt8(ascii: ">"):
                end(before: column)
                word.append(byte)
                end(before: column + 1)
            case UInt8(ascii: "@"):
                end(before: column)
                word.append(byte)
            default: word.append(byte)
            }
        }
        end(before: column + 1)
        return words
    }

    // MARK: Words

    private var word: Word? { index < words.count ? words[index] : nil }

    private func mistake(_ reason: String) -> SyntaxMistake {
        SyntaxMistake(column: word?.column ?? byteCount + 1, reason: reason)
    }

    /// Whether the next word is `text`, which is passed then.
    private mutating func skip(_ text: String) -> Bool {
        guard word?.text == text else { return false }
        index += 1
        return true
    }

    // MARK: Arguments

    mutating func parseNames() throws(SyntaxMistake) -> [String] {
        var names: [String] = []
        while let word, word.isToken {
            names.append(word.text.lowercased())
            index += 1
        }
        guard 1...2 ~= names.count else { throw mistake("one or two names in capitals come first") }
        return names
    }

    mutating func parseArguments() throws(SyntaxMistake) -> [CommandArgument] {
        let arguments = try parseSequence()
        guard word == nil else { throw mistake("no argument begins so") }
        return arguments
    }

    /// Reads what stands side by side.
    private mutating func parseSequence() throws(SyntaxMistake) -> [CommandArgument] {
        var pieces: [Piece] = []
        while let word, !word.isEnd {
            var piece: Piece
            if word.isOpening {
                guard let found = try parseBrackets(after: &pieces) else { continue }
                piece = found
            } else if word.isToken {
                index += 1
                let sign = Self.signs.first { $0.text == word.text }
                let token = CommandArgument(
                    sign?.name ?? word.text.lowercased(), .pureToken, token: word.text)
                piece = Piece(argument: token, form: .token)
            } else {
                piece = Piece(argument: try parseValue(word), form: .value)
            }
            if let word = self.word, word.text.hasPrefix("@") {
                piece.argument.since = String(word.text.dropFirst())
                index += 1
            }
            pieces.append(piece)
        }
        return Self.join(pieces)
    }

    private mutating func parseValue(_ word: Word) throws(SyntaxMistake) -> CommandArgument {
        guard let colon = word.text.lastIndex(of: ":") else {
            index += 1
            let known = Self.kinds.first { $0.name == word.text }
            return CommandArgument(word.text, known?.kind ?? .string)
        }
        guard let kind = CommandArgument.Kind(rawValue: String(word.text[colon...].dropFirst()))
        else { throw mistake("no type of arguments is behind the colon") }
        index += 1
        return CommandArgument(String(word.text[..<colon]), kind)
    }

    /// Reads `[…]` or `<…>`.
    ///
    /// - Returns: `nil` when it was `[key ...]`, which says that the last of `pieces` are repeated.
    private mutating func parseBrackets(
        after pieces: inout [Piece]
    ) throws(SyntaxMistake) -> Piece? {
        let isOptional = word?.text == "["
        index += 1
        var name: String?
        if let word, word.text.hasSuffix(":") {
            name = String(word.text.dropLast())
            index += 1
        }
        var choices: [[CommandArgument]] = []
        repeat {
            choices.append(try parseSequence())
            if choices.last?.isEmpty == true { throw mistake("an argument is missing") }
        } while skip("|")
        let isRepetition = isOptional && skip("...")
        guard skip(isOptional ? "]" : ">") else { throw mistake("a bracket isn't closed") }
        if isRepetition {
            try Self.repeatLast(
                of: &pieces, as: choices[0], orThrow: mistake("nothing is repeated"))
            return nil
        }
        var argument = Self.argument(of: choices, isOptional: isOptional)
        if let name { argument.name = name }
        if isOptional {
            argument.flags.insert(.optional)
            return Piece(argument: argument, form: .option)
        }
        guard skip("...") else { return Piece(argument: argument, form: .choice) }
        argument.flags.insert(.multiple)
        return Piece(argument: argument, form: .value)
    }

    // MARK: Groups

    private static func group(
        _ kind: CommandArgument.Kind, _ arguments: [CommandArgument]
    ) -> CommandArgument {
        CommandArgument(arguments.map(\.name).joined(separator: "_"), kind, arguments)
    }

    /// What stands between brackets, as one argument.
    private static func argument(
        of choices: [[CommandArgument]], isOptional: Bool
    ) -> CommandArgument {
        if choices.count > 1 {
            return group(.oneOf, choices.map { $0.count == 1 ? $0[0] : group(.block, $0) })
        }
        // In `<GROUP name>` the brackets only keep the token from being taken for a subcommand.
        let isAlone = choices[0].count == 1 && (isOptional || choices[0][0].token != nil)
        return isAlone ? choices[0][0] : group(.block, choices[0])
    }

    /// Marks the last of `pieces` as repeated; several become one argument.
    private static func repeatLast(
        of pieces: inout [Piece], as repeated: [CommandArgument],
        orThrow mistake: @autoclosure () -> SyntaxMistake
    ) throws(SyntaxMistake) {
        let last = pieces.suffix(repeated.count).map(\.argument)
        guard last.map(\.name) == repeated.map(\.name) else { throw mistake() }
        var argument = last.count == 1 ? last[0] : group(.block, last)
        argument.flags.insert(.multiple)
        if last.count == 1, repeated[0].token != nil { argument.flags.insert(.multipleToken) }
        pieces.removeLast(last.count)
        pieces.append(Piece(argument: argument, form: .value))
    }

    /// Gives each token what is behind it: the values, as in `EX seconds` and `LIMIT offset count`, or a choice.
    private static func join(_ pieces: [Piece]) -> [CommandArgument] {
        var arguments: [CommandArgument] = []
        var index = 0
        while index < pieces.count {
            let piece = pieces[index]
            index += 1
            var end = index
            if piece.form == .token {
                while end < pieces.count, pieces[end].form == .value { end += 1 }
                if end == index, end < pieces.count, pieces[end].form == .choice { end += 1 }
            }
            guard end > index else {
                arguments.append(piece.argument)
                continue
            }
            let values = pieces[index..<end].map(\.argument)
            var argument = values[0]
            if values.count > 1 {
                argument = CommandArgument(piece.argument.name, .block, values)
            }
            argument.token = piece.argument.token
            argument.since = argument.since ?? piece.argument.since
            arguments.append(argument)
            index = end
        }
        return arguments
    }
}
