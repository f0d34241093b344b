import Primitives

/// A key that holds, or lately held, a backlog of jobs (docs/internals/memory.md).
package struct LongQueue: Equatable, Sendable {
    /// A queue is long from either size on. Scripts are judged by them, so a change needs a new feature version.
    package static var leastCount: Int { 128 }
    static var leastByteCount: Int { 1 << 20 }
    /// A sorted set with such scores is ordered by time, in seconds or a finer unit, or by a priority and a counter.
    static var leastScore: Double { 1e9 }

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
    /// `nil` if the key is absent.
    package let type: ValueType?
}

extension Entry {
    /// Whether it is a long list, a long stream with a consumer group, or a long sorted set of jobs.
    fileprivate func isLongQueue(at featureVersion: UInt16) -> Bool {
        switch type {
        case .string, .json, .hash, .lock, .rate, .once, .sharding, .index, .set: return false
        case .stream: return stream.groupCount > 0 && isLongStream
        case .list, .sortedSet:
            let elements = Elements(self)
            guard
                elements.count >= LongQueue.leastCount
                    || !isCompact && elements.byteCount >= LongQueue.leastByteCount
            else { return false }
            guard type == .sortedSet else { return true }
            guard featureVersion >= FeatureVersion.namelessReserve else {
                return Self.wasSortedQueue(key)
            }
            var highest = 0.0
            elements.forEach(at: elements.positions.suffix(1)) { _, score in
                highest = score
                return false
            }
            return highest >= LongQueue.leastScore
        }
    }

    /// The rule by which the scripts in logs of feature version 16 were judged.
    private static func wasSortedQueue(_ key: Span<UInt8>) -> Bool {
        ["schedule", "retry", "arq:queue"].contains { key.equals($0) }
            || ["huey.schedule.", "rq:scheduled:"].contains { key.starts(with: $0) }
            || [":delayed", ":prioritized"].contains { key.ends(with: $0) }
    }

    /// Whether it opens the queue reserve. Dead letters have no consumer group, but they are jobs all the same.
    fileprivate var isBacklog: Bool {
        isLongQueue(at: FeatureVersion.newest)
            || type == .stream && Keyspace.isDeadLetterKey(key) && isLongStream
    }

    private var isLongStream: Bool {
        size.elementCount >= LongQueue.leastCount
            || stream.entries.totals.payloadByteCount >= LongQueue.leastByteCount
    }
}

extension Keyspace {
    /// A stream with a mebibyte of dead letters is a long queue too, because its next jobs may join them.
    package func queueSize(
        of key: Span<UInt8>, featureVersion: UInt16 = FeatureVersion.newest, now: Int64
    ) -> QueueSize {
        let place = locate(key, now: now)
        guard place.isPresent, let entry = place.entry else {
            return QueueSize(count: 0, isLongQueue: false, type: nil)
        }
        let isLong =
            entry.isLongQueue(at: featureVersion)
            || featureVersion >= FeatureVersion.deadLetterBacklog && entry.type == .stream
                && hasManyDeadLetters(key, now: now)
        return QueueSize(count: entry.size.elementCount, isLongQueue: isLong, type: entry.type)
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

extension Span<UInt8> {
    fileprivate func equals(_ text: String) -> Bool { order(to: text.utf8.span) == 0 }

    fileprivate func starts(with text: String) -> Bool {
        extracting(first: text.utf8.count).equals(text)
    }

    func ends(with text: String) -> Bool {
        extracting(last: text.utf8.count).equals(text)
    }
}
