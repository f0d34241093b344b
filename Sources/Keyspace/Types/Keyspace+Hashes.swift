/// What commands do with hashes.
extension Keyspace {
    /// How many fields a hash that is present has.
    package func fieldCount(at place: borrowing Place) -> Int {
        let entry = presentEntry(place)
        if entry.isCompactHash { return FieldBlock(entry).count }
        return entry.fields.count(now: place.now)
    }

    /// Whether the fields of a hash that is present are kept in one block.
    package func isCompact(at place: borrowing Place) -> Bool { presentEntry(place).isCompact }

    /// How many fields of a hash that is present may have to be passed to find one.
    package func passedFieldCount(at place: borrowing Place) -> Int {
        let entry = presentEntry(place)
        return entry.isCompactHash ? FieldBlock(entry).count : 0
    }

    /// The value of a field of a hash that is present; `nil` when it has no such field.
    @_lifetime(borrow self)
    package func field(_ name: Span<UInt8>, at place: borrowing Place) -> Span<UInt8>? {
        var ignored = false
        return field(name, at: place, present: .min, endsByPresent: &ignored)
    }

    /// The same for a read.
    ///
    /// - Parameters:
    ///   - name: The field.
    ///   - place: Where the hash is.
    ///   - present: The time that has come, but that doesn't decide yet what has ended.
    ///   - endsByPresent: Set when the field's deadline has passed at `present`.
    /// - Returns: The value; `nil` when the hash has no such field.
    @_lifetime(borrow self)
    package func field(
        _ name: Span<UInt8>, at place: borrowing Place, present: Int64, endsByPresent: inout Bool
    ) -> Span<UInt8>? {
        let entry = presentEntry(place)
        if entry.isCompactHash {
            let block = FieldBlock(entry)
            guard let field = block.find(name) else { return nil }
            return unsafe _overrideLifetime(block.value(of: field), borrowing: self)
        }
        guard let field = find(name, of: entry, now: place.now) else { return nil }
        if field.deadline <= present { endsByPresent = true }
        return unsafe _overrideLifetime(field.value, borrowing: self)
    }

    /// A field of a hash that is not compact.
    private func find(_ name: Span<UInt8>, of entry: Entry, now: Int64) -> Entry? {
        guard let field = entry.fields.find(name, secret: hashSecret),
            field.deadline > now
        else { return nil }
        return field
    }

    /// Calls `visit` with each field and its value, in the order in which they were first set.
    package func forEachField(
        at place: borrowing Place, _ visit: (Span<UInt8>, Span<UInt8>) -> Void
    ) {
        let (entry, now) = (presentEntry(place), place.now)
        if entry.isCompactHash { return FieldBlock(entry).forEach(visit) }
        HashValue.forEachField(of: entry) { name, value, deadline in
            if deadline > now { visit(name, value) }
        }
    }

    /// Sets a field of a hash, which is made when the key is absent.
    ///
    /// - Parameters:
    ///   - name: The field.
    ///   - value: Its value.
    ///   - deadline: The field's, or ``noDeadline``; `nil` to keep the one that it has.
    ///   - key: The key that `place` was looked up for.
    ///   - place: Where the key is or belongs; not one of another type.
    /// - Returns: Whether the field is new.
    @discardableResult
    package mutating func setField(
        _ name: Span<UInt8>, to value: Span<UInt8>, deadline: Int64? = noDeadline,
        of key: Span<UInt8>, at place: inout Place
    ) -> Bool {
        check(place)
        let isForever = deadline ?? Self.noDeadline == Self.noDeadline
        if !place.isPresent {
            remove(&place)
            let hash =
                isForever && compactLimits.admit(name, value)
                ? Self.makeCompactHash(
                    key, fieldByteCount: FieldBlock.byteCount(name, value), era: era)
                : Entry.allocateHash(key: key, era: era)
            link(hash, at: &place)
        }
        var entry = presentEntry(place)
        if entry.isCompactHash {
            if isForever,
                let isNew = setCompactField(name, to: value, of: entry, at: &place)
            {
                return isNew
            }
            entry = spread(entry, at: place)
        }
        let log = recorder(for: entry)
        willChange(entry)
        let before = entry.fields.accountedByteCount
        let isNew =
            if let log {
                entry.fields.set(
                    name, to: value, deadline: deadline, now: place.now, secret: hashSecret,
                    era: era, recordingIn: log)
            } else {
                entry.fields.set(
                    name, to: value, deadline: deadline, now: place.now, secret: hashSecret,
                    era: era)
            }
        byteCount += entry.fields.accountedByteCount - before
        didChangeFields(of: entry, at: &place)
        return isNew
    }

