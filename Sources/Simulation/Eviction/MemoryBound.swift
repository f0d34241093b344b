/// How much data a node may keep: its limit, or a database's quota, and one write more.
///
/// A quota always holds, since one leader counts it. A node's limit holds while nothing is wrong: leaders go on without a
/// node that they don't hear, and it applies their logs when it is back, in any order of the shards.
struct MemoryBound: Sendable {
    /// Bytes of applied data.
    struct Use {
        var node: Int
        /// Of the database with a quota.
        var quota: Int
    }

    /// What the largest write of the clients takes in memory.
    static let writeByteCount = 3 << 10

    /// By node.
    var limitByteCounts: [Int]
    let quotaByteCount: Int

    func fault(_ used: Use, on node: Int, isCalm: Bool) -> String? {
        if used.quota > quotaByteCount + Self.writeByteCount {
            return
                "node \(node + 1) keeps \(used.quota) bytes of a database whose quota is \(quotaByteCount)"
        }
        guard isCalm, used.node > limitByteCounts[node] + Self.writeByteCount else { return nil }
        return
            "node \(node + 1) keeps \(used.node) bytes, and its limit is \(limitByteCounts[node])"
    }
}
