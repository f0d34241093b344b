import Telemetry

/// The commands on the whole database that a script's source names, whether or not their branch runs.
///
/// It reads string literals, so it misses a command whose name is computed or is an argument of the script.
struct PossibleCalls {
    private typealias Token = LuaTokens.Token

    private static let commands = ["keys", "scan", "dbsize", "randomkey", "flushdb", "flushall"]
    /// How far the arguments of one call are read.
    private static let tokenLimit = 64

    /// The calls that reach all keys, or whose pattern begins with a literal.
    private var known = RefusableRequests()
    /// The commands whose pattern is computed.
    private var computed: [String] = []

    /// - Complexity: O(`source.count`)
    init(in source: [UInt8]) {
        var tokens = LuaTokens(source)
        var previous: (Token?, Token?) = (nil, nil)
        while let token = tokens.next() {
            defer { previous = (previous.1, token) }
            guard let command = Self.commands.first(where: token.isString) else { continue }
            switch previous {
            case (_, .symbol("(")?), (.word("call")?, .symbol(",")?),
                (.word("pcall")?, .symbol(",")?):
                add(command, start: Self.start(of: command, Self.arguments(in: tokens)))
            case (.symbol("=")?, .symbol("=")?), (.symbol("~")?, .symbol("=")?): break
            case (_, .symbol("=")?), (_, .symbol("{")?), (_, .word?):
                add(command, start: Self.start(of: command, []))
            default: break
            }
        }
    }

    var isEmpty: Bool { known.isEmpty && computed.isEmpty }

    /// Each command with what its keys begin with; `nil` if the source doesn't tell.
    var all: [(command: String, start: [UInt8]?)] {
        var calls: [(command: String, start: [UInt8]?)] = computed.map { ($0, nil) }
        for stratum in known.strata {
            for start in stratum.requests.joined() { calls.append((stratum.command, start)) }
        }
        return calls
    }

    /// What a run with these keys can reach. A computed pattern is assumed to stay within their prefixes.
    func requests(using names: [[UInt8]]) -> RefusableRequests {
        var requests = known
        for command in computed {
            for name in names {
                requests.add(SampledPattern(command: command, key: name), .pattern)
            }
        }
        return requests
    }

    private mutating func add(_ command: String, start: [UInt8]?) {
        if let start {
            known.add(SampledPattern(command: command, start: start), .pattern)
        } else if !computed.contains(command) {
            computed.append(command)
        }
    }

    /// What the keys of a call begin with; `nil` if the source doesn't tell.
    private static func start(of command: String, _ arguments: [Token]) -> [UInt8]? {
        guard command == "keys" || command == "scan" else { return [] }
        var pattern = arguments.first
        if command == "scan" {
            guard let option = arguments.lastIndex(where: { $0.isString("match") }) else {
                let hasNoPattern =
                    arguments.count == 1 || arguments.count == 3 && arguments[1].isString("count")
                return hasNoPattern && arguments[0] != .word("unpack") ? [] : nil
            }
            pattern = arguments.dropFirst(option + 1).first
        }
        guard case .string(let text)? = pattern else { return nil }
        // As in `'{' .. name`.
        if text.allSatisfy({ $0 == UInt8(ascii: "{") }) { return nil }
        return SampledPattern.start(of: Array(text.prefix(KeySamples.nameByteLimit)))
    }

    /// The first token of each further argument of a call; empty if they exceed the limit.
    private static func arguments(in tokens: LuaTokens) -> [Token] {
        var arguments: [Token] = []
        var (depth, isFirst) = (0, false)
        for token in tokens.prefix(tokenLimit) {
            if isFirst { arguments.append(token) }
            isFirst = depth == 0 && token == .symbol(",")
            if token == .symbol("(") || token == .symbol("{") { depth += 1 }
            if token == .symbol(")") || token == .symbol("}") { depth -= 1 }
            if depth < 0 { return arguments }
        }
        return []
    }
}
