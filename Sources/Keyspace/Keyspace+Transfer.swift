import Primitives

/// Moving keys between the shards of a whole database. An *entry* is anything that is stored under a key, including an expired
/// value and a cache lease.
///
/// ```
/// Int64 the source's time · UInt32 KeyUse · Int64 deadline · UInt8 type, plus 0x20 if a CacheMark follows
/// · a value of bytes: UInt32 byte count, bytes
/// · any other value: one SnapshotRecord of any size, with an empty key
/// ```
extension Keyspace {
    /// Covers everything but the value's bytes and elements.
    private static var transferOverhead: Int { 64 }

    /// The entry's version; `nil` without an entry.
    package func storedVersion(at place: borrowing Place) -> UInt32? {
        check(place)
        return place.entry?.version
    }

    /// Whether the entry or one of its elements has expired, which its version doesn't show yet.
    package func hasChangedUnseen(at place: borrowing Place) -> Bool {
        check(place)
        return place.entry?.hasChangedUnseen(now: place.now) ?? false
    }

    /// ``mayHaveChanged(at:after:through:)`` for a stored version.
    package static func mayHaveChanged(_ version: UInt32, after index: UInt64, through last: UInt64)
        -> Bool
    {
        Entry.mayHaveChanged(version, after: index, through: last)
    }

    /// An upper bound of the size of ``encodeForTransfer(at:)``, equal on all replicas; 0 without an entry.
    ///
    /// - Complexity: O(1); O(elements) for a compact value, O(groups + consumers) for a stream.
    package func transferredByteCount(at place: borrowing Place) -> Int {
        check(place)
        return place.entry.map(Self.transferredByteCount(of:)) ?? 0
    }

    private static func transferredByteCount(of entry: Entry) -> Int {
        if entry.type == .stream { return transferOverhead + entry.stream.transferredByteCount }
        let size = entry.size
        return transferOverhead + size.byteCount + size.elementCount
            * (entry.type == .list ? 7 : 16) + entry.memberDeadlineByteCount
    }

    /// A byte is copied into a reply, the log, the followers' frames and the value.
    package static var transferWorkOfByte: Int { 8 }

    /// What it takes to send and store the entry, in the unit of a command's work; 0 without an entry.
    package func transferWork(at place: borrowing Place) -> Int {
        check(place)
        guard let entry = place.entry else { return 0 }
        return Self.transferWork(
            of: entry.type, elementCount: entry.size.elementCount,
            byteCount: Self.transferredByteCount(of: entry))
    }

    static func transferWork(of type: ValueType, elementCount: Int, byteCount: Int) -> Int {
        byteCount * transferWorkOfByte + elementCount * type.copiedElementByteCount
    }

    /// The fields up to the type, for an entry whose value follows in ``ValueSlice``s. It must exist.
    package func encodeTransferHeader(at place: borrowing Place) -> [UInt8] {
        check(place)
        guard let entry = place.entry else { preconditionFailure("a transfer without an entry") }
        var output: [UInt8] = []
        appendTransferHeader(of: entry, now: place.now, to: &output)
        return output
    }

    private func appendTransferHeader(of entry: Entry, now: Int64, to output: inout [UInt8]) {
        output.append(littleEndian: now)
        output.append(littleEndian: use(of: entry).word)
        output.append(littleEndian: entry.deadline)
        output.append(entry.type.rawValue | (entry.isMarked ? SnapshotRecord.markBit : 0))
    }

    /// Encodes an entry, which must exist, without its key and version. A snapshot in progress is not affected.
    package func encodeForTransfer(at place: borrowing Place) -> [UInt8] {
        check(place)
        guard let entry = place.entry else { preconditionFailure("a transfer without an entry") }
        var output: [UInt8] = []
        output.reserveCapacity(Self.transferredByteCount(of: entry))
        appendTransferHeader(of: entry, now: place.now, to: &output)
        entry.mark?.encode(into: &output)
        switch entry.type {
        case .string, .json, .lock, .rate, .once, .sharding, .index:
            output.append(counted: entry.value)
        case .hash:
            let isTimed = !entry.isCompact && entry.fields.earliestDeadline != Self.noDeadline
            output.append(isTimed ? .timedHash : .hash, unnamed: .hash)
            HashValue.writeContents(of: entry, isTimed: isTimed, into: &output)
        case .stream:
            output.append(.stream, unnamed: .stream)
            StreamValue.writeContents(
                of: entry, head: StreamHead(of: entry.stream).bytes, into: &output)
        case .list, .set, .sortedSet:
            output.append(.collection, unnamed: entry.type)
            CollectionValue.writeContents(of: entry, into: &output)
        }
        return output
    }

