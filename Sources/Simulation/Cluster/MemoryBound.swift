import Workloads

/// How much data a node may keep: a database's quota and what an entry's writes take beyond their requests; its limit and one entry of the log more.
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
    static let writeByteCount = 2_560
    /// The same for the entry that a client's longest pipeline makes. Leaders don't know what the others let in
    /// at the same moment.
    static let entryByteCount = CacheWorkload.pipelineCount * writeByteCount
    /// Writes are let in by the size of their requests. Those of an entry take at most so much more: a sorted set of
    /// 2,000 bytes takes 3,928.
    static let unforeseenByteCount = CacheWorkload.pipelineCount * 1_928

    /// By node.
    var limitByteCounts: [Int]
    let quotaByteCount: Int
    /// The largest excess over a limit, and over the quota.
    private var ofLimit = Excess()
    private var ofQuota = Excess()

    private struct Excess {
        var byteCount = 0
        var node = 0
        var time: UInt64 = 0
    }

    init(_ plan: MemoryPlan) {
        limitByteCounts = plan.limitByteCounts
        quotaByteCount = plan.quotaByteCount
    }

    var faults: [String] {
        [
            (ofLimit, Self.entryByteCount, "its limit"),
            (ofQuota, Self.unforeseenByteCount, "a quota"),
        ]
        .filter { $0.0.byteCount > $0.1 }
        .map { excess, _, what in
            "at \(timeText(excess.time)) node \(excess.node + 1) keeps \(excess.byteCount) bytes more than \(what)"
        }
    }

    mutating func note(_ used: Use, on node: Int, isCalm: Bool, at time: UInt64) {
        if used.quota - quotaByteCount > ofQuota.byteCount {
            ofQuota = Excess(byteCount: used.quota - quotaByteCount, node: node, time: time)
        }
        if isCalm, used.node - limitByteCounts[node] > ofLimit.byteCount {
            ofLimit = Excess(byteCount: used.node - limitByteCounts[node], node: node, time: time)
        }
    }
}
