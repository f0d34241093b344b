import Settings

/// A line of `redis.conf`, or a flag of `redis-server`.
struct RedisDirective: Equatable, Sendable {
    /// In lower case.
    let name: String
    let arguments: [String]
    /// `redis.conf:12: maxmemory` or `--maxmemory`. It never contains an argument, which may be a secret.
    let location: String

    var text: String { arguments.joined(separator: " ") }

    func error(found: String, expected: String) -> SettingsError {
        SettingsError([SettingProblem(location: location, found: found, expected: expected)])
    }

    func value() throws(SettingsError) -> String {
        guard arguments.count == 1 else {
            throw error(
                found: arguments.isEmpty ? "no value" : "\(arguments.count) values",
                expected: arguments.isEmpty
                    ? "one" : "one (quote a value with spaces, and give a comment its own line)")
        }
        return arguments[0]
    }

    func choice(of words: [String]) throws(SettingsError) -> String {
        let word = try value().lowercased()
        guard words.contains(word) else {
            throw error(found: word.debugDescription, expected: words.joined(separator: " or "))
        }
        return word
    }

    func isYes() throws(SettingsError) -> Bool { try choice(of: ["yes", "no"]) == "yes" }

    func port() throws(SettingsError) -> UInt16 {
        guard let port = UInt16(try value()) else {
            throw error(found: text.debugDescription, expected: "a port from 0 to 65535")
        }
        return port
    }
}
