/// A key that holds, or lately held, a backlog of jobs (docs/internals/memory.md).
package struct LongQueue: Equatable, Sendable {
    /// A queue is long from either size on. Scripts are judged by them, so a change needs a new feature version.
    package static var leastCount: Int { 128 }
    static var leastByteCount: Int { 1 << 20 }

    package let key: [UInt8]
    /// Its elements or entries.
    package let count: Int

    package init(key: [UInt8], count: Int) { (self.key, self.count) = (key, count) }
}

/// A key's length, and its part in a backlog. It is the same on all replicas.
package struct QueueSize {
    /// Elements, fields or entries; 0 for other types.
    package let count: Int
    package let isLongQueue: Bool
    package let isStream: Bool
}

extension Entry {
    /// Whether it is a long list, a long stream with a consumer group, or a job library's long sorted set.
    var isLongQueue: Bool {
        switch type {
        case .string, .json, .hash, .lock, .rate, .once, .sharding, .index, .set: return false
        case .stream: return stream.groupCount > 0 && isLongStream
        case .list, .sortedSet:
            let elements = Elements(self)
            let isLong =
                elements.count >= LongQueue.leastCount
                || !isCompact && elements.byteCount >= LongQueue.leastByteCount
            return isLong && (type == .list || JobKeys.isSortedQueue(key))
        }
    }

    /// Whether it opens the queue reserve. Dead letters have no consumer group, but they are jobs all the same.
    fileprivate var isBacklog: Bool {
        isLongQueue || type == .stream && Keyspace.isDeadLetterKey(key) && isLongStream
    }

    private var isLongStream: Bool {
        size.elementCount >= LongQueue.leastCount
            || stream.entries.totals.payloadByteCount >= LongQueue.leastByteCount
    }
}

extension Keyspace {
    /// With `countsDeadLetters`, a stream with a mebibyte of dead letters is a long queue, because its next jobs may join them.
    package func queueSize(of key: Span<UInt8>, countsDeadLetters: Bool = true, now: Int64)
        -> QueueSize
    {
        let place = locate(key, now: now)
        guard place.isPresent, let entry = place.entry else {
            return QueueSize(count: 0, isLongQueue: false, isStream: false)
        }
        let isStream = entry.type == .stream
        let isLong =
            entry.isLongQueue || countsDeadLetters && isStream && hasManyDeadLetters(key, now: now)
        return QueueSize(count: entry.size.elementCount, isLongQueue: isLong, isStream: isStream)
    }

    private func hasManyDeadLetters(_ key: Span<UInt8>, now: Int64) -> Bool {
        guard let dead = Self.deadLetterKey(of: key) else { return false }
        let place = locate(dead.span, now: now)
        guard place.isPresent, let entry = place.entry, entry.type == .stream else { return false }
        return entry.stream.entries.totals.payloadByteCount >= LongQueue.leastByteCount
    }

    /// Whether a queue has been long since it was last empty, as of the last ``longestQueue()``.
    package var hasBacklog: Bool { !knownQueues.isEmpty }

    /// Forgets the queues that are empty now, and returns the longest of those that are still long.
    package mutating func longestQueue() -> LongQueue? {
        var known = exchange(&knownQueues, with: KnownQueues())
        let longest = known.update { key in
            let entry = locate(key.span, now: .min).entry
            return (entry?.size.elementCount ?? 0, entry?.isBacklog == true)
        }
        knownQueues = known
        return longest
    }

    /// Called when an entry has entered the keyspace, and at intervals while it grows.
    @inline(never)
    mutating func noteIfLongQueue(_ entry: Entry) {
        if entry.isBacklog {
            knownQueues.note(entry.key, count: entry.size.elementCount)
        }
    }
}
