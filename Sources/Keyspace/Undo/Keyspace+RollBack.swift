/// Replaying an ``UndoLog`` backwards. To a snapshot under way, the inverses are ordinary changes.
extension Keyspace {
    /// Restores the state at ``beginUndo()``, except for ``changes``, which gains nothing, and the access times of keys.
    ///
    /// - Complexity: About that of making the changes, with removed ranges counted by their elements.
    package mutating func rollBack() {
        let log = endRecording()
        let areHeard = changes.areHeard
        changes.areHeard = false
        // The log becomes the only owner of removed leaves, and frees each as soon as it is reinserted.
        if log.value.hasPinnedLeaves { freeBuried() }
        while let record = log.value.last {
            if let change = record.value(as: KeyUndo.self) {
                revert(change, record.bytes, log)
            } else if let retained = record.value(as: RetainedEntry.self) {
                reinstate(retained)
            } else {
                revertUpToHeader(log)
            }
            log.value.removeLast()
        }
        log.value.reset()
        removed.rollBack()
        changes.areHeard = areHeard
        generation += 1
    }

    // MARK: Whole keys

    private mutating func revert(_ change: KeyUndo, _ bytes: Span<UInt8>, _ log: UndoRecorder) {
        switch change {
        case .created:
            var place = locate(bytes, now: .min)
            remove(&place)
        case .overwritten(let deadline, let version, let valueByteCount, let type):
            let key = bytes.extracting(0..<bytes.count - Int(valueByteCount))
            var place = locate(key, now: .min)
            setBytes(
                bytes.extracting(key.count...), type, of: key, at: &place, deadline: Self.noDeadline
            )
            restore(KeyHeader(deadline: deadline, mark: nil, version: version), at: place)
        case .renamed(let oldByteCount):
            let old = bytes.extracting(0..<oldByteCount)
            var target = locate(old, now: .min)
            rename(locate(bytes.extracting(oldByteCount...), now: .min), to: old, at: &target)
        case .flushed: reinstate(log.value.takeFlush())
        }
    }

    private mutating func reinstate(_ retained: RetainedEntry) {
        let (entry, use) = (retained.entry, retained.entry.use)
        var place = locate(entry.key, now: .min)
        entry.expiryIndex = Entry.notInHeap
        if let replacement = place.entry {
            willChange(replacement)
            expiries.remove(replacement)
            replace(replacement, with: entry, at: place)
        } else {
            link(entry, at: &place)
        }
        (entry.version, entry.use, entry.isHeld) = (retained.version, use, retained.wasHeld)
        if retained.wasMarked { entry.restoreMark() }
        if entry.isLease { leaseCount += 1 }
        expiries.update(entry, hash: place.hash)
    }

    // MARK: Within a key

    /// Reverts the changes since the last header, and the header, which is then the last record.
    private mutating func revertUpToHeader(_ log: UndoRecorder) {
        guard let named = log.value.lastHeader else {
            preconditionFailure("undo records without a key")
        }
        var place = locate(named.bytes, now: .min)
        guard let entry = place.entry else { preconditionFailure("undo records of a missing key") }
        willChange(entry)
        assign(Self.noDeadline, to: entry)
        refresh(&place, entry: entry)
        // The records may change a stream's capture rule. A stream keeps its entry.
        let isStream = entry.type == .stream
        if isStream { indexCapture(of: entry, by: -1) }
        defer { if isStream { indexCapture(of: entry, by: 1) } }
        while let record = log.value.last {
            if let header = record.value(as: KeyHeader.self) { return restore(header, at: place) }
            if place.type == .stream {
                self[findStream(at: place)].revert(record, log)
            } else if let change = record.value(as: ElementUndo.self) {
                revert(change, record.bytes, of: named.bytes, at: &place)
            } else if let change = record.value(as: FieldUndo.self) {
                revert(change, record.bytes, at: &place)
            } else if let change = record.value(as: StringUndo.self) {
                presentEntry(place).write(record.bytes, at: Int(change.offset))
                presentEntry(place).valueByteCount = Int(change.byteCount)
            } else if let change = record.value(as: SpliceUndo.self) {
                replaceBytes(
                    Int(change.offset)..<Int(change.offset + change.byteCount), with: record.bytes,
                    at: &place)
            } else {
                preconditionFailure("an undo record of another type than its key")
            }
            log.value.removeLast()
        }
    }

    private mutating func restore(_ header: KeyHeader, at place: borrowing Place) {
        var entry = presentEntry(place)
        if entry.type == .string {
            let needed = entry.valueByteCount + (header.mark == nil ? 0 : CacheMark.byteCount)
            if needed > entry.valueCapacity || entry.hasMuchSpareRoom(beside: needed) {
                entry = move(entry, intoRoomFor: needed, at: place)
            }
        }
        assign(header.deadline, to: entry)
        (entry.mark, entry.version) = (header.mark, header.version)
        // An update alone would leave a deadline that the script set in the heap.
        expiries.remove(entry)
        expiries.update(entry, hash: place.hash)
    }

    private mutating func revert(
        _ change: ElementUndo, _ bytes: Span<UInt8>, of key: Span<UInt8>, at place: inout Place
    ) {
        let type = presentEntry(place).type
        switch change {
        case .inserted(let position): cut(position..<position + 1, from: presentEntry(place))
        case .removed(let position, let treeKey):
            let order = type == .set ? ElementOrder.of(member: bytes) : treeKey.high
            insert(order, bytes, at: position, type, of: key, at: &place)
        case .removedLeaf(let position, let leaf):
            for (offset, index) in leaf.indices.enumerated() {
                insert(
                    leaf.key(at: index).high, leaf.payload(at: index), at: position + offset, type,
                    of: key, at: &place)
            }
            leaf.deallocate()
        case .changedDeadline(let former): setMemberDeadline(former, of: bytes, at: &place)
        }
    }
}
