/// The command line, with the forms of `redis-server` turned into `martlet serve`.
///
/// Directives bypass the argument parser, which would take a value such as `-flushall` for options.
struct Invocation: Sendable {
    /// For the argument parser.
    private(set) var arguments: [String]
    /// Each Redis flag without its dashes, followed by its values.
    private(set) var redisFlags: [[String]] = []
    /// Whether the program or its first argument has the name of Redis's server, or the command is `hand-back`.
    private(set) var isRedisServer = false

    /// `words` starts with the program's name.
    init(_ words: [String]) {
        var rest = words.dropFirst()
        arguments = Array(rest)
        let first = rest.first ?? ""
        var subcommand = "serve"
        if Self.namesServer(words.first ?? "") {
            isRedisServer = true
        } else if first == "hand-back" {
            (subcommand, isRedisServer) = (rest.removeFirst(), true)
        } else if first == "serve" || Self.namesServer(first) {
            isRedisServer = rest.removeFirst() != "serve"
        } else if !Self.impliesServe(first) {
            return
        }
        arguments = [subcommand]
        if let path = rest.first, isRedisServer || path.hasSuffix(".conf"),
            path == "-" || !path.hasPrefix("-")
        {
            rest.removeFirst()
            arguments += ["--config", path == "-" ? "/dev/stdin" : path]
        }
        while let word = rest.popFirst() {
            let name = word.dropFirst(2).prefix { $0 != "=" && $0 != " " }.lowercased()
            guard word.hasPrefix("--"), RedisDirectiveKind(name) != nil else {
                arguments.append(isRedisServer && word == "-v" ? "--version" : word)
                continue
            }
            let values = rest.prefix { !$0.hasPrefix("--") }
            rest.removeFirst(values.count)
            redisFlags.append([String(word.dropFirst(2))] + values)
        }
    }

    private static func namesServer(_ path: String) -> Bool {
        ["redis-server", "valkey-server"].contains(path.split(separator: "/").last ?? "")
    }

    private static func impliesServe(_ word: String) -> Bool {
        let parserFlags = [
            "--help", "--version", "--generate-completion-script", "--experimental", "---",
        ]
        return word.hasSuffix(".conf")
            || word.hasPrefix("--") && word != "--" && !parserFlags.contains { word.hasPrefix($0) }
    }
}
