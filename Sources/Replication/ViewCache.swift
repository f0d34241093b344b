import Primitives

/// Decides when a shard's cached ``RaftView`` is valid.
///
/// Invariant: a cached view may be stricter than a fresh one until the next event-loop iteration, but never allows more.
///
/// The simulator audits that at every lookup. The lookup needs no branch for it: an audited view is stored under a tag that never
/// equals ``turn``, so each lookup misses the cache.
package struct ViewCache {
    /// The number of the current iteration, from 1. A view is valid if its ``Shard/viewTurn`` equals it.
    package private(set) var turn: UInt64 = 1
    /// Set while periodic work asks for views, which must not keep shards awake.
    package var isPolling = false
    /// The first stale view that was used.
    private(set) var finding: String?
    private let auditBit: UInt64

    init(audits: Bool) { auditBit = audits ? 1 << 63 : 0 }

    mutating func beginTurn() { turn += 1 }

    /// Whether a lookup has missed a view with this tag only to be audited.
    func isAudit(_ viewTurn: UInt64) -> Bool { viewTurn == turn | auditBit }

    /// The ``Shard/viewTurn`` of a fresh view. A polled view is not cached, or the next request would not count as a use.
    var tag: UInt64 { isPolling ? 0 : turn | auditBit }

    @inline(never)
    mutating func compare(_ cached: RaftView, with fresh: RaftView, of group: GroupID, now: Instant)
    {
        guard finding == nil, let flag = Self.staleFlag(of: cached, fresh, now: now) else { return }
        finding = "a change of \(flag) invalidates the cached view of group \(group)"
    }

    /// `lacksRoom` and the free memory follow the followers' reports, and may lag by a turn.
    private static func staleFlag(of cached: RaftView, _ fresh: RaftView, now: Instant) -> String? {
        if cached.isLeader, !fresh.isLeader || cached.term != fresh.term { return "the leadership" }
        if fresh.isPaused, !cached.isPaused { return "isPaused" }
        if fresh.isHalted, !cached.isHalted { return "isHalted" }
        if fresh.hasLongRequest, !cached.hasLongRequest { return "hasLongRequest" }
        if fresh.holdsWrites, !cached.holdsWrites { return "holdsWrites" }
        if cached.isLeader, cached.featureVersion > fresh.featureVersion {
            return "the feature version"
        }
        if now < cached.readableUntil, fresh.readableUntil == .zero { return "the lease" }
        if cached.ticketLimit > fresh.ticketLimit { return "the confirmed tickets" }
        return nil
    }
}
