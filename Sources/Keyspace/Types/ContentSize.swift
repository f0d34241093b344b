/// The size of a value's contents. It is the same on all replicas, whichever encoding each uses.
package struct ContentSize {
    package let type: ValueType
    package let elementCount: Int
    /// The bytes of all elements, without scores, and the memory of a set's member deadlines.
    package let byteCount: Int

    package init(_ type: ValueType, elementCount: Int, byteCount: Int) {
        self.type = type
        self.elementCount = elementCount
        self.byteCount = byteCount
    }

    /// The estimated memory of such a value. Writes are refused by it, so a change needs a new feature version.
    package var memoryByteCount: Int {
        let overhead =
            switch type {
            case .string, .json, .lock, .rate, .once, .sharding, .index: 0
            case .list: 4
            case .set, .stream: 16
            case .sortedSet, .hash: 64
            }
        return byteCount + elementCount * overhead
    }
}

extension Keyspace {
    /// The size of a present key's value.
    ///
    /// - Complexity: O(1); O(elements) for a compact value, O(groups) for a stream.
    package func contentSize(at place: borrowing Place) -> ContentSize {
        let entry = presentEntry(place)
        if entry.type == .stream { return entry.stream.contentSize }
        let size = entry.size
        return ContentSize(
            entry.type, elementCount: size.elementCount,
            byteCount: size.byteCount + entry.memberDeadlineByteCount)
    }
}

extension Stream {
    package var averageEntryByteCount: Int { entries.totals.payloadByteCount / max(count, 1) }

    fileprivate var contentSize: ContentSize {
        var byteCount = entries.totals.payloadByteCount + producerCounts.kept * 64
        if scheduledCount > 0 {
            byteCount += parts.value.schedule.value.entries.totals.payloadByteCount
        }
        for group in 0..<groupCount {
            byteCount += (1 + self[group: group].consumerCount) * 128
            byteCount += self[group: group].pendingCount * 48
            byteCount += self[group: group].fairBacklogCount * StreamGroup.queuedEntryByteCount
        }
        return ContentSize(.stream, elementCount: count + scheduledCount, byteCount: byteCount)
    }
}
