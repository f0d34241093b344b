import Primitives
import Sessions
import ShardState

/// Merges the feeds of different shards in the order of their ``FeedDependency`` records.
extension Subscribers {
    /// Whether the events that `group`'s feed depends on are delivered, or will never be.
    func isMet(_ dependency: FeedDependency, of group: GroupID, _ services: borrowing LoopServices)
        -> Bool
    {
        guard let source = services.cluster.metadata.shard(of: dependency.slot), feeds.has(source)
        else { return true }
        // The entry may be that of a child which this loop has yet to learn of, even a child of `group`.
        if splitMarks.contains(where: { $1.parent == source && $0 <= dependency.slot }) {
            return false
        }
        guard source != group else { return true }
        guard feeds[source].heldSince != nil else {
            // A feed that has yet to open will replay the events since the subscription was requested.
            return feeds[source].delivered.map(dependency.isMet) ?? !changes.awaits(source)
        }
        // The parent is still before the split, and may itself wait for `group`.
        return feeds.groups.contains {
            $0.family == source.family && feeds[$0].delivered.map(dependency.isMet) == true
        }
    }

    /// Adds records to a held feed. Invalidations and signs of life take effect at once.
    @inline(never)
    mutating func hold(
        _ records: [UInt8], from start: Int, of group: GroupID, _ showsLeadership: inout Bool,
        now: Instant, using services: inout LoopServices
    ) {
        let bytes = records.span
        var start = start
        while let record = FeedRecord(bytes, at: start) {
            let whole = bytes.extracting(start..<record.end)
            start = record.end
            if Self.showsLeadership(record) { showsLeadership = true }
            switch record.kind {
            case .changed, .flushed:
                var offset = 0
                _ = take(
                    [UInt8](copying: whole), from: &offset, of: group, isOwn: false,
                    &showsLeadership, now: now, using: &services)
                continue
            case .ended, .split: invalidateAll(of: group, using: &services)
            case .synced where record.detail == 0: feeds[group].interruptedAt = nil
            default: break
            }
            heldFeeds.append(whole, to: group)
        }
    }

    /// Continues the held feeds that can. One that has waited too long disconnects the subscribers of keyspace events instead of
    /// delaying other messages further.
    @inline(never)
    mutating func resumeHeldFeeds(now: Instant, using services: inout LoopServices) {
        var hasResumed = true
        while exchange(&hasResumed, with: false) {
            for group in heldFeeds.groups {
                guard var held = heldFeeds[group] else { continue }
                guard feeds.has(group), feeds[group].target != nil,
                    feeds[group].end.attempt == held.attempt
                else {
                    heldFeeds.remove(group)
                    continue
                }
                if !isMet(held.dependency, of: group, services) {
                    guard held.isTooLarge || Self.isOverdue(since: held.since, now: now, services)
                    else { continue }
                    disconnectEventSubscribers(of: group, using: &services)
                }
                heldFeeds.remove(group)
                var (offset, showsLeadership) = (held.start, false)
                if let next = take(
                    held.records, from: &offset, of: group, isOwn: held.isOwn, &showsLeadership,
                    now: now, using: &services)
                {
                    held.advance(to: offset, awaiting: next, now: now)
                    heldFeeds.put(held, of: group)
                }
                hasResumed = true
            }
        }
    }
}
