import Commands
import Keyspace
import Primitives

/// Writes what ``RDBStream`` reads.
extension RDBWriter {
    /// The entries of one listpack. Redis keeps it as it comes, so it has about the size that Redis gives its own.
    private struct Node {
        let first: StreamID
        var last: StreamID
        var count = 0
        var byteCount = 0

        var isFull: Bool { count == 100 || byteCount >= 4096 }
    }

    /// Writes a stream in the form of Redis 7.0, or of 8.8 if only that holds it.
    ///
    /// - Throws: When neither does, or it is too large.
    package mutating func stream(
        _ stream: borrowing Stream, _ correction: ClockCorrection, _ context: inout ExecutionContext
    )
        throws(CommandError)
    {
        guard stream.scheduledCount == 0 else { throw .notDumpable("a stream's delayed entries") }
        guard stream.retention == StreamRetention(), !stream.isCapturing else {
            throw .notDumpable("a stream's settings")
        }
        var elementCount = stream.count + stream.groupCount + stream.producerCounts.kept
        for number in 0..<stream.groupCount {
            guard !stream[group: number].isQueue else { throw .notDumpable("a work queue") }
            elementCount += stream[group: number].pendingCount + stream[group: number].consumerCount
        }
        try context.willPass(elementCount, of: .hash)
        try checkEntries(of: stream)
        let returned = (0..<stream.groupCount).map { Self.returnedIDs(of: stream[group: $0]) }
        let isPlain =
            !Self.hasProducerState(stream, now: context.now) && returned.allSatisfy { $0.isEmpty }
        _ = self.stream(stream, in: isPlain ? .redis70 : .redis88, now: context.now, correction)
    }

    /// Writes what `format` holds of a stream. Before Redis 8.8, each pending entry must have a consumer.
    ///
    /// - Returns: Whether all listpacks are portable (``ListpackWriter/isPortable``).
    mutating func stream(
        _ stream: borrowing Stream, in format: RDBFormat, now: Int64,
        _ correction: ClockCorrection = .none
    ) -> Bool {
        type = format.streamType
        let nodes = Self.nodes(of: stream)
        var isPortable = true
        count(nodes.count)
        for node in nodes {
            isPortable = write(node, of: stream, isPadded: format.padsListpacks) && isPortable
        }
        count(stream.count)
        id(stream.lastID)
        id(stream.firstEntryID ?? .smallest)
        id(stream.greatestDeletedID)
        length(stream.addedCount)
        count(stream.groupCount)
        for number in 0..<stream.groupCount { write(stream[group: number], correction) }
        if type.includes(.streamWithProducers) { writeProducers(of: stream, now: now) }
        return isPortable
    }

    // MARK: Entries

    private static func nodes(of stream: borrowing Stream) -> [Node] {
        var nodes: [Node] = []
        stream.forEachEntry(in: .smallest ... .largest) { id, entry in
            if nodes.last?.isFull ?? true { nodes.append(Node(first: id, last: id)) }
            nodes[nodes.count - 1].last = id
            nodes[nodes.count - 1].count += 1
            nodes[nodes.count - 1].byteCount += entry.byteCount
            return true
        }
        return nodes
    }

    private func checkEntries(of stream: borrowing Stream) throws(CommandError) {
        var (byteCount, isForAll) = (0, true)
        stream.forEachEntry(in: .smallest ... .largest) { _, entry in
            byteCount += entry.byteCount
            isForAll = entry.isFor(Span())
            return isForAll && byteCount <= byteLimit
        }
        guard isForAll else { throw .notDumpable("an entry that is for one group only") }
        guard byteCount <= byteLimit else { throw .valueTooLarge(byteLimit: byteLimit) }
    }

