import DequeModule
import Primitives

/// A group's entries while the segments are read.
///
/// The first checkpoint tells how long the log was. Entries that were copied forward come later than
/// those after them, so places may stay empty until the end.
struct ReplayedLog: Sendable {
    struct Slot: Sendable {
        var entry: LogEntry
        var batch: SegmentRange
        var payload: DeferredPayloads.Location

        /// The payload is the last part of the record that ends at `recordEnd`.
        init(_ entry: LogEntry, in batch: SegmentRange, recordEnd: Int) {
            (self.entry, self.batch) = (entry, batch)
            payload = DeferredPayloads.Location(
                segment: batch.segment, offset: recordEnd - entry.payload.count,
                byteCount: UInt32(entry.payload.count), checksum: crc32c(entry.payload.span))
        }

        var recordByteCount: Int {
            StoredRecord.byteCount(of: entry) - entry.payload.count + Int(payload.byteCount)
        }

        func holdsSameEntry(as other: Slot) -> Bool {
            (entry.term, entry.kind, entry.stamp, payload.byteCount, payload.checksum)
                == (
                    other.entry.term, other.entry.kind, other.entry.stamp, other.payload.byteCount,
                    other.payload.checksum
                )
        }
    }

    /// The place before the first one of the log.
    private(set) var base: LogIndex
    private(set) var last: LogIndex
    /// By index. Places that are empty have none, so that a long log that is gone takes no memory.
    private(set) var slots: Deque<Slot> = []
    /// So many of the first slots may lack their payloads.
    private(set) var deferredCount = 0
    /// The size of the others.
    private var loadedByteCount = 0

    /// An unknown log that holds the entries after `base` up to `last`.
    init(base: LogIndex, last: LogIndex) {
        self.base = base
        self.last = max(base, last)
    }

    mutating func apply(_ change: GroupState.LogChange, in batch: SegmentRange, recordEnd: Int) {
        switch change {
        case .none: break
        case .append(let entry):
            cut(after: entry.index.previous)
            slots.append(Slot(entry, in: batch, recordEnd: recordEnd))
            loadedByteCount += StoredRecord.byteCount(of: entry)
            last = entry.index
        case .cut(let last): cut(after: last)
        case .compact(let through):
            while let first = slots.first, first.entry.index <= through {
                slots.removeFirst()
                if deferredCount > 0 {
                    deferredCount -= 1
                } else {
                    loadedByteCount -= first.recordByteCount
                }
            }
            base = through
            last = max(last, through)
        case .replace(let index):
            self = ReplayedLog(base: index, last: index)
        }
    }

    /// Puts an entry that was copied forward into its place.
    mutating func put(_ entry: LogEntry, in batch: SegmentRange, recordEnd: Int)
        throws(Contradiction)
    {
        guard entry.index > base, entry.index <= last else {
            throw Contradiction("copied entry \(entry.index) in a log of \(base.next)…\(last)")
        }
        let (place, slot) = (
            position(of: entry.index), Slot(entry, in: batch, recordEnd: recordEnd)
        )
        guard place < slots.count, slots[place].entry.index == entry.index else {
            slots.insert(slot, at: place)
            if place < deferredCount {
                deferredCount += 1
            } else {
                loadedByteCount += slot.recordByteCount
            }
            return
        }
        guard slots[place].holdsSameEntry(as: slot) else {
            throw Contradiction(
                "copied entry \(entry.index) of term \(entry.term), the log has one of term "
                    + "\(slots[place].entry.term)")
        }
        (slots[place].batch, slots[place].payload) = (batch, slot.payload)
    }

    /// Drops the oldest payloads from memory, until the records of the others take no more than `limit`.
    mutating func deferPayloads(beyond limit: Int, _ deferral: PayloadDeferral) {
        while loadedByteCount > limit {
            loadedByteCount -= slots[deferredCount].recordByteCount
            deferral.strip(&slots[deferredCount].entry)
            deferredCount += 1
        }
    }

    /// The first range of entries that no segment held.
    var missing: ClosedRange<LogIndex>? {
        guard slots.count < last - base else { return nil }
        var next = base.next
        for slot in slots {
            guard slot.entry.index == next else { return next...slot.entry.index.previous }
            next = next.next
        }
        return next...last
    }

    private mutating func cut(after index: LogIndex) {
        while let slot = slots.last, slot.entry.index > index {
            slots.removeLast()
            if deferredCount > slots.count {
                deferredCount -= 1
            } else {
                loadedByteCount -= slot.recordByteCount
            }
        }
        last = min(last, index)
    }

    /// Where the slot of the entry at `index` is, or would be put.
    private func position(of index: LogIndex) -> Int {
        var low = 0
        var high = slots.count
        while low < high {
            let middle = (low + high) / 2
            if slots[middle].entry.index < index { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
