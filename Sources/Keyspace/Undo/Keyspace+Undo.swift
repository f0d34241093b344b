/// Recording changes, so that a script can be rolled back.
///
/// Between ``beginUndo()`` and its end, only commands may run: no snapshot step, split, expiry step, eviction or
/// ``freeSome(limit:)``. A snapshot may be under way.
extension Keyspace {
    /// Starts recording. ``commitUndo()`` or ``rollBack()`` must follow.
    package mutating func beginUndo() {
        precondition(undo == nil, "undo recordings are nested")
        if undoLog.isEmpty { undoLog = Box(UndoLog()) }
        undo = undoLog.reference
        removed.beginUndo()
    }

    /// About how much extra memory the recording holds. It never decreases, and is equal on all replicas.
    ///
    /// Removed values and ranges count a small constant, because their memory is only freed later.
    package var undoByteCount: Int { undo?.value.byteCount ?? 0 }

    /// Keeps the changes since ``beginUndo()``, and releases what they removed.
    package mutating func commitUndo() {
        let log = endRecording()
        removed.commitUndo()
        if log.value.retainsMemory { releaseRetained(log) }
        log.value.reset()
    }

    mutating func endRecording() -> UndoRecorder {
        guard let log = undo else { preconditionFailure("no undo recording is under way") }
        undo = nil
        return log
    }

    @inline(never) private mutating func releaseRetained(_ log: UndoRecorder) {
        for keys in log.value.allFlushes { release(keys) }
        while let record = log.value.last {
            if let retained = record.value(as: RetainedEntry.self) {
                if !retained.wasHeld { bury(retained.entry) }
            } else if case .removedLeaf(_, let leaf)? = record.value(as: ElementUndo.self) {
                leaf.deallocate()
            } else if case .detached(let field, let anchor)? = record.value(as: FieldUndo.self) {
                if anchor?.isSame(as: field) != true { field.deallocate(hasLinks: true) }
            } else if case .removedGroup(let holder?)? = record.value(as: StreamUndo.self) {
                bury(holder)
            } else if case .removedProducers(let holder?)? = record.value(as: StreamUndo.self) {
                bury(holder)
            }
            log.value.removeLast()
        }
    }

    // MARK: Hooks

    @inline(never) mutating func recordRemoval(of entry: Entry, in log: UndoRecorder) {
        if !log.value.covers(entry) { retain(entry, .removal, duplicatedByteCount: 0, in: log) }
        log.value.didMoveKey(to: nil)
    }

    /// Called before a key gets a new value of `byteCount` plain bytes.
    @inline(never) mutating func recordReplacement(
        of entry: Entry, byteCount: Int, in log: UndoRecorder
    ) {
        guard !log.value.covers(entry) else { return }
        let oldByteCount = entry.type.isBytes ? entry.valueByteCount : 0
        if entry.type.isBytes, !entry.isMarked, oldByteCount <= UndoLog.copiedValueByteCount {
            return log.value.willOverwrite(entry)
        }
        let duplicated = Entry.headerByteCount + entry.keyByteCount + min(oldByteCount, byteCount)
        retain(entry, .value, duplicatedByteCount: duplicated, in: log)
    }

    private mutating func retain(
        _ entry: Entry, _ kind: KeyChanges.Kind, duplicatedByteCount: Int, in log: UndoRecorder
    ) {
        let (version, wasMarked) = (entry.version, entry.isMarked)
        willChange(entry, kind)
        log.value.retain(
            RetainedEntry(
                entry: entry, version: version, wasMarked: wasMarked, wasHeld: entry.isHeld),
            duplicatedByteCount: duplicatedByteCount)
        // A held entry is neither overwritten nor freed; `release` clears the bit.
        entry.isHeld = true
    }

    /// The log, if a change within the key needs a record.
    @inline(__always) func recorder(for entry: Entry) -> UndoRecorder? {
        guard let undo, undo.value.touch(entry) else { return nil }
        return undo
    }
}