    /// Whether the result of ``encodeForTransfer(at:)`` holds a lock.
    package static func isLock(transferred bytes: [UInt8]) -> Bool {
        var reader = ByteReader(bytes)
        return (try? TransferHeader(reading: &reader))?.type == .lock
    }

    /// Replaces the entry of `key`.
    ///
    /// - Parameters:
    ///   - bytes: From ``encodeForTransfer(at:)``.
    ///   - key: The key.
    ///   - shift: Milliseconds to add to the deadline and to the value's own times, except a stream's IDs and schedule.
    ///   - now: A key, field, member, holder or lease that had ended at its source ends no later than this. It is stored nevertheless.
    /// - Throws: What is wrong with the bytes; nothing has changed then.
    package mutating func receiveTransfer(
        _ bytes: [UInt8], as key: Span<UInt8>, shift: Int64, now: Int64
    ) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let header = try TransferHeader(reading: &reader)
        let type = header.type
        let clock = ClockShift(milliseconds: shift, sourceTime: header.sourceTime, targetTime: now)
        let entry: Entry
        if type.isBytes {
            var mark: CacheMark?
            if header.isMarked { mark = clock.convert(try CacheMark(reading: &reader)) }
            let byteCount = try reader.read(UInt32.self, "value")
            let range = try reader.skip(Int(byteCount), "value")
            let value = bytes.span.extracting(range)
            guard reader.isAtEnd, type.mayHold(value) else {
                throw DecodingFailure(what: type.name, offset: range.lowerBound)
            }
            if let converted = clock.convert(value, of: type) {
                entry = makeString(key, converted.span, type, capacity: converted.count)
            } else {
                entry = makeString(
                    key, value, type,
                    capacity: value.count + (header.isMarked ? CacheMark.byteCount : 0))
            }
            entry.mark = mark
        } else {
            entry = try decodeRecord(of: type, bytes, from: reader.offset, as: key)
        }
        store(entry, as: key, header, by: clock)
    }

    /// Like ``receiveTransfer(_:as:shift:now:)``, for a value that has come in slices.
    ///
    /// `bytes` are from ``encodeTransferHeader(at:)``.
    package mutating func receiveTransfer(
        _ bytes: [UInt8], staged: inout StagedValue, as key: Span<UInt8>, shift: Int64, now: Int64
    ) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let header = try TransferHeader(reading: &reader)
        let clock = ClockShift(milliseconds: shift, sourceTime: header.sourceTime, targetTime: now)
        let entry = try staged.takeEntry(named: key, for: self)
        if let mark = entry.mark { entry.mark = clock.convert(mark) }
        store(entry, as: key, header, by: clock)
    }

    /// Converts the times of the entry and its elements, and replaces the entry of `key` with it.
    private mutating func store(
        _ entry: Entry, as key: Span<UInt8>, _ header: TransferHeader, by clock: ClockShift
    ) {
        if clock.milliseconds != 0 || clock.sourceTime > clock.targetTime {
            if entry.type == .hash { convertFieldDeadlines(of: entry, by: clock) }
            if entry.hasMemberDeadlines {
                entry.collection.deadlines = Box(
                    entry.collection.deadlines.value.copy(converting: clock.convert))
            }
        }
        if entry.type == .stream {
            shiftGroupTimes(of: entry, by: clock.milliseconds)
            entry.stream.rebaseClock(by: clock)
        }
        entry.deadline = clock.convert(header.deadline)
        var place = locate(key, now: clock.targetTime)
        put(entry, at: &place)
        entry.use = header.use
    }

    func shiftGroupTimes(of entry: Entry, by shift: Int64) {
        guard shift != 0, entry.stream.groupCount > 0 else { return }
        for number in 0..<entry.stream.groupCount {
            shiftTimes(of: &entry.stream[group: number], by: shift)
        }
        entry.stream.parts.value.findGroupsDue()
    }

    /// Keeps idle times, acknowledgement timeouts, backoffs and the rate limit. A delivery time of 0 is no time.
    private func shiftTimes(of group: inout StreamGroup, by shift: Int64) {
        func shifted(_ time: Int64) -> Int64 {
            time <= 0 || time > StreamGroup.latestTime ? time : max(1, time + shift)
        }
        var pending: [(id: StreamID, entry: PendingEntry)] = []
        group.pendingEntries.forEach(in: .first ... .last) { key, payload in
            pending.append(
                (StreamID(key), StoredPendingEntry(trusted: payload, StreamID(key)).entry))
            return true
        }
        for (id, var entry) in pending
        where entry.deliveryTime > 0
            && (entry.consumer.map { !group.consumers[$0].value.isLeaving } ?? true)
        {
            entry.deliveryTime = shifted(entry.deliveryTime)
            group.replace(id, with: entry)
        }
        guard group.isQueue else { return }
        group.queue.value.present = shifted(group.queue.value.present)
        group.queue.value.resumption = shifted(group.queue.value.resumption)
        if let rate = group.queue.value.deliveries.shifted(by: shift) {
            group.queue.value.deliveries = rate
        }
    }

    /// Returns an entry that is in no table.
    private func decodeRecord(
        of type: ValueType, _ bytes: [UInt8], from start: Int, as key: Span<UInt8>
    ) throws(DecodingFailure) -> Entry {
        var decoder = SnapshotDecoder(
            hashSecret: hashSecret, isWhole: true, compactLimits: compactLimits)
        decoder.keyspace.era = era
        try decoder.decode(bytes, in: start..<bytes.count)
        guard decoder.currentLarge == nil, decoder.keyspace.keyCount == 1,
            decoder.keyspace.locate(Span(), now: .min).type == type,
            let unnamed = decoder.keyspace.take(Span())
        else { throw DecodingFailure(what: type.name, offset: start) }
        defer { unnamed.deallocate(hasLinks: false) }
        return unnamed.allocateCopy(named: key, era: era)
    }

    private func convertFieldDeadlines(of entry: Entry, by clock: ClockShift) {
        guard !entry.isCompact, entry.fields.isTimed else { return }
        for field in entry.fields.all(now: .min) {
            let deadline = clock.convert(field.deadline)
            if deadline != field.deadline {
                entry.fields.setDeadline(deadline, of: field, era: era)
            }
        }
    }

    /// Hides an entry from ``expireStep(now:limit:isMemoryFull:)`` and ``forEachListed(from:budget:now:_:)``, but not from eviction.
    ///
    /// Snapshots don't record a suspension, and a ``WholeSplit`` or any change of the key may end it.
    package mutating func suspendExpiry(of key: Span<UInt8>) {
        if let entry = locate(key, now: .min).entry { expiries.remove(entry) }
    }

    /// Reverts ``suspendExpiry(of:)``.
    package mutating func resumeExpiry(of key: Span<UInt8>) {
        let place = locate(key, now: .min)
        if let entry = place.entry { expiries.update(entry, hash: place.hash) }
    }

    /// Visits the entries whose hash has `segment` in its top `bits` bits, except partitions and staging keys. The order differs
    /// between replicas.
    package func forEachEntry(
        inSegment segment: Int, bits: Int, where wanted: (Span<UInt8>) -> Bool,
        _ visit: (_ key: Span<UInt8>, _ transferredByteCount: Int, _ isStream: Bool) -> Void
    ) {
        precondition(
            isWhole && 0...24 ~= bits && segment >> bits == 0, "segment \(segment) of \(bits) bits")
        let first = UInt64(segment) << (64 - bits)
        let last = first | UInt64.max >> bits
        tables[0].forEach(ofHashes: first...last, secret: hashSecret) { entry in
            guard !PartitionKey.isOne(entry.key), wanted(entry.key) else { return }
            visit(entry.key, Self.transferredByteCount(of: entry), entry.type == .stream)
        }
    }
}

