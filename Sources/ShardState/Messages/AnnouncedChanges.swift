import DequeModule
import Primitives

/// When a replica first heard of the subscription changes that wait for the shard's leader.
///
/// A waiting change states its age. If the leader's clock has stopped meanwhile, as in a paused VM, that age reaches back to messages
/// that precede the change. An announcement bounds it by causality instead.
///
/// Invariant: a change was requested before each mark of its event loop with at least its number. Dropping a mark only postpones it.
struct AnnouncedChanges {
    private var marks = Deque<(loop: Audience.Address, number: UInt64, heardAt: Instant)>()

    /// Records that the event loop's changes up to `number` have been requested.
    mutating func note(_ number: UInt64, from loop: Audience.Address, now: Instant) {
        while let oldest = marks.first,
            marks.count >= markLimit
                || now.milliseconds(since: oldest.heardAt) >= MessageBacklog.retentionMilliseconds
        {
            marks.removeFirst()
        }
        guard number > 0, firstHeard(number, from: loop) == nil else { return }
        marks.append((loop, number, now))
    }

    /// Moves each change to its first announcement, or to `now` without one.
    ///
    /// - Returns: The period by which changes have moved, beyond the usual delay of an announcement; `nil` if there is none.
    func postpone(
        _ changes: inout [(number: UInt64, askedAt: Instant)], of loop: Audience.Address,
        now: Instant
    ) -> ClosedRange<Instant>? {
        var skipped: ClosedRange<Instant>?
        for (index, change) in changes.enumerated() {
            let heardAt = firstHeard(change.number, from: loop) ?? now
            changes[index].askedAt = max(change.askedAt, heardAt)
            // Clock rates may differ by a tenth.
            let expectedAt = change.askedAt.advanced(
                milliseconds: FeedTimes.lateChange + now.milliseconds(since: change.askedAt) / 10)
            guard expectedAt < heardAt else { continue }
            skipped = min(skipped?.lowerBound ?? expectedAt, expectedAt)...heardAt
        }
        return skipped
    }

    private func firstHeard(_ number: UInt64, from loop: Audience.Address) -> Instant? {
        marks.first { $0.number >= number && $0.loop == loop }?.heardAt
    }
}

private let markLimit = 1024
