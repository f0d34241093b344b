import NodeProtocol
import Primitives

/// How much memory each node can give a script. A leader logs the least of its shard's replicas as the script's limit.
///
/// It goes by the memory that the process can have, not by `maxmemory`: a script must be able to empty a full queue.
package struct ScriptHeadroom {
    private static let intervalMilliseconds = 100
    private static let noticeMilliseconds = 1000
    /// What a process needs beside its data and its entry caches.
    private static let processByteCount = 64 << 20
    private static let largestByteCount = 4 << 30
    private static let leastAllowance = 1 << 20

    private var own = 0
    private var others = SortedMap<NodeID, Int>()
    private var measuredAt: Instant?
    private var told = (byteCount: 0, at: Instant.zero)
    /// Whether the last measurement is to be sent.
    package private(set) var isNoticeDue = false

    /// This node's headroom, once it is known.
    package var measured: Int? { measuredAt == nil ? nil : own }

    package init() {}

    /// Measures this node's headroom from what its data uses and may use (0: unlimited).
    ///
    /// - Returns: `nil` when that isn't due, or the node's memory is unknown.
    package mutating func measure(
        used: Int, dataLimit: Int, _ settings: borrowing LoopSettings, now: Instant
    ) -> Int? {
        guard let total = settings.processByteLimit,
            measuredAt.map({ now.milliseconds(since: $0) >= Self.intervalMilliseconds }) ?? true
        else { return nil }
        measuredAt = now
        let caches = min(settings.limits.entryCacheByteCount, total) * settings.loopCount
        let free = total - used - used / 8 - caches - Self.processByteCount
        // The other half is for reply buffers. A low `maxmemory` suggests that the machine is shared.
        own = max(
            0,
            min(
                free / 2, dataLimit > 0 ? max(512 << 20, dataLimit / 2) : .max,
                Self.largestByteCount))
        isNoticeDue =
            own < told.byteCount - told.byteCount / 8
            || now.milliseconds(since: told.at) >= Self.noticeMilliseconds
        if isNoticeDue { told = (own, now) }
        return own
    }

    /// The ``ScriptTerms/allowance``: so little that all shards of the node together take at most half of what is `obtainable`.
    package func allowance(obtainable: Int, shardCount: Int) -> Int {
        max(Self.leastAllowance, min(obtainable, 2 * own) / (2 * max(16, shardCount)))
    }

    /// Makes a measurement due.
    package mutating func invalidate() { measuredAt = nil }

    package mutating func note(_ byteCount: Int, of node: NodeID) { others[node] = byteCount }

    /// The least of this node and those. One that has never reported, as it is down, is assumed to be like this one.
    package func limit(beside nodes: [NodeID]) -> Int {
        nodes.reduce(own) { min($0, others[$1] ?? own) }
    }
}
