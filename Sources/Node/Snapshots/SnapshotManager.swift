import DequeModule
import Journal
import NodeProtocol
import Primitives

/// The snapshots of one event loop. Each part keeps its own state, knows neither Raft nor the WAL, and appends what the host must do
/// to a list of ``SnapshotEffect``.
struct SnapshotManager {
    var writer: SnapshotWriter
    var sender: SnapshotSender
    var receiver = SnapshotReceiver()
    var loader: SnapshotLoader
    var reserve = SnapshotReserve()
    /// Of the file requests in progress, in the order of completion.
    private var purposes = Deque<SnapshotPurpose>()

    init(_ settings: borrowing LoopSettings) {
        writer = SnapshotWriter(settings)
        sender = SnapshotSender(chunkByteCount: settings.snapshotChunkByteCount)
        loader = SnapshotLoader(chunkByteCount: settings.snapshotChunkByteCount)
    }

    mutating func beginRequest(_ purpose: SnapshotPurpose) { purposes.append(purpose) }
    mutating func finishRequest() -> SnapshotPurpose { purposes.removeFirst() }

    /// The disk had no room for a file. It is gone, and later requests for it are not carried out either.
    mutating func refused(_ group: GroupID, _ index: LogIndex, into effects: inout [SnapshotEffect])
    {
        for position in purposes.indices
        where purposes[position].writtenFile?.group == group
            && purposes[position].writtenFile?.index == index
        {
            purposes[position] = .none
        }
        reserve.forgetSize()
        writer.refused(group, index, into: &effects)
        if receiver.progress(of: group)?.index == index { receiver.abandon(group, into: &effects) }
    }

    /// Ends everything for a replica that is given up.
    mutating func remove(_ group: GroupID, into effects: inout [SnapshotEffect]) {
        writer.remove(group, into: &effects)
        sender.remove(group, into: &effects)
        receiver.abandon(group, into: &effects)
        loader.cancel(group, into: &effects)
    }
}

enum SnapshotEffect {
    case file(SnapshotRequest, SnapshotPurpose)
    /// Creates a file, of which the WAL is to expect a record.
    case begin(GroupID, LogIndex)
    /// That record won't come.
    case abandon(GroupID, LogIndex)
    case send(SnapshotFrame, to: NodeID)
    /// Frees a partly built state, in slices.
    case free(SnapshotFileReader, of: GroupID)

    static func discard(_ group: GroupID, _ index: LogIndex) -> [Self] {
        [.abandon(group, index), .file(.discard(group, index), .none)]
    }
}

/// How much of a snapshot file is sent, received or loaded.
struct SnapshotProgress {
    let index: LogIndex
    let doneByteCount: Int
    let byteCount: Int

    init(_ doneByteCount: Int, of snapshot: StoredSnapshot) {
        (index, self.doneByteCount, byteCount) = (
            snapshot.metadata.index, doneByteCount, snapshot.byteCount
        )
    }
}

/// A snapshot file that the journal has a record of.
struct StoredSnapshot: Equatable, Sendable {
    var metadata: SnapshotMetadata
    var byteCount: Int
    /// See ``SnapshotFileReader/checksum``.
    var checksum: UInt32
}

/// What a request for a snapshot file was for.
enum SnapshotPurpose: Sendable {
    case none
    /// To reserve disk space.
    case reserve
    /// To begin a file.
    case begin(GroupID, LogIndex)
    /// A block of the snapshot that is being taken.
    case ownBlock(GroupID, LogIndex)
    case ownFile(GroupID, LogIndex)
    /// A chunk from a leader; with it, `byteCount` bytes are on disk.
    case receivedChunk(GroupID, LogIndex, byteCount: Int)
    case receivedFile(GroupID, LogIndex)
    /// A chunk for a follower.
    case sentChunk(GroupID, LogIndex, Member, offset: Int)
    /// A part for a client that copies the snapshot.
    case copiedPart(GroupID, LogIndex, offset: Int, ReplyTicket)
    /// The oldest read of the ``LogReader``.
    case logPage
    /// The oldest read of the ``LogLoader``.
    case payloads
    /// A chunk for the ``SnapshotLoader``'s load with this number.
    case loadedChunk(UInt64, byteCount: Int)
}

extension SnapshotPurpose {
    /// The file that the request adds to; `nil` when it adds to none.
    var writtenFile: (group: GroupID, index: LogIndex)? {
        switch self {
        case .begin(let group, let index), .ownBlock(let group, let index),
            .ownFile(let group, let index), .receivedChunk(let group, let index, _),
            .receivedFile(let group, let index):
            (group, index)
        case .none, .reserve, .sentChunk, .copiedPart, .logPage, .payloads, .loadedChunk: nil
        }
    }
}
