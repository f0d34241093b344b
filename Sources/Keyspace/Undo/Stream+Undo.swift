extension Stream {
    var headImage: StreamHeadImage {
        StreamHeadImage(
            lastID: lastID, greatestDeletedID: greatestDeletedID, addedCount: addedCount,
            namesByteCount: UInt32(names.bytes.count), hasParts: !parts.isEmpty)
    }

    var partsImage: StreamPartsImage { parts.value.image(partition: partition) }

    /// Makes a group record its changes, until its ``StreamGroup/undo`` is cleared.
    @inline(never) mutating func beginRecording(group number: Int, in log: UndoRecorder) {
        log.value.touchGroup(parts.value[group: number], number: number)
        parts.value.setRecorder(log, ofGroup: number)
    }

    /// Takes the part that was just removed, unless a snapshot keeps it.
    ///
    /// - Parameter looseCount: How many loose parts there were before the removal.
    /// - Returns: A keyless stream that owns the part.
    mutating func takeRemovedPart(looseCount: Int) -> Entry? {
        guard parts.value.loose.count > looseCount, let part = parts.value.takeLoose() else {
            return nil
        }
        return Entry.allocateStream(key: Span(), part, era: 0)
    }

    mutating func revert(_ record: RecordStack.Record, _ log: UndoRecorder) {
        mayHaveLooseParts = true
        if let change = record.value(as: ElementUndo.self) {
            revert(change, record.bytes)
        } else if let change = record.value(as: StreamUndo.self) {
            parts.value.revert(change, record.bytes)
        } else if let undo = record.value(as: GroupUndo.self) {
            self[group: undo.group].revert(undo.change, record.bytes, log)
        } else if let pending = record.value(as: PendingUndo.self) {
            self[group: pending.group].reinstate(pending.id, pending.stored)
        } else if let image = record.value(as: StreamPartsImage.self) {
            restore(image)
        } else if let head = record.value(as: StreamHeadImage.self) {
            (lastID, greatestDeletedID, addedCount) = (
                head.lastID, head.greatestDeletedID, head.addedCount
            )
            truncateNames(to: Int(head.namesByteCount))
            if !head.hasParts, !parts.isEmpty { restore(StreamPartsImage()) }
        } else {
            preconditionFailure("an undo record that is not a stream's")
        }
    }

    private mutating func restore(_ image: StreamPartsImage) {
        partition = image.partition
        parts.value.restore(image)
    }

    private mutating func revert(_ change: ElementUndo, _ bytes: Span<UInt8>) {
        switch change {
        case .inserted(let position): entries.remove(entries.key(at: position))
        case .removed(_, let key): entries.set(key, to: bytes)
        case .removedLeaf(_, let leaf):
            for index in leaf.indices {
                entries.set(leaf.key(at: index), to: leaf.payload(at: index))
            }
            leaf.deallocate()
        case .changedDeadline: preconditionFailure("the deadline of a stream's entry")
        }
    }
}
