/// The backlog of a fair queue: one FIFO *lane* for each value of its field, served round-robin in the order of the values' hashes.
///
/// Invariant: between two turns of a lane, every other lane that had entries all the time gets one.
struct Rotation: ~Copyable {
    /// For entries without the field, and for the remaining backlog of a queue that is no longer fair.
    static var commonLane: UInt64 { 1 }

    /// A ``PendingReference`` for each new entry, by lane and position. It follows from the group's pending entries.
    var entries = BlockTree(blockByteCount: 1024)
    /// The same for due retries, which precede the new entries of their lane.
    var retries = BlockTree(blockByteCount: 1024)
    /// The lane that had the last turn; 0 before the first.
    private(set) var lastLane: UInt64 = 0

    /// Where an entry is listed. One that `PERKEY` has released comes before those of its lane that were never considered.
    @inline(never)
    static func key(of stored: StoredPendingEntry) -> BlockTreeKey {
        assert(stored.entry.isInRotation, "an entry without a lane")
        return BlockTreeKey(
            stored.entry.lane,
            stored.order + (stored.entry.isQueued ? StoredPendingEntry.orderLimit : 0))
    }

    /// The first entry of the lane whose turn it is.
    ///
    /// - Complexity: O(log n).
    var next: StreamID? {
        first(from: lastLane &+ 1) ?? first(from: 0)
    }

    var isEmpty: Bool { entries.count == 0 && retries.count == 0 }
    var byteCount: Int { entries.byteCount + retries.byteCount }
    var memoryByteCount: Int { entries.memoryByteCount + retries.memoryByteCount }

    private func first(from lane: UInt64) -> StreamID? {
        let new = entries.firstKey(notBefore: BlockTreeKey(lane, 0))
        if let retry = retries.firstKey(notBefore: BlockTreeKey(lane, 0)),
            retry.high <= new?.high ?? .max, let payload = retries.find(retry)
        {
            return PendingReference(trusted: payload, 0).id
        }
        guard let new, let payload = entries.find(new) else { return nil }
        return PendingReference(trusted: payload, 0).id
    }

    /// The due retries, by lane.
    var retryIDs: [StreamID] {
        var ids: [StreamID] = []
        retries.forEach(in: .first ... .last) { _, payload in
            ids.append(PendingReference(trusted: payload, 0).id)
            return true
        }
        return ids
    }

    mutating func noteTurn(of lane: UInt64) { lastLane = lane }
}
