import Commands
import Primitives
import Runtime
import Settings

/// Translates Redis directives into settings, parameters and users.
///
/// Each directive in force ends up in ``summary``, ``warnings`` or ``problems``, none of which quotes a secret.
struct RedisTranslation: Sendable {
    private enum Outcome {
        case applied, unnecessary
        case warning(String)
    }

    private(set) var settings = RedisSettings()
    private(set) var declared = DeclaredMetadata()
    private(set) var warnings: [String] = []
    private(set) var problems: [SettingProblem] = []
    /// Whether a `user` directive admits clients without a password.
    private(set) var hasUserWithoutPassword = false
    private(set) var daemonizes = false
    private(set) var pidPath: String?
    private var applied: Set<String> = []
    private var unnecessary: Set<String> = []
    /// The last directive of each name, which overrides earlier ones.
    private let last: [String: RedisDirective]

    private static let cumulativeNames = [
        "user", "client-output-buffer-limit", "rename-command", "loadmodule",
    ]
    /// These stay per node, so that nodes of different sizes can have different limits.
    private static let settingKeys = [
        "maxmemory": "limits.max-memory", "maxclients": "limits.max-clients",
        "maxmemory-policy": "limits.eviction-policy", "maxmemory-databases": "limits.databases",
    ]

    init(_ directives: [RedisDirective], warnings earlier: [String] = []) {
        warnings = earlier
        last = Dictionary(directives.map { ($0.name, $0) }) { $1 }
        for directive in directives
        where last[directive.name] == directive || Self.cumulativeNames.contains(directive.name) {
            do throws(SettingsError) {
                switch try translate(directive) {
                case .applied: applied.insert(directive.name)
                case .unnecessary: unnecessary.insert(directive.name)
                case .warning(let text): warnings.append("\(directive.location): \(text)")
                }
            } catch {
                problems += error.problems
            }
        }
        if declared.users[.standard] != nil, let password = last["requirepass"],
            applied.remove(password.name) != nil
        {
            warnings.append(
                "\(password.location): has no effect; the rules of \"user default\" set its passwords"
            )
        }
    }

    /// Takes note of what has become of `bind` in the final settings.
    mutating func settleBind(with final: NodeSettings, isOverridden: Bool) {
        if isOverridden {
            settings.otherHosts = []
        } else if let bind = settings.bind, let host = final.plainListen?.host, host != bind.host {
            applied.remove("bind")
            warnings.append(
                "\(bind.location): the node listens on \(host) only, until requirepass or protected-mode no is set"
            )
        }
    }

    var summary: [String] {
        [("applied", applied), ("unnecessary in Martlet", unnecessary.subtracting(applied))].filter
        { !$1.isEmpty }
        .map { "Redis directives \($0): \($1.sorted().joined(separator: ", "))" }
    }

    var directory: String? { last["dir"]?.text }
    var rdbName: String { last["dbfilename"]?.text ?? "dump.rdb" }
    var aofDirectoryName: String { last["appenddirname"]?.text ?? "appendonlydir" }
    var aofName: String { last["appendfilename"]?.text ?? "appendonly.aof" }
    var databaseCount: Int? { last["databases"].flatMap { Int($0.text) } }
    var usesAOF: Bool { last["appendonly"]?.text.lowercased() == "yes" }
    var loadsTruncatedAOF: Bool { last["aof-load-truncated"]?.text.lowercased() != "no" }

    private mutating func translate(_ directive: RedisDirective) throws(SettingsError) -> Outcome {
        switch RedisDirectiveKind(directive.name) {
        case .special: return try translateSpecial(directive)
        case .parameter(let parameter): return try translate(directive, as: parameter)
        case .unnecessary: return .unnecessary
        case .warned(let text, let harmless):
            return harmless.contains(directive.text.lowercased())
                ? .unnecessary : .warning("has no effect; \(text)")
        case .refused(let alternative, let harmless):
            if harmless.contains(directive.text.lowercased()) { return .unnecessary }
            throw directive.error(
                found: "an unsupported \(harmless.isEmpty ? "directive" : "value")",
                expected: alternative)
        case nil:
            var error = directive.error(
                found: "an unknown directive", expected: "one of docs/redis-server.md")
            error.problems[0].nearest = nearestKey(
                to: directive.name, among: RedisDirectiveKind.names)
            throw error
        }
    }

