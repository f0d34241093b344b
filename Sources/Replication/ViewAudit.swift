import Primitives

/// Compares a cached ``RaftView`` with a fresh one whenever it is looked up. Only the simulator turns it on.
///
/// The lookup has no branch for it: an audited view is stored under a tag that never equals the turn, so each lookup misses the cache.
/// A cached view may be stricter than a fresh one until the next turn, but must not allow more.
struct ViewAudit {
    private let tagBit: UInt64
    /// The first stale view that was used.
    private(set) var finding: String?

    init(isOn: Bool) { tagBit = isOn ? 1 << 63 : 0 }

    /// The ``Shard/viewTurn`` of a view that is made in `turn`.
    @inline(__always)
    func tag(of turn: UInt64) -> UInt64 { turn | tagBit }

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
        if cached.isLeader, cached.level > fresh.level { return "the feature version" }
        if now < cached.readableUntil, fresh.readableUntil == .zero { return "the lease" }
        return nil
    }
}
