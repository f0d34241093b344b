/// How a command is written. Its name, arguments, arity and the places of its keys follow from this line.
///
/// The line is the one that redis.io shows. Words in capitals are sent as they are; the others stand for
/// values. `[…]` is optional, `<a | b>` is a choice, and `key [key ...]` is one or more keys.
///
/// `COMMAND DOCS` answers more than such a line shows. Marks say it, which ``Command/syntax`` leaves out:
///
/// - `increment:double`: the type of a value whose name isn't in ``SyntaxParser/kinds``; else it's a string.
/// - `KEEPTTL@6.0.0`, `[NX | XX]@2.6.12`: the version of Redis that the argument came with.
/// - `[condition: NX | XX]`: the name of what is between the brackets.
/// - `<data: key value> ...`: as `key value [key value ...]`, with a name.
/// - `X <GROUP name>`: as `X GROUP name`, where `GROUP` would be taken for a subcommand.
///
/// Signs that are sent as they are, such as `~`, get their names from a list in ``SyntaxParser``.
struct SyntaxLine {
    /// In lower case; a subcommand has its container's name first.
    let names: [String]
    let arguments: [CommandArgument]

    /// - Throws: What is wrong with the line, and where.
    init(parsing text: String) throws(SyntaxMistake) {
        var parser = SyntaxParser(text)
        names = try parser.parseNames()
        arguments = try parser.parseArguments()
    }

    /// The line of a row of the command table.
    init(of row: String) {
        do throws(SyntaxMistake) {
            try self.init(parsing: row)
        } catch {
            // Not a precondition, whose message a release build leaves out.
            fatalError("command \(row): column \(error.column): \(error.reason)")
        }
    }

    /// As ``Command/arity``.
    var arity: Int {
        let count = names.count + arguments.leastWordCount
        return arguments.allSatisfy(\.hasFixedCount) ? count : -count
    }

    /// The first argument that is a key, and the keys right behind it; or those behind a word, as in `STREAMS
    /// key [key ...] id [id ...]`. None where other options come before them, since it depends on the
    /// request then where they are; but see ``DestinationOption``.
    var keys: KeyPositions {
        if let destination = DestinationOption(rawValue: names[0]) {
            return KeyPositions(firstAnd: destination)
        }
        if let index = arguments.firstIndex(where: \.hasKeysAndAsManyOthers),
            let token = arguments[index].token
        {
            let first = names.count + arguments[..<index].leastWordCount + 1
            return KeyPositions(behind: token, first: first)
        }
        guard let index = arguments.firstIndex(where: \.isKey),
            arguments[..<index].allSatisfy(\.hasFixedCount)
        else { return .none }
        let first = names.count + arguments[..<index].leastWordCount
        let step = max(arguments[index].arguments.count, 1)
        if index > 0, arguments[index - 1].name == "numkeys" {
            return KeyPositions(countedAt: first - 1, first: first, step: step)
        }
        if index + 1 < arguments.count, arguments[index + 1].name == "numkeys" {
            return KeyPositions(countedAt: first + 1, first: first, step: step)
        }
        let end = arguments[index...].firstIndex { !$0.isKey } ?? arguments.endIndex
        guard arguments[index..<end].contains(where: { $0.flags.contains(.multiple) }) else {
            return KeyPositions(first: first, last: first + end - index - 1, step: step)
        }
        return KeyPositions(first: first, last: -1 - arguments[end...].leastWordCount, step: step)
    }
}

extension CommandArgument {
    /// A key, or several values of which the first is one.
    fileprivate var isKey: Bool {
        token == nil && (kind == .key || kind == .block && arguments.first?.kind == .key)
    }

    /// A word with keys behind it, and another argument for each.
    fileprivate var hasKeysAndAsManyOthers: Bool {
        token != nil && arguments.count == 2 && arguments[0].kind == .key
            && arguments.allSatisfy { $0.flags.contains(.multiple) }
    }

    /// How many words of a request it takes at least.
    fileprivate var leastWordCount: Int {
        flags.contains(.optional) ? 0 : (token == nil ? 0 : 1) + leastValueCount
    }

    /// How many words follow the token; `nil` if that depends on the request.
    var valueCount: Int? {
        flags.contains(.multiple) || !arguments.allSatisfy(\.hasFixedCount) ? nil : leastValueCount
    }

    private var leastValueCount: Int {
        switch kind {
        case .pureToken: 0
        case .block: arguments.leastWordCount
        case .oneOf: max(arguments.map(\.leastWordCount).min() ?? 0, 1)
        case .string, .integer, .double, .key, .pattern, .unixTime: 1
        }
    }

    /// Whether it always takes as many words.
    fileprivate var hasFixedCount: Bool {
        flags.isDisjoint(with: [.optional, .multiple]) && arguments.allSatisfy(\.hasFixedCount)
            && (kind != .oneOf || arguments.allSatisfy { $0.leastWordCount == leastValueCount })
    }
}

extension Sequence<CommandArgument> {
    fileprivate var leastWordCount: Int { reduce(0) { $0 + $1.leastWordCount } }
}