    private mutating func translateSpecial(_ directive: RedisDirective) throws(SettingsError)
        -> Outcome
    {
        switch directive.name {
        case "bind": return try bind(directive)
        case "rename-command": return try disableCommand(directive)
        case "loadmodule": return try loadModule(directive)
        case "daemonize":
            guard try directive.isYes() else { return .unnecessary }
            if let obstacle = Daemon.obstacle { return .warning("has no effect; \(obstacle)") }
            daemonizes = true
        case "pidfile":
            if try directive.value().isEmpty { return .unnecessary }
            pidPath = RedisConfigReader.resolve(directive.text, in: directory)
        case "port":
            let port = try directive.port()
            if settings.port == nil { settings.port = (port, directive.location) }
        case "tls-port": try enableTLS(directive)
        case "unixsocket": try setPath("listen.unix", directive)
        case "unixsocketperm":
            if Int(try directive.value()) == 0 { return .unnecessary }
            set("listen.unix-mode", directive.text, directive)
        case "protected-mode":
            if try directive.isYes() { return .unnecessary }
            set("security.insecure", "true", directive)
        case "requirepass":
            if try directive.value().isEmpty { return .warning("is empty, so it sets no password") }
            try setSecret("security.password", directive)
            declared.hasPassword = true
        case "user": try addUser(directive)
        case "aclfile":
            if try directive.value().isEmpty { return .unnecessary }
            let path = RedisConfigReader.resolve(directive.text, in: directory)
            for user in try RedisConfigReader.users(in: path, for: directive) { try addUser(user) }
        case "dir": set("node.data-dir", try directive.value(), directive)
        case "logfile": try setPath("log.file", directive)
        case "loglevel":
            let levels = [
                "debug": "debug", "verbose": "info", "notice": "info", "warning": "warning",
                "nothing": "error",
            ]
            set(
                "log.level", levels[try directive.choice(of: levels.keys.sorted())] ?? "info",
                directive)
        default: return try translatePersistence(directive)
        }
        return .applied
    }

    private mutating func translatePersistence(_ directive: RedisDirective) throws(SettingsError)
        -> Outcome
    {
        let alwaysOn = Outcome.warning(
            "has no effect; every write is logged to disk and survives a restart")
        switch directive.name {
        case "appendonly": return try directive.isYes() ? .unnecessary : alwaysOn
        case "appendfsync":
            let isAlways = try directive.choice(of: ["always", "everysec", "no"]) == "always"
            guard usesAOF || isAlways else { return .unnecessary }
            set("durability", isAlways ? "sync" : "periodic", directive)
            return .applied
        case "save" where ["", "\"\""].contains(directive.text):
            return usesAOF ? .unnecessary : alwaysOn
        case "save":
            return .warning(
                "no RDB file is written on a schedule, only by SAVE and BGSAVE; every write is logged"
            )
        case "aof-load-truncated":
            _ = try directive.isYes()
            return .applied
        case "dbfilename", "appenddirname", "appendfilename":
            let name = try directive.value()
            guard !name.utf8.contains(UInt8(ascii: "/")), !["", ".", ".."].contains(name) else {
                throw directive.error(
                    found: name.debugDescription,
                    expected: "a file name without a directory, which dir sets")
            }
            return .applied
        default:
            _ = try directive.value()
            return .unnecessary
        }
    }

    private mutating func translate(_ directive: RedisDirective, as parameter: Parameter)
        throws(SettingsError) -> Outcome
    {
        let name = parameter.name
        let value: String
        if directive.arguments.isEmpty { throw directive.error(found: "no value", expected: "one") }
        do throws(ParameterError) {
            value = try parameter.kind.value(
                of: directive.text, present: declared.parameters[name] ?? parameter.standard,
                name: name)
        } catch {
            throw directive.error(
                found: directive.text.debugDescription, expected: "a valid value: \(error.text)")
        }
        switch parameter.effect {
        case .works:
            if let key = Self.settingKeys[name] {
                set(key, value, directive)
                declared.settingParameters.append(name)
            } else {
                declared.parameters[name] = value
            }
        case .ofNode:
            let key = "tls." + name.dropFirst("tls-".count)
            if value.isEmpty { return .unnecessary }
            if name.hasSuffix("-file") || name.hasSuffix("-dir") {
                try setPath(key, directive)
            } else if name.hasSuffix("-pass") {
                try setSecret(key, directive)
            } else if case .yesNo = parameter.kind {
                set(key, "\(value == "yes")", directive)
            } else {
                set(key, value, directive)
            }
        case .ignored, .fixed, .settled: return .unnecessary
        }
        return .applied
    }

