import Primitives
import ShardState

/// Writes the snapshots that leaders send to disk, one per group, and verifies them.
package struct SnapshotReceiver {
    /// A new state that is built as the chunks arrive, beside one that takes `oldByteCount` bytes.
    package struct Decoding {
        package let reader: SnapshotFileReader
        let oldByteCount: Int

        package init(reader: SnapshotFileReader, oldByteCount: Int) {
            self.reader = reader
            self.oldByteCount = oldByteCount
        }
    }

    private struct Transfer {
        let snapshot: StoredSnapshot
        /// Without one, the file is only checked, and loaded once the old state is freed.
        let decoding: Decoding?
        var check: SnapshotCheck
        /// Who sent the last chunk.
        var node: NodeID
        var lastProgress: Instant
        var receivedByteCount = 0
        var writtenByteCount = 0

        var isComplete: Bool { receivedByteCount == snapshot.byteCount }

        mutating func take(_ bytes: [UInt8]) throws(DecodingFailure) {
            let offset = receivedByteCount
            let wrongEnd = DecodingFailure(what: "end of a snapshot", offset: offset)
            receivedByteCount += bytes.count
            guard receivedByteCount <= snapshot.byteCount else { throw wrongEnd }
            guard let reader = decoding?.reader else {
                return try check.take(bytes, at: offset, byteCount: bytes.count)
            }
            try reader.read(bytes[...])
            guard !isComplete || reader.isComplete && reader.checksum == snapshot.checksum else {
                throw wrongEnd
            }
        }
    }

    private var transfers = SortedMap<GroupID, Transfer>()

    package init() {}

    package var groups: [GroupID] { transfers.keys }
    /// The memory of the states whose successors are being built.
    package var duplicatedByteCount: Int {
        transfers.values.reduce(0) { $0 + ($1.decoding?.oldByteCount ?? 0) }
    }

    package func progress(of group: GroupID) -> SnapshotProgress? {
        transfers[group].map { SnapshotProgress($0.writtenByteCount, of: $0.snapshot) }
    }

    package func isReceiving(_ snapshot: StoredSnapshot, of group: GroupID) -> Bool {
        transfers[group]?.snapshot == snapshot
    }

    /// Whether a file has arrived and is not durable yet.
    package func isSyncing(_ group: GroupID) -> Bool { transfers[group]?.isComplete == true }

    package mutating func begin(
        _ snapshot: StoredSnapshot, of group: GroupID, from node: NodeID, decoding: Decoding?,
        now: Instant, into effects: inout [SnapshotEffect]
    ) {
        abandon(group, into: &effects)
        effects.append(.begin(group, snapshot.metadata.index))
        transfers[group] = Transfer(
            snapshot: snapshot, decoding: decoding, check: SnapshotCheck(snapshot), node: node,
            lastProgress: now)
    }

    /// An invalid chunk ends the transfer.
    package mutating func take(
        _ bytes: [UInt8], at offset: Int, of snapshot: StoredSnapshot, _ group: GroupID,
        from node: NodeID, now: Instant, into effects: inout [SnapshotEffect]
    ) {
        let index = snapshot.metadata.index
        guard isReceiving(snapshot, of: group), let position = transfers.index(of: group) else {
            // The chunks before this one were lost in a restart.
            effects.append(
                .send(.acknowledgement(group: group, index: index, nextOffset: 0), to: node))
            return
        }
        transfers[valueAt: position].node = node
        guard transfers[valueAt: position].receivedByteCount == offset else {
            effects.append(acknowledgement(of: transfers[valueAt: position], group))
            return
        }
        transfers[valueAt: position].lastProgress = now
        do throws(DecodingFailure) {
            try transfers[valueAt: position].take(bytes)
        } catch {
            return abandon(group, into: &effects)
        }
        effects.append(
            .file(
                .append(group, index, bytes: bytes),
                .receivedChunk(group, index, byteCount: offset + bytes.count)))
        if isSyncing(group) {
            effects.append(.file(.finish(group, index), .receivedFile(group, index)))
        }
    }

    /// The leader may send more. The end of the file is acknowledged only once it is durable.
    package mutating func chunkWritten(
        of group: GroupID, _ index: LogIndex, byteCount: Int, into effects: inout [SnapshotEffect]
    ) {
        guard progress(of: group)?.index == index, let position = transfers.index(of: group) else {
            return
        }
        transfers[valueAt: position].writtenByteCount = byteCount
        if byteCount < transfers[valueAt: position].snapshot.byteCount {
            effects.append(acknowledgement(of: transfers[valueAt: position], group))
        }
    }

    /// The file is durable. `nil` if it was given up.
    package mutating func finish(
        _ group: GroupID, _ index: LogIndex, into effects: inout [SnapshotEffect]
    )
        -> (snapshot: StoredSnapshot, reader: SnapshotFileReader?)?
    {
        guard let transfer = transfers[group], transfer.snapshot.metadata.index == index,
            transfer.isComplete
        else { return nil }
        transfers[group] = nil
        effects.append(acknowledgement(of: transfer, group))
        return (transfer.snapshot, transfer.decoding?.reader)
    }

    package mutating func abandon(_ group: GroupID, into effects: inout [SnapshotEffect]) {
        guard let transfer = transfers[group] else { return }
        transfers[group] = nil
        effects += SnapshotEffect.discard(group, transfer.snapshot.metadata.index)
        if let reader = transfer.decoding?.reader { effects.append(.free(reader, of: group)) }
    }

    package mutating func dropStale(now: Instant, into effects: inout [SnapshotEffect]) {
        for (group, transfer) in transfers
        where !transfer.isComplete
            && now.milliseconds(since: transfer.lastProgress) > SnapshotSender.staleMilliseconds
        {
            abandon(group, into: &effects)
        }
    }

    private func acknowledgement(of transfer: Transfer, _ group: GroupID) -> SnapshotEffect {
        .send(
            .acknowledgement(
                group: group, index: transfer.snapshot.metadata.index,
                nextOffset: transfer.writtenByteCount), to: transfer.node)
    }
}
