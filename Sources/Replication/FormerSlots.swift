import Primitives

/// The hash slots that this node has led lately, which `SCAN` on the cluster port still covers (docs/internals/requests.md).
///
/// A cluster client scans each node that it knows as a primary. A shard that moves to a node which it has passed would be left out.
///
/// Invariant: no range is listed twice, so a shard that changes its leader often takes no more memory.
package struct FormerSlots: Sendable {
    private static let windowMilliseconds = 10 * 60_000

    private var losses: [(slots: ClosedRange<UInt16>, at: Instant)] = []
    private var restartedAt: Instant?

    package mutating func noteLoss(of ranges: [ClosedRange<UInt16>], now: Instant) {
        losses.removeAll { !Self.isRecent($0.at, now: now) || ranges.contains($0.slots) }
        losses += ranges.map { ($0, now) }
        assert(
            ranges.allSatisfy { range in losses.count { $0.slots == range } == 1 },
            "\(ranges) are listed twice")
    }

    /// The node has forgotten what it led, which may have been any of its replicas.
    mutating func noteRestart(now: Instant) { restartedAt = now }

    func overlaps(_ slots: ClosedRange<SlotID>, isReplicatedHere: Bool, now: Instant) -> Bool {
        if isReplicatedHere, let restartedAt, Self.isRecent(restartedAt, now: now) { return true }
        let range = slots.lowerBound.rawValue...slots.upperBound.rawValue
        return losses.contains { $0.slots.overlaps(range) && Self.isRecent($0.at, now: now) }
    }

    private static func isRecent(_ time: Instant, now: Instant) -> Bool {
        now.milliseconds(since: time) < windowMilliseconds
    }
}
