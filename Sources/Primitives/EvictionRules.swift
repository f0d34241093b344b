/// Which keys go when memory is short (Redis: `maxmemory-policy`).
package enum EvictionPolicy: String, CaseIterable, Sendable {
    case volatileLRU = "volatile-lru"
    case volatileLFU = "volatile-lfu"
    case volatileRandom = "volatile-random"
    case volatileTTL = "volatile-ttl"
    case allKeysLRU = "allkeys-lru"
    case allKeysLFU = "allkeys-lfu"
    case allKeysRandom = "allkeys-random"
    case none = "noeviction"

    package static let names = allCases.map(\.rawValue)

    /// Whether only keys with a deadline may go.
    package var needsDeadline: Bool {
        switch self {
        case .volatileLRU, .volatileLFU, .volatileRandom, .volatileTTL: true
        case .allKeysLRU, .allKeysLFU, .allKeysRandom, .none: false
        }
    }
}

/// The policy and the quota of each database.
package struct EvictionRules: Equatable, Sendable {
    package struct Rule: Equatable, Sendable {
        package var policy: EvictionPolicy
        /// Bytes that one copy of the database may take; 0: what the node has.
        package var quota = 0
    }

    /// Why a text holds no rules.
    package struct Failure: Error, Equatable, Sendable {
        package let text: String
    }

    /// By the raw values of the databases.
    private var rules: [Rule]
    /// Whether any database has a policy that evicts.
    package private(set) var evicts = false
    package private(set) var hasQuota = false

    /// The same policy for all databases.
    package init(_ policy: EvictionPolicy = .none) {
        rules = Array(repeating: Rule(policy: policy), count: DatabaseID.wholeCount + 1)
        evicts = policy != .none
    }

    /// - Parameters:
    ///   - policy: For the databases that `text` doesn't name.
    ///   - text: As `maxmemory-databases` has it: `1:noeviction 2:allkeys-lfu:1gb`.
    ///   - zero: What database 0 stands for.
    /// - Throws: What is wrong with the text.
    package init(
        _ policy: EvictionPolicy = .none, except text: String, zero: DatabaseID = .whole(0)
    ) throws(Failure) {
        self.init(policy)
        var named: [DatabaseID] = []
        for word in text.lowercased().split(separator: " ") {
            let parts = word.split(separator: ":", omittingEmptySubsequences: false)
            guard 2...3 ~= parts.count else {
                throw Failure(text: "'\(word)' is not DATABASE:POLICY or DATABASE:POLICY:QUOTA")
            }
            let database = try Self.database(parts[0], zero: zero)
            guard !named.contains(database) else {
                throw Failure(text: "database '\(parts[0])' is named twice")
            }
            named.append(database)
            rules[Int(database.rawValue)] = try Self.rule(parts[1], quota: parts.dropFirst(2).first)
        }
        evicts = rules.contains { $0.policy != .none }
        hasQuota = rules.contains { $0.quota > 0 }
    }

    package subscript(database: DatabaseID) -> Rule { rules[Int(database.rawValue)] }

    static func database(_ name: Substring, zero: DatabaseID) throws(Failure) -> DatabaseID {
        if name == "sharded" { return .sharded }
        guard let number = Int(name), 0..<DatabaseID.wholeCount ~= number else {
            throw Failure(
                text: "'\(name)' is no database: take 0 to \(DatabaseID.wholeCount - 1), or sharded"
            )
        }
        return number == 0 ? zero : .whole(number)
    }

    private static func rule(_ name: Substring, quota: Substring?) throws(Failure) -> Rule {
        guard let policy = EvictionPolicy(rawValue: String(name)) else {
            let names = EvictionPolicy.names.joined(separator: ", ")
            throw Failure(text: "'\(name)' is no policy: take one of \(names)")
        }
        guard let quota else { return Rule(policy: policy) }
        guard quota.first?.isNumber ?? false, let byteCount = UInt64(memoryText: String(quota))
        else { throw Failure(text: "'\(quota)' is no quota: take bytes, or a size like 512mb") }
        // A forgotten unit would evict all keys at once.
        guard byteCount == 0 || byteCount >= 1024 else {
            throw Failure(text: "'\(quota)' is less than 1kb: give the quota a unit, as in 512mb")
        }
        return Rule(policy: policy, quota: Int(min(byteCount, 1 << 48)))
    }
}
