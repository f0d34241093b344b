import Primitives

/// Restoring keys one by one from what a snapshot or a dump holds of them.
extension Keyspace {
    /// What a key's string begins with while it holds the parts of a large value.
    private static var partsMark: [UInt8] { Array("\0martlet restore\0".utf8) }

    /// The most that the records of a key may have: those of the longest string, and what they say besides. Until the
    /// last one has come they are a string themselves, and no entry can be twice as long.
    package static let restoredByteLimit = 520 << 20

    /// The greatest of the tokens that a key has from the shard, be it present or expired; 0 for none.
    package func greatestToken(at place: borrowing Place) -> UInt64 {
        check(place)
        guard let entry = place.entry, entry.type.isBytes else { return 0 }
        return entry.type.greatestToken(in: entry.value, entry.mark)
    }

    /// Gives a key what a snapshot holds of it, in the place of what it has.
    ///
    /// A large value comes in several parts, each of whole records. Until the last one, the key is a string with those
    /// before; what has been made of them is kept besides (``PartlyRestored``), so that no part takes longer than its
    /// own bytes.
    ///
    /// - Parameters:
    ///   - records: What a snapshot holds of this key, and of no other (see ``SnapshotPieces``).
    ///   - offset: How many bytes of records the parts before had; with `records` up to ``restoredByteLimit``.
    ///   - isLast: Whether nothing more follows.
    ///   - key: The key that `place` was looked up for.
    ///   - place: Where the key is or belongs.
    ///   - foreignShift: For a value from another cluster: how far this shard's clock is ahead of that one's, in milliseconds.
    ///   - featureVersion: The shard's feature version.
    /// - Returns: `false` when the parts before aren't there: they were lost, or the value is complete already. Nothing
    ///   has changed then.
    /// - Throws: What is wrong with the records; nothing has changed then.
    /// - Complexity: O(bytes of the records), and where it has to begin again, of those before.
    @discardableResult
    package mutating func restore(
        _ records: [UInt8], from offset: Int = 0, isLast: Bool = true, of key: Span<UInt8>,
        at place: inout Place, foreignShift: Int64? = nil,
        featureVersion: UInt16 = FeatureVersion.newest
    ) throws(DecodingFailure) -> Bool {
        switch try takePart(
            records, from: offset, isLast: isLast, under: key, at: &place, until: Self.noDeadline,
            featureVersion: featureVersion)
        {
        case .outOfOrder: return false
        case .stored: return true
        case .last(let value):
            let entry = try finish(value, of: key, byteCount: offset + records.count)
            put(adopt(entry, as: key, foreignShift: foreignShift, now: place.now), at: &place)
            return true
        }
    }

    /// Like ``restore(_:from:isLast:of:at:foreignShift:featureVersion:)``, but leaves an existing key alone.
    ///
    /// Parts accumulate under the ``StagingKey`` of `transfer`, a number that is unique to this value. Only the last part
    /// touches `key`. Locks and cache leases are not restored: a later holder may have come and gone, and their
    /// tokens must not become valid again.
    ///
    /// With `terms`, the value may instead be merged with an existing list, stream or hash, at most once.
    ///
    /// - Returns: `nil` if the earlier parts are missing.
    package mutating func restoreIfAbsent(
        _ records: [UInt8], from offset: Int, isLast: Bool, of key: Span<UInt8>, in slot: SlotID,
        transfer: Int64, terms: RestoreTerms? = nil, foreignShift: Int64? = nil, now: Int64,
        featureVersion: UInt16
    ) throws(DecodingFailure) -> RestoreResult? {
        let stagingKey = StagingKey.name(in: slot, transfer: transfer)
        var staged = locate(stagingKey.span, now: now)
        let place = locate(key, now: now)
        let mode = terms?.mode ?? .keep
        let receipt = terms.flatMap { $0.receipt == 0 ? nil : RestoreReceipt($0.receipt, in: slot) }
        if receipt?.prevents(mode, isKeyPresent: place.isPresent, in: self, now: now) == true {
            if remove(&staged) { dropPartlyRestored() }
            return .skipped
        }
        let isLeased = mark(at: place).map { $0.token != 0 && $0.leaseEnd > now } ?? false
        // Staging a large value only to compare it would need its memory twice.
        let isCompared =
            offset == 0 && isLast && (place.type == .sharding || terms != nil && place.isPresent)
        let mayMerge = mode.merges && [.list, .stream, .hash].contains(place.type)
        if place.isPresent || isLeased, !isCompared, !mayMerge {
            if remove(&staged) { dropPartlyRestored() }
            return .exists
        }
        let entry: Entry
        switch try takePart(
            records, from: offset, isLast: isLast, under: stagingKey.span, at: &staged,
            until: now + StagingKey.lifetimeMilliseconds, featureVersion: featureVersion)
        {
        case .outOfOrder: return nil
        case .stored: return .written
        case .last(let value): entry = try finish(value, of: key, byteCount: offset + records.count)
        }
        remove(&staged)
        let result = admit(
            adopt(entry, as: key, foreignShift: foreignShift, now: now), as: key, mode, now: now,
            featureVersion: featureVersion)
        if [.written, .merged, .mergedIntoQueue].contains(result) {
            receipt?.write(mode, in: &self, now: now)
        }
        return result
    }

