import Primitives
import Sessions
import ShardState

/// A shard's word, in its feed, that it has told all of some slots.
struct SplitMark {
    let parent: GroupID
    /// The term after which the child's first one comes; 0 if that isn't known.
    let term: Term
    /// Where the child's feed resumes, from ``FeatureVersion/loggedMessages`` on.
    let start: FeedPosition?
    let since: Instant
    /// The parent's ``Feeds/Feed/position`` at the mark.
    let position: UInt64
}

/// Subscribers follow their topics to a shard that has split off.
///
/// A loop learns of a split twice: by its view of the cluster, and by the mark in the parent's feed. Once it has both, the
/// child's feed goes on from the child's first term, as after a change of leaders. If one of them doesn't come, that is a gap.
extension Subscribers {
    /// Acts on the slots that have got another shard in the loop's view.
    package mutating func followSlots(now: Instant, using services: inout LoopServices) {
        let (former, present) = (slotTable, services.cluster.metadata.slotTable)
        guard former != present else { return }
        slotTable = present
        for range in present.ranges {
            guard let parent = former.range(of: SlotID(range.first))?.shard, parent != range.shard,
                feeds.has(parent)
            else { continue }
            invalidateAll(of: parent, using: &services)
            feeds.need(range.shard, now: now)
            feeds[range.shard].heldSince = now
            feeds[range.shard].awaitedNumber = feeds[parent].awaitedNumber
            changes.extend(from: parent, to: range.shard)
            for group in [parent, range.shard] {
                feeds[group].topicCount = topics(of: group, services.cluster).count {
                    !Self.isWide($0.kind, $0.name)
                }
            }
        }
        matchSplitMarks(now: now, using: &services)
    }

    /// Takes the mark that the slots from the one in the record's name on have left `parent`.
    mutating func takeSplitMark(
        _ record: FeedRecord, in bytes: Span<UInt8>, of parent: GroupID, now: Instant,
        using services: inout LoopServices
    ) {
        let name = bytes.extracting(record.name)
        guard name.count == 2, name[1] < SlotID.count >> 8 else { return }
        let slot = SlotID(UInt16(name[0]) | UInt16(name[1]) << 8)
        if services.cluster.metadata.shard(of: slot) == parent {
            invalidateAll(of: parent, using: &services)
        }
        if splitMarks[slot] == nil {
            splitMarks[slot] = SplitMark(
                parent: parent, term: Term(record.number),
                start: FeedPosition(bytes.extracting(record.text)), since: now,
                position: feeds[parent].position)
        }
        matchSplitMarks(now: now, using: &services)
    }

    /// Lets the feeds of children go on, or gives them up if they have waited too long.
    mutating func matchSplitMarks(now: Instant, using services: inout LoopServices) {
        for (slot, mark) in splitMarks {
            guard let child = services.cluster.metadata.shard(of: slot), child != mark.parent
            else {
                if Self.isOverdue(since: mark.since, now: now, services) {
                    splitMarks[slot] = nil
                    if feeds.has(mark.parent) { lose(mark.parent, now: now, using: &services) }
                }
                continue
            }
            splitMarks[slot] = nil
            guard feeds.has(child), feeds[child].heldSince != nil else { continue }
            (feeds[child].heldSince, feeds[child].heardAt) = (nil, now)
            feeds[child].position = mark.position
            if services.settings.fault == .childHeardLate { continue }
            if let start = mark.start {
                (feeds[child].delivered, feeds[child].interruptedAt) = (start, now)
            } else {
                feeds[child].nextTerm = mark.term.next
            }
            if mark.term == .zero { noteGap(in: child, using: &services) }
        }
        // A parent that resumes will bring the mark, and one that fails to gives up its children.
        for parent in feeds.groups where feeds[parent].delivered != nil {
            let isSilent = now.milliseconds(since: feeds[parent].heardAt) > 2 * FeedTimes.beat
            guard isSilent || feeds[parent].interruptedAt != nil || heldFeeds[parent] != nil else {
                continue
            }
            for child in feeds.heldChildren(of: parent) { feeds[child].heldSince = now }
        }
        giveUpChildren(using: &services) { now.milliseconds(since: $1) >= FeedTimes.silence }
    }

    /// A gap in a shard's feed may have had messages for slots that are a child's now.
    mutating func noteGapForChildren(of group: GroupID, using services: inout LoopServices) {
        splitMarks.removeAll { _, mark in mark.parent == group }
        giveUpChildren(using: &services) { child, _ in child.family == group.family }
    }

    private mutating func giveUpChildren(
        using services: inout LoopServices, where isLost: (GroupID, _ heldSince: Instant) -> Bool
    ) {
        for child in feeds.groups where child.isChild {
            guard let since = feeds[child].heldSince, isLost(child, since) else { continue }
            feeds[child].heldSince = nil
            feeds[child].position = feeds.lastNumber
            noteGap(in: child, using: &services)
        }
    }
}