    private mutating func bind(_ directive: RedisDirective) throws(SettingsError) -> Outcome {
        guard let addresses = BindAddresses(directive.text) else {
            throw directive.error(found: "no address", expected: "one, or port 0 for none")
        }
        settings.bind = (addresses.main, directive.location)
        settings.otherHosts = addresses.others
        settings.hasDefaultBind = directive.text == "* -::*"
        return addresses.addsIPv4
            ? .warning(":: accepts IPv4 clients on all interfaces too") : .applied
    }

    private mutating func disableCommand(_ directive: RedisDirective) throws(SettingsError)
        -> Outcome
    {
        guard directive.arguments.count == 2 else {
            throw directive.error(
                found: "\(directive.arguments.count) values", expected: "a command and \"\"")
        }
        let name = directive.arguments[0]
        guard directive.arguments[1].isEmpty else {
            throw directive.error(
                found: "a new name, which is unsupported",
                expected:
                    "\"\" to disable the command, or an ACL rule that keeps it for other users: "
                    + "user default on >PASSWORD ~* &* +@all -flushall -config")
        }
        do throws(DisabledCommands.Refusal) {
            return try declared.disabledCommands.add(name) ? .applied : .unnecessary
        } catch {
            throw directive.error(
                found: name.debugDescription,
                expected: error == .unknown
                    ? "the name of a command"
                    : "another command: AUTH, HELLO, QUIT and RESET can't be disabled")
        }
    }

    private func loadModule(_ directive: RedisDirective) throws(SettingsError) -> Outcome {
        let file = directive.arguments.first?.split(separator: "/").last?.lowercased() ?? ""
        guard ["json", "search"].contains(where: { file.firstRange(of: $0) != nil }) else {
            throw directive.error(
                found: "an unsupported module",
                expected:
                    "only those for JSON and search, which are built in (docs/compatibility.md)")
        }
        return directive.arguments.count == 1
            ? .unnecessary : .warning("the module is built in, and its arguments have no effect")
    }

    private mutating func enableTLS(_ directive: RedisDirective) throws(SettingsError) {
        let port = try directive.port()
        guard port != 0 else { return }
        guard try last["port"]?.port() == 0 else {
            throw directive.error(
                found: "a TLS port beside the plaintext port",
                expected:
                    "port 0 for TLS only, or --tls.mode allowed instead of tls-port for both on one port"
            )
        }
        settings.port = (port, directive.location)
        set("tls.mode", "required", directive)
        if last["tls-auth-clients"] == nil { set("tls.auth-clients", "yes", directive) }
    }

    private mutating func addUser(_ directive: RedisDirective) throws(SettingsError) {
        let arguments =
            directive.arguments.count == 1
            ? directive.text.split(separator: " ").map(String.init) : directive.arguments
        let words = arguments.map { Array($0.utf8) }
        guard let name = words.first.flatMap({ try? UserReplies.newName($0) }),
            declared.users[name] == nil
        else {
            throw directive.error(
                found: "an invalid or repeated user name", expected: "each user once")
        }
        let rules = Array(words.dropFirst())
        var user = User(allowsChannels: false)
        do throws(CommandError) {
            try user.change(by: rules, allowsChannels: false, setting: nil)
        } catch {
            // The error quotes the rule, which may be a password.
            let position = arguments.dropFirst().firstIndex {
                error.text.firstRange(of: "'\($0)'") != nil
            }
            let reason = error.text.firstMatch(of: /': ([^:]+)$/).map { " (\($0.1))" } ?? ""
            throw directive.error(
                found: "an error in \(position.map { "rule \($0)" } ?? "the rules")\(reason)",
                expected: "the rules of ACL SETUSER")
        }
        declared.users[name] = rules
        if user.admits([]) { hasUserWithoutPassword = true }
        guard name == .standard else { return }
        settings.defaultUser = user.admits([]) ? .open(location: directive.location) : .protected
    }

    private mutating func set(_ key: String, _ text: String, _ directive: RedisDirective) {
        settings.values.append((key, text, directive.location))
    }

    private mutating func setPath(_ key: String, _ directive: RedisDirective) throws(SettingsError)
    {
        let path = try directive.value()
        if !path.isEmpty { set(key, RedisConfigReader.resolve(path, in: directory), directive) }
    }

    private mutating func setSecret(_ key: String, _ directive: RedisDirective)
        throws(SettingsError)
    {
        guard try !directive.value().hasPrefix("file:") else {
            throw directive.error(
                found: "a value that starts with \"file:\"",
                expected: "the secret itself, or --\(key) file:PATH")
        }
        set(key, directive.text, directive)
    }
}
