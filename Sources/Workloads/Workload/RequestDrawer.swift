import Commands
import Primitives

/// Draws requests from what the command table says of its commands, so that each new one takes part by itself.
///
/// Many of them fail, as their keys hold other types. What counts is that all replicas do the same with them.
struct RequestDrawer {
    /// All that is done on keys; scripts are the ``ScriptDrawer``'s.
    static let commands: [Command] = {
        let table = CommandTable.standard
        let rows = (0..<table.count).flatMap { index in
            table[index].subcommands.isEmpty ? [table[index]] : table[index].subcommands
        }
        return rows.filter { command in
            switch command.body {
            case .read, .write: !command.keys.flags.isEmpty
            case .session, .script, .message: false
            }
        }
    }()

    private let keys: [[UInt8]]
    private let serial: Int
    private var words: [[UInt8]] = []
    /// How many values the next list has, where something before it has said so.
    private var nextCount: Int?

    /// - Parameters:
    ///   - keys: The names to choose from.
    ///   - serial: For values that no other request writes.
    ///   - generator: Chooses.
    /// - Returns: The words of a request.
    static func draw(
        keys: [[UInt8]], serial: Int, _ generator: inout SeededGenerator
    ) -> [[UInt8]] {
        let command = generator.choice(of: commands)
        var drawer = RequestDrawer(keys: keys, serial: serial)
        drawer.words = command.fullName.split(separator: "|").map { .ascii(String($0)) }
        drawer.add(command.documentation.arguments, &generator)
        return drawer.words
    }

    private init(keys: [[UInt8]], serial: Int) {
        self.keys = keys
        self.serial = serial
    }

    private mutating func add(_ arguments: [CommandArgument], _ generator: inout SeededGenerator) {
        // As in `STREAMS key [key ...] id [id ...]`.
        let areParallel =
            arguments.count > 1 && arguments.allSatisfy { $0.flags.contains(.multiple) }
        let shared = areParallel ? generator.number(in: 1...2) : nil
        for argument in arguments {
            if argument.flags.contains(.optional), generator.chance(percent: 65) { continue }
            if argument.kind == .integer, argument.name.hasPrefix("num") {
                let count = generator.number(in: 1...3)
                addToken(of: argument)
                words.append(.ascii("\(count)"))
                nextCount = count
                continue
            }
            var count = 1
            if argument.flags.contains(.multiple) {
                count = shared ?? nextCount ?? generator.number(in: 1...3)
                nextCount = nil
            }
            for turn in 0..<count {
                if turn == 0 || argument.flags.contains(.multipleToken) { addToken(of: argument) }
                addValue(of: argument, &generator)
            }
        }
    }

    private mutating func addToken(of argument: CommandArgument) {
        if let token = argument.token { words.append(.ascii(token)) }
    }

    private mutating func addValue(
        of argument: CommandArgument, _ generator: inout SeededGenerator
    ) {
        switch argument.kind {
        case .pureToken: break
        case .oneOf: add([generator.choice(of: argument.arguments)], &generator)
        case .block: add(argument.arguments, &generator)
        case .key: words.append(generator.choice(of: keys))
        case .pattern where argument.token == "GET":
            words.append(.ascii(generator.choice(of: ["#", "*", "*->a"])))
        case .pattern: words.append(.ascii(generator.choice(of: ["*", "a*", "?"])))
        case .double where argument.name == "timeout": words.append(.ascii("0.05"))
        case .double where ["radius", "width", "height"].contains(argument.name):
            words.append(.ascii(generator.choice(of: ["2", "300", "30000"])))
        case .double: words.append(.ascii(generator.choice(of: ["0.5", "2", "-1.25"])))
        case .unixTime:
            let seconds = 1_700_000_000 + generator.number(in: 0...200)
            let isMilliseconds = argument.name.hasSuffix("milliseconds")
            words.append(.ascii("\(isMilliseconds ? seconds * 1_000 : seconds)"))
        case .integer: words.append(.ascii("\(Self.integer(argument.name, &generator))"))
        case .string: words.append(.ascii(text(argument.name, &generator)))
        }
    }

    /// Times are short, so that nothing waits for long.
    private static func integer(_ name: String, _ generator: inout SeededGenerator) -> Int {
        let isTime = ["seconds", "time", "ttl", "ms", "wait"].contains { name.contains($0) }
        return generator.choice(
            of: isTime ? [1, 20, 100, 200] : [0, 1, 1, 2, 3, 5, 10, 100, -1, -2])
    }

    private func text(_ name: String, _ generator: inout SeededGenerator) -> String {
        let choices: [String]
        switch name {
        case _ where name.hasPrefix("group"): choices = ["g", "h"]
        case _ where name.hasPrefix("consumer"): choices = ["c", "d"]
        case "owner", "field", "name", "producer-id", "idempotent-id": choices = ["a", "b", "n"]
        case "encoding": choices = ["u1", "u8", "i5", "i64"]
        case "min-idle-time": choices = ["0", "5"]
        case "min", "max", "stop": choices = ["-", "+", "[1", "0", "-1", "(7"]
        case "start": choices = ["-", "0", "(1-1", "2"]
        case "end": choices = ["+", "+", "3-1", "9"]
        case _ where name.hasSuffix("id") || name == "threshold":
            choices = ["*", "*", "$", ">", "0", "0-1", "1-1", "2-1", "3", "5-*"]
        default: choices = ["1", "7", "2.5", "", "v\(serial)", "w\(serial)"]
        }
        return generator.choice(of: choices)
    }
}
