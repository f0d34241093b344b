package import Primitives

/// A second write in flight; ``WriteOverlap`` has the design.
extension WriteAheadLog {
    /// What must fit behind an overlapping batch: the empty one that is appended with it, or that of a clean stop.
    private static let followerByteCount = 2 * BatchHeader.byteCount

    /// Whether ``flushOverlapping(now:)`` would take the open batch as it is now.
    package var canOverlap: Bool { overlap.canBegin && fitsOverlap }

    private var fitsOverlap: Bool {
        // Files are reclaimed only while no batch is on its way. A segment's first batch counts only with the head. The slots of a
        // makeshift segment would share blocks.
        guard allowsOverlap, isWriting, settings.durability == .sync, !background.isActive,
            !mayReclaim, !isFull, let active, active.syncedThrough > 0,
            active.byteCount >= settings.segmentByteCount
        else { return false }
        let slots = OverlapSlots(segmentByteCount: active.byteCount)
        let byteCount = BatchHeader.batchByteCount(recordByteCount: openRecordByteCount)
        return byteCount <= slots.byteCount
            && active.tail + byteCount + Self.followerByteCount <= slots.start
            && !openRecords.contains(where: \.needsSync)
    }

    /// Closes the open batch while another is being written. The host must carry out the result beside the ``DiskRequest``s, and then
    /// call ``endSegmentSync(isWritten:now:into:)``.
    ///
    /// - Returns: `nil` if the batch is empty or has to wait for ``canFlush``.
    package mutating func flushOverlapping(now: Moment) -> (batch: UInt64, copy: SegmentSync)? {
        guard !openRecords.isEmpty, canOverlap, var segment = active else { return nil }
        let slots = OverlapSlots(segmentByteCount: segment.byteCount)
        let recordByteCount = openRecordByteCount
        let records = takeOpenRecords()
        var (bytes, mustSync) = ([UInt8](), true)
        append(
            [], records, recordByteCount: recordByteCount, to: &segment, now: now, bytes: &bytes,
            mustSync: &mustSync)
        segment.limit = slots.start
        active = segment
        mustSyncOpenBatch = false
        lastFlush += 1
        syncRequestedFlush = lastFlush
        let slot = overlap.begin(
            flush: lastFlush, segment: segment.sequence, records: records, bytes: bytes,
            now: now.boot)
        return (
            lastFlush,
            SegmentSync(segment: segment.sequence, offset: slots.offset(ofSlot: slot), bytes: bytes)
        )
    }

    /// Appends the overlapping batch without the open one. An empty batch follows it, to record how much of the segment is durable.
    @inline(never)
    mutating func appendWaitingBatch(now: Moment, into requests: inout [DiskRequest]) {
        guard var segment = active else { preconditionFailure("a batch waits without a segment") }
        var (bytes, mustSync) = (overlap.takeWaitingBatch(), true)
        let start = segment.tail - bytes.count
        append(
            [], [], recordByteCount: 0, to: &segment, now: now, bytes: &bytes, mustSync: &mustSync)
        active = segment
        isWriting = true
        requests.append(.write(segment: segment.sequence, offset: start, bytes: bytes, sync: true))
        outstanding.append(
            .write(flush: lastFlush, segment: segment.sequence, end: segment.tail, sync: true))
    }

    /// Tells the WAL how long the synced write has taken that it is about to see completed.
    package mutating func noteSyncDuration(nanoseconds: UInt64) {
        overlap.noteAppend(nanoseconds: nanoseconds)
    }
}
