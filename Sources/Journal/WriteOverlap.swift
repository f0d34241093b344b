import Primitives

/// Lets a batch become durable while the write before it is still in flight.
///
/// The two can't both be appended, because they would share a block. So a second thread writes a copy of the later batch to one of the
/// segment's ``OverlapSlots``, and the next append includes the batch itself. The log has no gaps, and only recovery reads a copy.
///
/// Invariants:
/// - At most one copy is being written, and at most one batch overlaps each append. The slots alternate, so a copy is overwritten only
///   after its batch is durable in its place.
/// - A copy counts only once everything before its batch is durable.
struct WriteOverlap: Sendable {
    /// A batch that is not yet durable in its place.
    private struct Batch: Sendable {
        let flush: UInt64
        /// Each group's first entry in it.
        let firstIndexes: SortedMap<GroupID, LogIndex>
        var isCopied = false
    }

    /// How long a batch waits for the next one before it is appended alone.
    private static let waitMilliseconds = 100

    private var policy = OverlapPolicy()
    /// Oldest first: that of the append in flight, and the one that waits for the next.
    private var batches: [Batch] = []
    private var waiting: (bytes: [UInt8], dueAt: Instant)?
    private(set) var copying: (segment: UInt64, flush: UInt64, since: Instant)?
    private var nextSlot = 0
    /// Whether the append in flight has shared the disk with a copy.
    private var isAppendShared = false

    var canBegin: Bool { policy.allowsOverlap && waiting == nil && copying == nil }
    /// Whether all batches are durable in their places.
    var isSettled: Bool { batches.isEmpty }
    var hasWaitingBatch: Bool { waiting != nil }

    func isWaitingBatchDue(now: Instant) -> Bool { waiting.map { now >= $0.dueAt } ?? false }

    /// The group's first entry that can't be read from its place yet.
    func firstUnplacedIndex(of group: GroupID) -> LogIndex? {
        batches.compactMap { $0.firstIndexes[group] }.min()
    }

    /// The last durable batch, given the last one that is durable in its place.
    func durableFlush(after synced: UInt64) -> UInt64 {
        batches.contains { $0.isCopied && $0.flush == synced + 1 } ? synced + 1 : synced
    }

    /// Takes an encoded batch of `records`, and returns the number of the slot for its copy.
    mutating func begin(
        flush: UInt64, segment: UInt64, records: [WALRecord], bytes: [UInt8], now: Instant
    ) -> Int {
        precondition(canBegin && batches.count < 2, "batch \(flush) would overwrite a needed copy")
        var firstIndexes = SortedMap<GroupID, LogIndex>()
        for case .entry(let group, let entry) in records {
            firstIndexes[group] = min(firstIndexes[group] ?? entry.index, entry.index)
        }
        batches.append(Batch(flush: flush, firstIndexes: firstIndexes))
        waiting = (bytes, now.advanced(milliseconds: Self.waitMilliseconds))
        copying = (segment, flush, now)
        isAppendShared = true
        nextSlot = 1 - nextSlot
        return nextSlot
    }

    /// Ends the write of the copy, and returns its duration in nanoseconds. Without a copy, the batch is due at once.
    mutating func endCopy(isWritten: Bool, now: Instant) -> UInt64 {
        guard let finished = copying.take() else {
            preconditionFailure("a copy has ended that was not begun")
        }
        let duration = now.nanoseconds(since: finished.since)
        policy.noteOverlappingWrite(nanoseconds: isWritten ? duration : .max)
        if batches.last?.flush == finished.flush { batches[batches.count - 1].isCopied = isWritten }
        if !isWritten { waiting?.dueAt = now }
        return duration
    }

    /// Returns the bytes with which the next append must begin.
    mutating func takeWaitingBatch() -> [UInt8] {
        isAppendShared = copying != nil
        return waiting.take()?.bytes ?? []
    }

    /// Notes how long a synced append has taken.
    @inline(__always)
    mutating func noteAppend(nanoseconds: UInt64) {
        if !exchange(&isAppendShared, with: false) {
            policy.noteLoneWrite(nanoseconds: nanoseconds)
        }
    }

    /// All batches up to `flush` are durable in their places.
    mutating func noteSynced(through flush: UInt64) { batches.removeAll { $0.flush <= flush } }
}