    /// Moves the times inside another cluster's value to this shard's clock. The sender has converted its TTLs.
    ///
    /// - Returns: `entry`, or its replacement.
    private mutating func adopt(
        _ entry: Entry, as key: Span<UInt8>, foreignShift: Int64?, now: Int64
    ) -> Entry {
        guard let foreignShift else { return entry }
        if entry.type == .stream { entry.stream.adopt(shift: foreignShift, now: now) }
        guard foreignShift != 0 else { return entry }
        let clock = ClockShift(milliseconds: foreignShift, sourceTime: .min, targetTime: .min)
        if entry.type == .stream { shiftGroupTimes(of: entry, by: foreignShift) }
        guard entry.type.isBytes else { return entry }
        if let mark = entry.mark { entry.mark = clock.convert(mark) }
        guard let value = clock.convert(entry.value, of: entry.type) else { return entry }
        let converted = makeString(key, value.span, entry.type, capacity: value.count)
        converted.deadline = clock.convert(entry.deadline)
        bury(entry)
        return converted
    }

    /// Gives a key the complete value `entry`, merges the two, or frees `entry`.
    private mutating func admit(
        _ entry: Entry, as key: Span<UInt8>, _ mode: RestoreTerms.Mode, now: Int64,
        featureVersion: UInt16
    ) -> RestoreResult {
        var place = locate(key, now: now)
        let isExpired = entry.end <= now || entry.type == .lock
        if !place.isPresent, !isExpired {
            if let mark = entry.mark { entry.mark = CacheMark(staleTime: mark.staleTime) }
            if mode == .copy, entry.type == .stream, entry.stream.isCapturing {
                (entry.stream.parts.value.capture, entry.stream.parts.value.inbox) = (nil, nil)
            }
            put(entry, at: &place)
            return .written
        }
        let result = place.isPresent ? Self.compare(entry, with: presentEntry(place)) : .expired
        if result == .exists, mode.merges, place.type == entry.type, !isExpired {
            if entry.type == .list {
                return merge(list: entry, atLeft: mode == .mergeLeft, into: key, at: &place)
            }
            if entry.type == .hash { return merge(hash: entry, into: key, at: &place) }
            if entry.type == .stream {
                return merge(stream: entry, at: &place, featureVersion: featureVersion)
            }
        }
        bury(entry)
        return mode.merges && isExpired ? .expired : result
    }

    /// Compares values, not deadlines, which a restore may have extended.
    private static func compare(_ old: Entry, with live: Entry) -> RestoreResult {
        guard old.type == live.type else { return .exists }
        if old.type == .sharding {
            let incarnation = StreamSharding(live.value)?.incarnation
            return StreamSharding(old.value)?.incarnation == incarnation ? .sameStream : .exists
        }
        // The sizes come first, because the live value may be far larger.
        let (oldSize, liveSize) = (old.size, live.size)
        guard oldSize.elementCount == liveSize.elementCount, oldSize.byteCount == liveSize.byteCount
        else { return .exists }
        return old.stateHash(from: 0) == live.stateHash(from: 0) ? .unchanged : .exists
    }

    private enum TakenPart {
        case outOfOrder
        case stored
        case last(PartlyRestored)
    }

    /// Decodes a part and, unless it is the last, appends it to the string at `key`.
    private mutating func takePart(
        _ records: [UInt8], from offset: Int, isLast: Bool, under key: Span<UInt8>,
        at place: inout Place, until deadline: Int64, featureVersion: UInt16
    ) throws(DecodingFailure) -> TakenPart {
        check(place)
        if offset > 0 {
            guard let byteCount = partsByteCount(at: place) else { return .outOfOrder }
            // It has come before, and the reply was lost.
            if !isLast, byteCount == offset + records.count { return .stored }
            guard byteCount == offset else { return .outOfOrder }
        }
        let value =
            offset == 0
            ? PartlyRestored(for: self)
            : try takePartlyRestored(of: key, at: place, featureVersion: featureVersion)
        value.decoder.featureVersion = featureVersion
        try value.decoder.decode(records, in: 0..<records.count)
        if isLast { return .last(value) }
        if offset == 0 {
            dropPartlyRestored()
            let parts = Self.partsMark + records
            setString(parts.span, of: key, at: &place, deadline: deadline)
        } else {
            append(records.span, to: key, at: &place)
            if deadline != Self.noDeadline { setDeadline(deadline, at: &place) }
        }
        value.key = [UInt8](copying: key)
        // No other change gives this version, not even one of the same entry of the log.
        value.version = ~version
        presentEntry(place).version = value.version
        partlyRestored = value
        return .stored
    }