    /// - Returns: Whether the listpack is portable.
    private mutating func write(_ node: Node, of stream: borrowing Stream, isPadded: Bool) -> Bool {
        var pack = ListpackWriter(isPadded: isPadded)
        var (sharedNames, names): ([UInt8], [UInt8]) = ([], [])
        stream.forEachEntry(in: node.first...node.last) { id, entry in
            names.removeAll(keepingCapacity: true)
            entry.forEachField { name, _ in
                names.append(littleEndian: UInt32(name.count))
                names.append(copying: name)
            }
            if id == node.first {
                sharedNames = names
                for number in [node.count, 0, entry.fieldCount] { pack.append(number) }
                entry.forEachField { name, _ in pack.append(name) }
                pack.append(0)
            }
            let sharesNames = names == sharedNames
            pack.append(sharesNames ? RDBStream.sharedNamesFlag : 0)
            pack.append(Int(truncatingIfNeeded: id.milliseconds &- node.first.milliseconds))
            pack.append(Int(truncatingIfNeeded: id.sequence &- node.first.sequence))
            if !sharesNames { pack.append(entry.fieldCount) }
            entry.forEachField { name, value in
                if !sharesNames { pack.append(name) }
                pack.append(value)
            }
            pack.append(sharesNames ? 3 + entry.fieldCount : 4 + 2 * entry.fieldCount)
            return true
        }
        pack.end()
        count(16)
        rawID(node.first)
        let packed = pack.bytes
        string(packed.span)
        return pack.isPortable
    }

    // MARK: Groups

    /// What `XNACK` gave back, in the order in which it is given out again.
    private static func returnedIDs(of group: borrowing StreamGroup) -> [StreamID] {
        var ids: [StreamID] = []
        group.forEachPending(deliveredUpTo: 0) { id, entry in
            if entry.consumer == nil { ids.append(id) }
            return true
        }
        return ids
    }

    private mutating func write(_ group: borrowing StreamGroup, _ correction: ClockCorrection) {
        let name = group.name
        string(name.span)
        id(group.lastID)
        length(UInt64(bitPattern: group.entriesRead ?? -1))
        count(group.pendingCount)
        group.forEachPending(in: .smallest ... .largest) { id, entry in
            rawID(id)
            time(correction.positiveWallTime(of: entry.deliveryTime))
            count(entry.deliveryCount)
            return true
        }
        count(group.consumerCount)
        group.forEachConsumer { number in
            string(group.consumerName(number))
            time(correction.positiveWallTime(of: group[consumer: number].seenTime))
            if type.includes(.streamWithActiveTimes) {
                time(correction.positiveWallTime(of: group[consumer: number].activeTime ?? -1))
            }
            count(group.pendingCount(of: number))
            group.forEachPending(in: .smallest ... .largest, of: number) { id, _ in
                rawID(id)
                return true
            }
        }
        guard type.includes(.streamWithReturnedEntries) else { return }
        let returned = Self.returnedIDs(of: group)
        count(returned.count)
        for id in returned { rawID(id) }
    }

    // MARK: Producers

    /// Whether the stream has `IDMP` IDs or `XCFGSET` settings.
    static func hasProducerState(_ stream: borrowing Stream, now: Int64) -> Bool {
        guard stream.idempotence == StreamIdempotence() else { return true }
        return !idCountsOfProducers(stream, now: now).isEmpty
    }

    /// How many IDs are kept of each producer that has some.
    private static func idCountsOfProducers(_ stream: borrowing Stream, now: Int64) -> [Int] {
        var (counts, latest): ([Int], [UInt8]) = ([], [])
        stream.forEachProducerID(now: now) { producer, _, _ in
            if counts.isEmpty || !producer.isSame(as: latest.span) {
                latest = [UInt8](copying: producer)
                counts.append(0)
            }
            counts[counts.count - 1] += 1
        }
        return counts
    }

    private mutating func writeProducers(of stream: borrowing Stream, now: Int64) {
        let idCounts = Self.idCountsOfProducers(stream, now: now)
        count(stream.idempotence.seconds)
        count(stream.idempotence.count)
        count(idCounts.count)
        var (counts, missing) = (idCounts[...], 0)
        stream.forEachProducerID(now: now) { producer, idempotentID, entry in
            if missing == 0 {
                missing = counts.removeFirst()
                string(producer)
                count(missing)
            }
            string(idempotentID)
            id(entry)
            missing -= 1
        }
        length(stream.producerCounts.added)
        length(stream.producerCounts.duplicates)
    }
}
