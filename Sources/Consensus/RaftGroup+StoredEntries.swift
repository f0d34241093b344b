import Primitives

/// Entries that are only on disk: evicted from memory, or not loaded since the start.
extension RaftGroup {
    /// A follower that lacks an earlier entry needs a snapshot.
    package var firstAvailableIndex: LogIndex { stored.boundaryIndex?.next ?? log.firstIndex }

    /// Recovered entries that may lack their payloads. ``RaftEffect/needsEntries(for:from:)`` may ask for them.
    package var unloadedIndexes: Range<LogIndex> { @inline(__always) get { log.unloaded } }

    /// Completes the first ``unloadedIndexes``, as far as they are committed: a leader has counted the others without payloads.
    ///
    /// - Returns: By how many bytes the log in memory has grown.
    package mutating func load(_ entries: [LogEntry]) -> Int {
        var growth = 0
        for entry in entries
        where entry.index == log.unloaded.lowerBound && entry.index <= commitIndex {
            growth += entry.byteCount - log.byteCount(at: entry.index)
            log.load(entry.payload)
        }
        return growth
    }

    /// The entries from `first` on with `payloads`, leaving out those that are no longer ``unloadedIndexes``.
    package func unloadedEntries(from first: LogIndex, payloads: [SharedBytes]) -> [LogEntry] {
        payloads.enumerated().compactMap { offset, payload in
            guard log.unloaded.contains(first + offset), var entry = log.entry(at: first + offset)
            else { return nil }
            entry.payload = payload
            return entry
        }
    }

    private func availableTerm(at index: LogIndex) -> Term? {
        log.term(at: index) ?? stored.term(at: index)
    }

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
            let previousTerm = availableTerm(at: first.index.previous)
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

    /// The follower's next entry is not in memory.
    ///
    /// After a rejection, the probe must carry entries. An empty one would overtake a congested link as a datagram, and each
    /// acceptance would add another window to the congestion.
    @inline(never)
    mutating func sendEvicted(
        to position: Int, isProbe: Bool, now: Moment, into effects: inout [RaftEffect]
    ) {
        let next = followers[position].next
        guard let previousTerm = availableTerm(at: next.previous) else {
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
