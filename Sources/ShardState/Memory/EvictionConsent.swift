import Primitives

/// Which keys a node's rules let go: two bits for each database, for keys with a deadline and for those without.
package struct EvictionConsent: Equatable, Sendable {
    package let rawValue: Int

    package init(rawValue: Int) { self.rawValue = rawValue }

    package init(_ rules: EvictionRules) {
        rawValue = DatabaseID.all.reduce(0) { $0 | Self.bits(of: rules[$1].policy, in: $1) }
    }

    package func allows(_ policy: EvictionPolicy, in database: DatabaseID) -> Bool {
        Self.bits(of: policy, in: database) & ~rawValue == 0
    }

    private static func bits(of policy: EvictionPolicy, in database: DatabaseID) -> Int {
        (policy == .none ? 0 : policy.needsDeadline ? 1 : 3) << (2 * Int(database.rawValue))
    }
}

extension DatabaseID {
    /// Its name in a sentence.
    package var prose: String { number.map { "database \($0)" } ?? "the sharded keyspace" }
}
