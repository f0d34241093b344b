package import Primitives

/// The limits of memory and the policies of a seed that is about eviction.
///
/// Even whole databases and the sharded one evict, odd ones don't. Database 2 has a quota and a policy of its own.
package struct MemoryPlan: Sendable {
    static let policies = [
        "allkeys-lru", "allkeys-lfu", "allkeys-random", "allkeys-lru", "allkeys-lfu",
        "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
    ]
    package static let databaseWithQuota = DatabaseID.whole(2)
    static let databaseWithoutEviction = DatabaseID.whole(1)

    /// By node.
    package let limitByteCounts: [Int]
    package let quotaByteCount: Int
    private let defaultPolicy: String
    private let shardedPolicy: String
    private let quotaPolicy: String
    /// Only in mixed seeds.
    private var databaseZero: (policy: String, quotaByteCount: Int?)?

    package init(nodeCount: Int, _ generator: inout SeededGenerator) {
        let limit = generator.choice(of: [96, 128, 256]) << 10
        var limits = Array(repeating: limit, count: nodeCount)
        if generator.chance(percent: 40) { limits[generator.below(nodeCount)] = limit * 3 / 4 }
        limitByteCounts = limits
        quotaByteCount = generator.choice(of: [12, 20]) << 10
        defaultPolicy = generator.choice(of: Self.policies)
        shardedPolicy =
            generator.chance(percent: 30) ? generator.choice(of: Self.policies) : defaultPolicy
        quotaPolicy = generator.choice(of: Self.policies)
    }

    /// Gives database 0 a policy of its own, and sometimes a quota.
    package mutating func drawDatabaseZero(_ generator: inout SeededGenerator) {
        databaseZero = (
            generator.chance(percent: 25) ? "noeviction" : generator.choice(of: Self.policies),
            generator.chance(percent: 30) ? smallestLimitByteCount * 3 / 4 : nil
        )
    }

    /// How much of database 0 a node holds at most.
    var databaseZeroByteCount: Int { databaseZero?.quotaByteCount ?? largestLimitByteCount }
    package var smallestLimitByteCount: Int { limitByteCounts.min() ?? 0 }
    package var largestLimitByteCount: Int { limitByteCounts.max() ?? 0 }

    /// The request that sets the policies.
    package var configuration: [String] { configuration(zeroQuota: databaseZero?.quotaByteCount) }

    /// The request after which all data fits.
    package var ampleConfiguration: [String] {
        configuration(zeroQuota: nil) + ["maxmemory", "64mb"]
    }

    private func configuration(zeroQuota: Int?) -> [String] {
        var databases = stride(from: 1, to: DatabaseID.wholeCount, by: 2).map { "\($0):noeviction" }
        databases.append("2:\(quotaPolicy):\(quotaByteCount >> 10)kb")
        if let databaseZero {
            databases.append("0:\(databaseZero.policy)" + (zeroQuota.map { ":\($0)" } ?? ""))
        }
        if shardedPolicy != defaultPolicy { databases.append("sharded:\(shardedPolicy)") }
        return [
            "CONFIG", "SET", "maxmemory-policy", defaultPolicy, "maxmemory-databases",
            databases.joined(separator: " "),
        ]
    }

    /// Whether a string, hash or collection of the database may be evicted.
    func mayEvict(in database: DatabaseID, hasDeadline: Bool) -> Bool {
        let policy = policy(of: database)
        return policy.hasPrefix("allkeys") || policy.hasPrefix("volatile") && hasDeadline
    }

    /// The kind and database that a partition gets instead of the drawn ones, so that none of its keys may be evicted and
    /// its usual checker holds.
    func placement(
        of kind: PartitionKind, in drawn: DatabaseID, number: Int
    ) -> (PartitionKind, DatabaseID) {
        // What must stay could fill the quota.
        let database = drawn == Self.databaseWithQuota ? Self.databaseWithoutEviction : drawn
        let isAtRisk =
            switch kind {
            case .stream, .group, .lock, .rate, .delayed, .queue, .sharded: false
            case .register, .counter, .hash, .several, .transactions, .once, .list, .set, .zset:
                mayEvict(in: database, hasDeadline: false)
            case .expiring, .cache, .anything: mayEvict(in: database, hasDeadline: true)
            }
        let protected: [PartitionKind] = [.lock, .rate, .stream, .lock, .group]
        return (isAtRisk ? protected[number % protected.count] : kind, database)
    }

    private func policy(of database: DatabaseID) -> String {
        guard let number = database.number else { return shardedPolicy }
        if database == Self.databaseWithQuota { return quotaPolicy }
        if number == 0, let databaseZero { return databaseZero.policy }
        return number % 2 == 1 ? "noeviction" : defaultPolicy
    }
}

extension MemoryPlan: CustomStringConvertible {
    package var description: String {
        let limits = limitByteCounts.map { "\($0 >> 10)" }.joined(separator: "/")
        return "eviction at \(limits) KiB (\(defaultPolicy), sharded \(shardedPolicy), "
            + "\(quotaByteCount >> 10) KiB of \(quotaPolicy))"
            + (databaseZero.map {
                ", database 0 \($0.policy) in \(databaseZeroByteCount >> 10) KiB"
            } ?? "")
    }
}
