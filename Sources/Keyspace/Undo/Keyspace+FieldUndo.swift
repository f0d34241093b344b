extension FieldMap {
    /// ``set(_:to:deadline:now:secret:era:)`` with undo records.
    @inline(never) mutating func set(
        _ name: Span<UInt8>, to value: Span<UInt8>, deadline: Int64?, now: Int64, secret: UInt64,
        era: UInt32,
        recordingIn log: UndoRecorder
    ) -> Bool {
        let found = find(name, secret: secret)
        guard let field = found, field.deadline > now else {
            if let expired = found { remove(expired, secret: secret, era: era, recordingIn: log) }
            let added = Self.make(name, value, deadline ?? Entry.noDeadline, era: era)
            append(added, secret: secret)
            log.value.record(.added(added))
            log.value.chargeField()
            return true
        }
        log.value.chargeField(
            duplicatedByteCount: name.count + min(field.valueByteCount, value.count))
        let deadline = deadline ?? field.deadline
        if Self.mayOverwrite(field, byteCount: value.count, era: era) {
            log.value.record(.overwritten(field, deadline: field.deadline), field.value)
            overwrite(field, with: value, deadline: deadline, era: era)
        } else {
            let anchor = detach(field, secret: secret, era: era)
            log.value.record(.detached(field, anchor: anchor))
            let added = Self.make(name, value, deadline, era: era)
            attach(added, behind: anchor, secret: secret)
            log.value.record(.added(added))
        }
        return false
    }

    /// Removes a field, and leaves it to the log.
    @inline(never) mutating func remove(
        _ field: Entry, secret: UInt64, era: UInt32, recordingIn log: UndoRecorder
    ) {
        let anchor = detach(field, secret: secret, era: era)
        log.value.record(.detached(field, anchor: anchor))
        log.value.chargeField()
    }
}

extension Keyspace {
    mutating func revert(_ change: FieldUndo, _ bytes: Span<UInt8>, at place: inout Place) {
        var entry = presentEntry(place)
        let (secret, era) = (hashSecret, era)
        switch change {
        case .spliced(let offset, let byteCount, let fieldCount):
            let needed = entry.valueByteCount - Int(byteCount) + bytes.count
            if needed > entry.valueCapacity {
                entry = move(entry, intoRoomFor: needed + needed / 4, at: place)
            }
            FieldBlock(entry).replace(Int(offset)..<Int(offset + byteCount), with: bytes)
            FieldBlock(entry).count = Int(fieldCount)
            entry = withoutMuchSpareRoom(entry, at: place)
        case .spread: entry = compact(entry, at: place)
        case .added(let field):
            changeFields(of: entry) { $0.remove(field, secret: secret, era: era) }
        case .detached(let field, let anchor):
            changeFields(of: entry) { $0.attach(field, behind: anchor, secret: secret) }
        case .overwritten(let field, let deadline):
            changeFields(of: entry) {
                $0.overwrite(field, with: bytes, deadline: deadline, era: era)
            }
        case .changedDeadline(let field, let deadline):
            entry.fields.setDeadline(deadline, of: field, era: era)
        }
        refresh(&place, entry: entry)
    }

    private mutating func changeFields(of entry: Entry, _ body: (inout FieldMap) -> Void) {
        byteCount -= entry.fields.accountedByteCount
        body(&entry.fields)
        byteCount += entry.fields.accountedByteCount
    }

    /// Replaces a hash with the compact one that it was spread from.
    private mutating func compact(_ entry: Entry, at place: borrowing Place) -> Entry {
        var byteCount = 0
        HashValue.forEachField(of: entry) { name, value, _ in
            byteCount += FieldBlock.byteCount(name, value)
        }
        let hash = Self.makeCompactHash(entry.key, fieldByteCount: byteCount, era: era)
        HashValue.forEachField(of: entry) { name, value, _ in FieldBlock(hash).append(name, value) }
        replace(entry, with: hash, at: place)
        return hash
    }
}
