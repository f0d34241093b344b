import Keyspace
import Primitives

/// Merges the partitions of a sharded stream into one ordinary stream.
struct StreamMerge {
    let partitions: [DecodedKey]

    func key(named name: [UInt8], deadline: Int64) -> DecodedKey {
        let merged = DecodedKey(name: name)
        var place = merged.locate(now: .min)
        merged.keyspace.addStream(name.span, at: &place)
        merged.keyspace.setDeadline(deadline, at: &place)
        copyEntries(to: &merged.stream)
        for partition in partitions {
            for number in 0..<partition.stream.groupCount {
                copy(partition.stream[group: number], to: &merged.stream)
            }
        }
        return merged
    }

    private func copyEntries(to stream: inout Stream) {
        var entries: [(id: StreamID, partition: Int)] = []
        for (number, partition) in partitions.enumerated() {
            partition.stream.forEachEntry(in: .smallest ... .largest) { id, _ in
                entries.append((id, number))
                return true
            }
        }
        entries.sort { $0.id < $1.id }
        for (id, number) in entries {
            var fields = StreamFields()
            partitions[number].stream.forEachEntry(in: id...id) { _, entry in
                entry.forEachField { fields.append($0, $1) }
                return false
            }
            // IDs name their partition, except in a dead-letter partition that was recreated after an incomplete restore.
            let free = max(id, stream.lastID.next ?? id)
            stream.append(free, fields)
        }
        stream.addedCount = 0
        for partition in partitions {
            stream.addedCount += partition.stream.addedCount
            stream.lastID = max(stream.lastID, partition.stream.lastID)
            stream.greatestDeletedID = max(
                stream.greatestDeletedID, partition.stream.greatestDeletedID)
        }
    }

    private func copy(_ group: borrowing StreamGroup, to stream: inout Stream) {
        let name = group.name
        if stream.findGroup(name.span) == nil {
            stream.addGroup(name.span, lastID: lastID(ofGroup: name), entriesRead: nil)
        }
        guard let number = stream.findGroup(name.span) else {
            preconditionFailure("a group that was just added is missing")
        }
        Self.copyConsumers(of: group, to: &stream[group: number])
    }

    private static func copyConsumers(of group: borrowing StreamGroup, to target: inout StreamGroup)
    {
        var numbers: [Int: Int] = [:]
        group.forEachConsumer { source in
            let name = [UInt8](copying: group.consumerName(source))
            let number = target.findConsumer(name.span) ?? target.addConsumer(name.span, now: 0)
            let times = group[consumer: source]
            if times.seenTime >= target[consumer: number].seenTime {
                target[consumer: number] = times
            }
            numbers[source] = number
        }
        group.forEachPending(in: .smallest ... .largest) { id, entry in
            let copy = PendingEntry(
                consumer: entry.consumer.flatMap { numbers[$0] }, deliveryTime: entry.deliveryTime,
                deliveryCount: entry.deliveryCount)
            target.setPending(id, copy)
            return true
        }
    }

    /// The group's furthest position that skips no undelivered entry of any partition.
    private func lastID(ofGroup name: [UInt8]) -> StreamID {
        var (furthest, limit) = (StreamID.smallest, StreamID.largest)
        for partition in partitions {
            var last = StreamID.smallest
            if let number = partition.stream.findGroup(name.span) {
                last = partition.stream[group: number].lastID
            }
            furthest = max(furthest, last)
            guard let next = last.next else { continue }
            partition.stream.forEachEntry(in: next ... .largest) { id, _ in
                limit = min(limit, id.previous ?? .smallest)
                return false
            }
        }
        return min(furthest, limit)
    }
}
