import Primitives
import Sessions
import ShardState

/// Merges the feeds of different shards in the order of their ``FeedDependency`` records.
extension Subscribers {
    /// Whether the events that `group`'s feed depends on are delivered, or will never be.
    func isMet(_ dependency: FeedDependency, of group: GroupID, _ services: borrowing LoopServices)
        -> Bool
    {
        guard let source = services.cluster.directory.shard(of: dependency.slot), source != group,
            feeds.has(source)
        else { return true }
        // The entry may be that of a child which this loop has yet to learn of.
        if splitMarks.contains(where: { $1.parent == source && $0 <= dependency.slot }) {
            return false
        }
        guard feeds[source].heldSince != nil else {
            return feeds[source].delivered.map(dependency.isMet) ?? true
        }
        // The parent is still before the split, and may itself wait for `group`.
        return feeds.groups.contains {
            $0.family == source.family && feeds[$0].delivered.map(dependency.isMet) == true
        }
    }

    /// Continues the held feeds that can. One that has waited too long disconnects the subscribers of keyspace events instead of
    /// delaying other messages further.
    @inline(never)
    mutating func resumeHeldFeeds(now: Instant, using services: inout LoopServices) {
        var hasResumed = true
        while exchange(&hasResumed, with: false) {
            for group in heldFeeds.groups {
                guard let held = heldFeeds[group] else { continue }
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
                _ = take(held.records, of: group, isOwn: held.isOwn, now: now, using: &services)
                hasResumed = true
            }
        }
    }
}
