import DequeModule
import NodeProtocol
import Primitives

/// The snapshots of one event loop. Each part keeps its own state, knows neither Raft nor the WAL, and appends what the host must do
/// to a list of ``SnapshotEffect``.
package struct SnapshotManager {
    package var writers: SnapshotWriters
    package var sender: SnapshotSender
    package var receiver = SnapshotReceiver()
    package var loader: SnapshotLoader
    package var reserve = SnapshotReserve()
    /// Of the file requests in progress, in the order of completion.
    private var purposes = Deque<SnapshotPurpose>()

    package init(_ settings: borrowing LoopSettings) {
        writers = SnapshotWriters(settings)
        sender = SnapshotSender(chunkByteCount: settings.snapshotChunkByteCount)
        loader = SnapshotLoader(chunkByteCount: settings.snapshotChunkByteCount)
    }

    package mutating func beginRequest(_ purpose: SnapshotPurpose) { purposes.append(purpose) }
    package mutating func finishRequest() -> SnapshotPurpose { purposes.removeFirst() }

    /// The disk had no room for a file. It is gone, and later requests for it are not carried out either.
    package mutating func refused(
        _ group: GroupID, _ index: LogIndex, into effects: inout [SnapshotEffect]
    ) {
        for position in purposes.indices
        where purposes[position].writtenFile?.group == group
            && purposes[position].writtenFile?.index == index
        {
            purposes[position] = .none
        }
        reserve.forgetSize()
        writers.update(group) { $0.refused(group, index, into: &effects) }
        if receiver.progress(of: group)?.index == index { receiver.abandon(group, into: &effects) }
    }

    /// Ends everything for a replica that is given up.
    package mutating func remove(_ group: GroupID, into effects: inout [SnapshotEffect]) {
        writers.update(group) { $0.remove(group, into: &effects) }
        sender.remove(group, into: &effects)
        receiver.abandon(group, into: &effects)
        loader.cancel(group, into: &effects)
    }
}

extension SnapshotPurpose {
    /// The file that the request adds to; `nil` when it adds to none.
    package var writtenFile: (group: GroupID, index: LogIndex)? {
        switch self {
        case .begin(let group, let index), .ownBlock(let group, let index),
            .ownFile(let group, let index), .receivedChunk(let group, let index, _),
            .receivedFile(let group, let index):
            (group, index)
        case .none, .reserve, .sentChunk, .copiedPart, .logPage, .payloads, .loadedChunk: nil
        }
    }
}
