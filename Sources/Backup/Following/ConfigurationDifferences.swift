import Client
import RESP

/// The configuration that clients depend on and that an import does not copy: the eviction policy, keyspace notifications and users.
package struct ConfigurationDifferences: Sendable {
    /// Commands that make the cluster match the source, in `redis-cli`'s quoting. They contain no password hashes.
    package private(set) var commands: [String] = []
    /// Whether one of them creates a user that still needs its password.
    package private(set) var lacksPasswords = false
    /// The subjects that either side refused to show.
    package private(set) var unknown: [String] = []

    /// Each function sends a request to its side, and returns `nil` if that fails.
    init(source: (String) -> Reply?, cluster: (String) -> Reply?) {
        for name in ["maxmemory-policy", "notify-keyspace-events"] {
            guard let theirs = source("CONFIG GET \(name)")?.elements?.last?.text,
                let ours = cluster("CONFIG GET \(name)")?.elements?.last?.text
            else {
                unknown.append(name)
                continue
            }
            // The order of notification flags varies between versions.
            if theirs.sorted() != ours.sorted() { add(["CONFIG", "SET", name, theirs]) }
        }
        guard let theirs = Self.users(in: source("ACL LIST")),
            let ours = Self.users(in: cluster("ACL LIST"))
        else {
            unknown.append("users")
            return
        }
        for user in theirs {
            let own = ours.first { $0.name == user.name }
            guard own.map({ Set($0.rules) }) != Set(user.rules) else { continue }
            let reset = own == nil ? [] : ["resetkeys", "resetchannels", "clearselectors"]
            add(["ACL", "SETUSER", user.name] + reset + user.rules)
            if user.hasPassword, own?.hasPassword != true { lacksPasswords = true }
        }
    }

    private static func users(in reply: Reply?) -> [(
        name: String, rules: [String], hasPassword: Bool
    )]? {
        reply?.elements?.compactMap { line in
            let words = (line.text ?? "").split(separator: " ").map(String.init)
            guard words.count > 2 else { return nil }
            var ignored = ["sanitize-payload", "skip-sanitize-payload", "resetchannels", "alldbs"]
            // The advice must not open the cluster or lock its operator out.
            if words[1] == "default" { ignored += ["nopass", "on", "off"] }
            let rules = words.dropFirst(2).filter { !ignored.contains($0) }
            return (
                words[1], rules.filter { !$0.hasPrefix("#") }, rules.contains { $0.hasPrefix("#") }
            )
        }
    }

    private mutating func add(_ words: [String]) {
        commands.append(words.map(Self.quote).joined(separator: " "))
    }

    private static func quote(_ word: String) -> String {
        let escaped = word.utf8.map { byte in
            (0x21..<0x7F).contains(byte) && !#""'\"#.utf8.contains(byte)
                ? String(UnicodeScalar(byte))
                : (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
        }.joined()
        return escaped == word && !word.isEmpty ? word : "\"\(escaped)\""
    }
}
