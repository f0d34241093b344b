package import Primitives

/// The key prefixes of database 0 that are spread over the hash slots (docs/internals/requests.md). All other keys are in ``homeSlot``.
///
/// Versions alternate between stable and changing. While the rules change, no shard serves a key that the change would relocate, so
/// shards that are one version apart never both serve a key.
package struct SpreadRules: Equatable, Sendable {
    package struct Failure: Error {
        package let text: String
    }

    /// The metadata keeps ``text`` among the parameters, under this name.
    package static let parameter = "spread-rules"
    package static var database: DatabaseID { .whole(0) }
    package static var homeSlot: SlotID { SlotID(0) }
    /// With two bytes more for each prefix, and two numbers, this fits into a parameter.
    private static let byteLimit = 980

    /// 0 if the rules have never changed.
    package private(set) var version: UInt64 = 0
    /// No shard had issued a greater fencing token for a key that changed its shard.
    package private(set) var tokenFloor: UInt64 = 0
    private var current: [[UInt8]] = []
    private var next: [[UInt8]] = []

    package init() {}

    package var prefixes: [String] { current.map { String(decoding: $0, as: UTF8.self) } }
    /// Equal to ``prefixes`` unless the rules are changing.
    package var nextPrefixes: [String] { next.map { String(decoding: $0, as: UTF8.self) } }
    package var isChanging: Bool { version % 2 == 1 }
    /// Whether a shard other than the home shard may have keys.
    package var isActive: Bool { !current.isEmpty || !next.isEmpty }

    // MARK: Keys

    package func slot(of key: Span<UInt8>) -> SlotID {
        Self.matches(key, current) ? SlotID(key: key) : Self.homeSlot
    }

    /// Whether the change under way concerns the key.
    package func relocates(_ key: Span<UInt8>) -> Bool {
        isChanging && Self.matches(key, current) != Self.matches(key, next)
    }

    /// The slot of every key that begins with `start`; `nil` if they have several, or are being relocated.
    package func slot(ofKeysBeginning start: Span<UInt8>) -> SlotID? {
        if SlotID.hashTag(of: start).count < start.count {
            return relocates(start) ? nil : slot(of: start)
        }
        let name = [UInt8](copying: start).drop { $0 == UInt8(ascii: "{") }
        let mayMatch = (current + next).contains { name.starts(with: $0) || $0.starts(with: name) }
        return mayMatch ? nil : Self.homeSlot
    }

    /// Leading braces are skipped, so that `{stream}:dead` stays with its stream.
    private static func matches(_ key: Span<UInt8>, _ prefixes: [[UInt8]]) -> Bool {
        var start = 0
        while start < key.count, key[start] == UInt8(ascii: "{") { start += 1 }
        for prefix in prefixes where prefix.count <= key.count - start {
            if prefix.indices.allSatisfy({ key[start + $0] == prefix[$0] }) { return true }
        }
        return false
    }

    // MARK: Changes

    /// The first step of a change.
    package func changing(to prefixes: [String]) throws(Failure) -> Self {
        precondition(!isChanging, "version \(version) of the spread rules is not finished")
        var rules = self
        rules.version += 1
        rules.next = Self.normalized(prefixes.map { Array($0.utf8) })
        try rules.validate()
        return rules
    }

    /// The second step, once every shard has this version and holds no key that it relocates.
    package func committed(lastToken: UInt64) -> Self {
        var rules = cancelled()
        (rules.current, rules.next, rules.tokenFloor) = (next, next, max(tokenFloor, lastToken))
        return rules
    }

    package func cancelled() -> Self {
        precondition(isChanging, "version \(version) of the spread rules is finished")
        var rules = self
        (rules.version, rules.next) = (version + 1, current)
        return rules
    }

    /// Whether the metadata may replace `former` with these rules. Skipping versions restores rules that only the shards still have.
    package func mayFollow(_ former: Self) -> Bool {
        guard version > former.version else { return false }
        return version - former.version > 1 || current == former.current || current == former.next
    }

    private func validate() throws(Failure) {
        for prefix in all {
            let name = String(decoding: prefix, as: UTF8.self).debugDescription
            guard !prefix.isEmpty, prefix.allSatisfy({ 0x21...0x7E ~= $0 }) else {
                throw Failure(
                    text: "\(name) is not a prefix: expected printable ASCII without spaces")
            }
            guard !prefix.contains(where: "*{}".utf8.contains) else {
                throw Failure(
                    text:
                        "\(name) is not a prefix: give the beginning of the keys without '*' or braces, as in cache:"
                )
            }
        }
        guard all.reduce(0, { $0 + $1.count + 2 }) <= Self.byteLimit else {
            throw Failure(
                text: "the prefixes exceed \(Self.byteLimit) bytes, counting two more for each")
        }
    }

    private var all: [[UInt8]] { Self.normalized(current + next) }

    private static func normalized(_ prefixes: [[UInt8]]) -> [[UInt8]] {
        prefixes.sorted { $0.lexicographicallyPrecedes($1) }.reduce(into: []) {
            if $0.last != $1 { $0.append($1) }
        }
    }

    // MARK: Format

    /// The version, the token floor, and each prefix behind `=` (kept), `+` (being added) or `-` (being removed), separated by spaces.
    package var text: String {
        all.reduce("\(version) \(tokenFloor)") { text, prefix in
            let mark = !current.contains(prefix) ? "+" : next.contains(prefix) ? "=" : "-"
            return "\(text) \(mark)\(String(decoding: prefix, as: UTF8.self))"
        }
    }

    /// Accepts only what ``text`` produces.
    package init?(text: String) {
        guard text.utf8.count <= 2 * Self.byteLimit else { return nil }
        let words = text.split(separator: " ")
        guard words.count >= 2, let version = UInt32(words[0]), let floor = UInt64(words[1]),
            floor < 1 << 62
        else { return nil }
        (self.version, tokenFloor) = (UInt64(version), floor)
        for word in words.dropFirst(2) {
            if word.first != "+" { current.append(Array(word.utf8.dropFirst())) }
            if word.first != "-" { next.append(Array(word.utf8.dropFirst())) }
        }
        guard (try? validate()) != nil, self.text == text, isChanging || current == next else {
            return nil
        }
    }
}

extension DirectoryState {
    package var spreadRules: SpreadRules {
        parameters[SpreadRules.parameter].flatMap(SpreadRules.init) ?? SpreadRules()
    }

    /// Why the metadata can't take these rules.
    func objection(toSpreadRules text: String) -> String? {
        guard let rules = SpreadRules(text: text) else { return "the spread rules are malformed" }
        if plainDatabaseZero.isSharded {
            return "every key is spread already, because \(DatabaseID.kindSetting) is \"sharded\""
        }
        return rules == spreadRules || rules.mayFollow(spreadRules)
            ? nil : "the spread rules have changed meanwhile"
    }
}