extension [UInt8] {
    /// Begins a record whose key is empty.
    fileprivate mutating func append(_ record: SnapshotRecord, unnamed type: ValueType) {
        append(record)
        append(type.rawValue)
        append(littleEndian: UInt32(0))
    }
}

extension Stream {
    fileprivate var transferredByteCount: Int {
        // An element's key and length take at most 25 bytes.
        func size(_ tree: borrowing BlockTree) -> Int {
            tree.totals.payloadByteCount + tree.count * 25
        }
        var sum = StreamHead(of: self).bytes.count + size(entries)
        if producerCounts.kept > 0 { sum += size(parts.value.producers.value.kept) }
        if scheduledCount > 0 { sum += size(parts.value.schedule.value.entries) }
        for group in 0..<groupCount { sum += size(self[group: group].pendingEntries) }
        return sum
    }
}

/// The fields in front of a transferred entry's mark and value.
private struct TransferHeader {
    let sourceTime: Int64
    let use: KeyUse
    let deadline: Int64
    let type: ValueType
    let isMarked: Bool

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        sourceTime = try reader.read(Int64.self, "time of a transfer")
        use = KeyUse(word: try reader.read(UInt32.self, "use of a key"))
        deadline = try reader.read(Int64.self, "deadline")
        let tag = try reader.read(UInt8.self, "type")
        isMarked = tag & SnapshotRecord.markBit != 0
        guard let type = ValueType(rawValue: tag & ~SnapshotRecord.markBit),
            !isMarked || type == .string
        else { throw DecodingFailure(what: "type", offset: reader.offset - 1) }
        self.type = type
    }
}