    /// Removes a field of a hash that is present, and the key with its last field.
    ///
    /// - Parameters:
    ///   - name: The field.
    ///   - place: Where the hash is; absent afterwards when that was its last field.
    /// - Returns: Whether there was such a field.
    package mutating func removeField(_ name: Span<UInt8>, at place: inout Place) -> Bool {
        let entry = presentEntry(place)
        if entry.isCompactHash { return removeCompactField(name, of: entry, at: &place) }
        guard let field = find(name, of: entry, now: place.now) else { return false }
        // As for a compact hash, so that both leave the same undo records and the same last version.
        if entry.fields.count == 1 { return remove(&place) }
        let log = recorder(for: entry)
        willChange(entry)
        let before = entry.fields.accountedByteCount
        if let log {
            entry.fields.remove(field, secret: hashSecret, era: era, recordingIn: log)
        } else {
            entry.fields.remove(field, secret: hashSecret, era: era)
        }
        byteCount += entry.fields.accountedByteCount - before
        didChangeFields(of: entry, at: &place)
        return true
    }

    // MARK: Deadlines of fields

    /// How many hashes and sets have a field or member with a TTL. It is estimated from a sample once more than 128 keys have any TTL, because a
    /// counter would cost every write.
    package func estimateTimedHashCount() -> Int {
        let total = expiries.evictable.placeCount
        let sampleCount = min(total, 128)
        let found = (0..<sampleCount).count { number in
            let entry = expiries.evictable[number * total / sampleCount]
            if entry.hasMemberDeadlines { return true }
            return entry.type == .hash && !entry.isCompactHash
                && entry.fields.earliestDeadline != Self.noDeadline
        }
        return found * total / max(1, sampleCount)
    }

    /// When a field of a hash that is present ends, ``noDeadline`` when it doesn't; `nil` when there
    /// is no such field.
    package func fieldDeadline(_ name: Span<UInt8>, at place: borrowing Place) -> Int64? {
        let entry = presentEntry(place)
        if entry.isCompactHash {
            return FieldBlock(entry).find(name) == nil ? nil : Self.noDeadline
        }
        return find(name, of: entry, now: place.now)?.deadline
    }

    /// The earliest deadline of a field of a hash that is present, among those that have not passed;
    /// ``noDeadline`` when there is none.
    package func earliestFieldDeadline(at place: borrowing Place) -> Int64 {
        let entry = presentEntry(place)
        if entry.isCompactHash { return Self.noDeadline }
        return entry.fields.earliestDeadline(after: place.now)
    }

    /// Sets or, with ``noDeadline``, takes away the deadline of a field that is present.
    package mutating func setFieldDeadline(
        _ deadline: Int64, of name: Span<UInt8>, at place: inout Place
    ) {
        var entry = presentEntry(place)
        let log = recorder(for: entry)
        log?.value.chargeField()
        if entry.isCompactHash {
            // The version must not depend on how the hash is kept.
            guard deadline != Self.noDeadline else { return willChange(entry) }
            entry = spread(entry, at: place)
        }
        guard let field = find(name, of: entry, now: place.now) else {
            preconditionFailure("the deadline of a field that is absent")
        }
        willChange(entry)
        log?.value.record(.changedDeadline(field, from: field.deadline))
        entry.fields.setDeadline(deadline, of: field, era: era)
        didChangeFields(of: entry, at: &place)
    }

    private mutating func didChangeFields(of entry: Entry, at place: inout Place) {
        if entry.fields.isTimed { expiries.update(entry, hash: place.hash) }
        refresh(&place, entry: entry)
    }

    /// Removes the field of `entry` with the earliest deadline.
    ///
    /// - Returns: Whether that was the last one; the hash is then still in its table.
    mutating func removeEarliestField(of entry: Entry) -> Bool {
        willChange(entry)
        let before = entry.fields.accountedByteCount
        entry.fields.removeEarliest(secret: hashSecret, era: era)
        byteCount += entry.fields.accountedByteCount - before
        return entry.fields.count == 0
    }

    /// Puts a hash that is not compact and has the same fields in the place of `entry`, a compact one.
    ///
    /// - Returns: That hash; `place` must still be refreshed.
    private mutating func spread(_ entry: Entry, at place: borrowing Place) -> Entry {
        recorder(for: entry)?.value.record(.spread)
        willChange(entry)
        let hash = Entry.allocateHash(key: entry.key, era: era)
        let secret = hashSecret
        let era = era
        FieldBlock(entry).forEach { name, value in
            hash.fields.append(name, value, secret: secret, era: era)
        }
        hash.deadline = entry.deadline
        replace(entry, with: hash, at: place)
        return hash
    }
}
