package import Primitives

/// What lagging followers still need of logs that snapshots have compacted.
package struct LogRetention: Sendable {
    /// The first entry that is needed, by group; 0 for as many as there are.
    package var firstIndexes = SortedMap<GroupID, LogIndex>()
    /// The limit for segments that are kept for no other reason.
    package var byteCount = 0

    package init() {}
}

extension WriteAheadLog {
    /// The first entry from which a group's log can be read back; `nil` if there is none.
    package func firstStoredIndex(of group: GroupID) -> LogIndex? {
        groups.index(of: group).flatMap { groups[valueAt: $0].pages.firstIndex }
    }

    /// Its range leaves out a batch that is still being written, so the entries to be read must be durable.
    ///
    /// - Returns: `nil` if the entry is gone, or is just being copied forward, or is so far only in an overlap slot.
    package func page(of group: GroupID, holding index: LogIndex) -> LogPage? {
        guard var page = groups[group]?.pages.page(holding: index) else { return nil }
        if !overlap.isSettled, let active, active.sequence == page.range.segment {
            if let first = overlap.firstUnplacedIndex(of: group) {
                guard index < first else { return nil }
                page.last = min(page.last, first.previous)
            }
            page.range.bytes = page.range.bytes.clamped(to: 0..<active.syncedThrough)
        } else if isWriting, let lastBatch, lastBatch.segment == page.range.segment {
            page.range.bytes = page.range.bytes.clamped(to: 0..<lastBatch.bytes.lowerBound)
        }
        return page.range.bytes.isEmpty ? nil : page
    }

    package var retainedByteCount: Int { retained.reduce(0) { $0 + $1.byteCount } }

    /// Replaces the last request. It is ignored while the disk is full.
    package mutating func retain(_ retention: LogRetention, into requests: inout [DiskRequest]) {
        self.retention = retention
        guard !retained.isEmpty else { return }
        mayReclaim = true
        reclaimIfSynced(into: &requests)
    }

    /// Takes the oldest segment without live entries, unless it is retained.
    mutating func takeUnneededSegment() -> SegmentFile? {
        guard let oldest = retained.first else { return nil }
        let isNeeded = retention.firstIndexes.contains { group, index in
            groups[group]?.pages.needs(oldest.sequence, from: index) == true
        }
        guard !isNeeded || isFull || retainedByteCount > retention.byteCount else { return nil }
        for place in groups.keys.indices { groups[valueAt: place].pages.release(oldest.sequence) }
        return retained.removeFirst()
    }
}
