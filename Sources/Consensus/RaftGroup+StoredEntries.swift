import Primitives

/// Replication of entries that are only on the leader's disk.
extension RaftGroup {
    /// A follower that lacks an earlier entry needs a snapshot.
    package var firstAvailableIndex: LogIndex { stored.boundaryIndex?.next ?? log.firstIndex }

    /// Drops applied and durable entries from memory, the oldest first. ``RaftEffect/needsEntries(for:from:)`` may ask for them.
    ///
    /// - Parameters:
    ///   - last: The last one that may go; it must be applied.
    ///   - byteCount: How many bytes to drop; the last entry may go beyond it.
    /// - Returns: How many bytes were dropped.
    package mutating func evictEntries(through last: LogIndex, byteCount: Int) -> Int {
        precondition(last <= commitIndex, "evicting \(last), committed \(commitIndex)")
        let last = min(last, log.lastIndex, durability.durableIndex)
        var (index, evicted) = (log.boundaryIndex, 0)
        while let term = log.term(at: index) {
            stored.append(index, term: term)
            guard evicted < byteCount, index < last else { break }
            index = index.next
            evicted += log.byteCount(at: index)
        }
        log.forget(through: index)
        configurations.forget(through: index)
        return evicted
    }

    /// The host can no longer read entries up to and with `index`.
    package mutating func storedEntriesLost(through index: LogIndex) {
        stored.forget(before: index)
    }

    /// Sends what the host has read, unless the follower has moved on. The window may be exceeded, so that nothing is read twice.
    package mutating func send(
        stored entries: [LogEntry], to replica: ReplicaID, now: Moment,
        into effects: inout [RaftEffect]
    ) {
        guard role == .leader, let position = followerPosition(replica),
            followers[position].state != .snapshot
        else { return }
        var rest = entries[...]
        while let first = rest.first, first.index == followers[position].next,
            let previousTerm = stored.term(at: first.index.previous)
        {
            var part = [rest.removeFirst()]
            var byteCount = first.byteCount
            while let next = rest.first, byteCount + next.byteCount <= settings.maxMessageByteCount
            {
                byteCount += next.byteCount
                part.append(rest.removeFirst())
            }
            effects.append(append(part, after: previousTerm, to: position, now: now))
            guard followers[position].state == .replicate else {
                return followers[position].probeRound = reads.latest
            }
            followers[position].sent(through: first.index + (part.count - 1), byteCount: byteCount)
        }
        sendAppend(to: position, now: now, into: &effects)
    }

    /// The follower's next entry is no longer in memory.
    ///
    /// After a rejection, the probe must carry entries. An empty one would overtake a congested link as a datagram, and each
    /// acceptance would add another window to the congestion.
    @inline(never)
    mutating func sendEvicted(
        to position: Int, isProbe: Bool, now: Moment, into effects: inout [RaftEffect]
    ) {
        let next = followers[position].next
        guard let previousTerm = stored.term(at: next.previous) else {
            return requestSnapshot(position, now: now, into: &effects)
        }
        if followers[position].state == .probe { followers[position].probeRound = reads.latest }
        if isProbe {
            effects.append(append([], after: previousTerm, to: position, now: now))
        } else if followers[position].inflightByteCount < settings.maxStoredInflightByteCount {
            effects.append(.needsEntries(for: followers[position].member, from: next))
        }
    }
}