    /// Returns the complete value's entry, which is in no table.
    private func finish(
        _ value: PartlyRestored, of key: Span<UInt8>, byteCount: Int
    ) throws(DecodingFailure) -> Entry {
        guard value.decoder.currentLarge == nil, value.decoder.keyspace.keyCount == 1 else {
            throw DecodingFailure(what: "end of a value", offset: byteCount)
        }
        // The secret is the same, and so the entry can move from one keyspace to the other.
        guard let entry = value.decoder.keyspace.take(key) else {
            throw DecodingFailure(what: "key", offset: 0)
        }
        adoptEra(of: entry)
        return entry
    }

    /// Keeps a value that was built aside out of a snapshot that has begun since its first part came.
    func adoptEra(of entry: Entry) {
        guard entry.era != era else { return }
        entry.era = era
        if entry.type == .hash, !entry.isCompact { entry.fields.wroteAll(era: era) }
    }

    /// Builds a value aside, and gives it to a key only once it is whole.
    ///
    /// - Parameters:
    ///   - key: The key that `place` was looked up for. It is removed if `build` leaves no value or `deadline` has passed.
    ///   - place: Where the key is or belongs.
    ///   - deadline: The key's, or ``noDeadline``.
    ///   - build: Gets an empty keyspace in which nothing expires, and the key's place there.
    /// - Throws: What `build` throws; nothing has changed then.
    package mutating func replaceValue<Failure: Error>(
        of key: Span<UInt8>, at place: inout Place, deadline: Int64,
        build: (inout Keyspace, inout Place) throws(Failure) -> Void
    ) throws(Failure) {
        var aside = Keyspace(hashSecret: hashSecret, isWhole: true)
        aside.compactLimits = compactLimits
        aside.era = era
        defer { if let unused = aside.take(key) { bury(unused) } }
        var placeAside = aside.locate(key, now: .min)
        try build(&aside, &placeAside)
        guard deadline > place.now, let entry = aside.take(key) else { return _ = remove(&place) }
        entry.deadline = deadline
        put(entry, at: &place)
    }

    /// Puts an entry that is in no table in the place of what its key has.
    mutating func put(_ entry: Entry, at place: inout Place) {
        remove(&place)
        link(entry, at: &place)
        if entry.isLease { leaseCount += 1 }
        expiries.update(entry, hash: place.hash)
        refresh(&place, entry: entry)
    }

    /// Removes a key and hands its entry to the caller; the counts are left as they are.
    mutating func take(_ key: Span<UInt8>) -> Entry? {
        let place = locate(key, now: .min)
        guard let entry = place.entry else { return nil }
        tables[place.table].remove(entry, hash: place.hash, secret: hashSecret)
        expiries.remove(entry)
        return entry
    }

    // MARK: Parts

    /// How many bytes of records a key holds as parts of a large value; `nil` when it holds something else.
    private func partsByteCount(at place: borrowing Place) -> Int? {
        guard place.type == .string else { return nil }
        let (parts, mark) = (string(at: place), Self.partsMark)
        guard parts.count >= mark.count else { return nil }
        for index in mark.indices where parts[index] != mark[index] { return nil }
        return parts.count - mark.count
    }

    /// What has been made of the parts that a key holds. It is made again if it isn't here: after a restart, or when
    /// another large value has come between.
    private mutating func takePartlyRestored(
        of key: Span<UInt8>, at place: borrowing Place, featureVersion: UInt16
    ) throws(DecodingFailure) -> PartlyRestored {
        if let value = partlyRestored, value.version == presentEntry(place).version,
            value.key == [UInt8](copying: key)
        {
            partlyRestored = nil
            return value
        }
        let parts = [UInt8](copying: string(at: place))
        let value = PartlyRestored(for: self)
        value.decoder.featureVersion = featureVersion
        try value.decoder.decode(parts, in: Self.partsMark.count..<parts.count)
        return value
    }

    @inline(never)
    mutating func dropPartlyRestored(ifHeldBy entry: Entry) {
        if partlyRestored?.version == entry.version { dropPartlyRestored() }
    }

    /// Forgets what has been made of a large value's parts; the memory is freed later, in slices.
    mutating func dropPartlyRestored() {
        guard let value = partlyRestored else { return }
        partlyRestored = nil
        value.decoder.abandon(to: &self)
    }
}

/// What has been made of the parts of a large value that have come so far. No part of the state: it follows from them.
///
/// A class because a keyspace can't hold another one.
final class PartlyRestored {
    var decoder: SnapshotDecoder
    var key: [UInt8] = []
    /// The one that the key got with the last part: while it has it, the parts are those that this was made of.
    var version: UInt32 = 0

    init(for keyspace: borrowing Keyspace) {
        decoder = SnapshotDecoder(
            hashSecret: keyspace.hashSecret, isWhole: true, compactLimits: keyspace.compactLimits,
            isFromClient: true)
        decoder.keyspace.era = keyspace.era
    }
}
