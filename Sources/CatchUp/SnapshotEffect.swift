import DequeModule
import Journal
import Primitives
import Sessions
import ShardState

package enum SnapshotEffect {
    case file(SnapshotRequest, SnapshotPurpose)
    /// Creates a file, of which the WAL is to expect a record.
    case begin(GroupID, LogIndex)
    /// That record won't come.
    case abandon(GroupID, LogIndex)
    case send(SnapshotFrame, to: NodeID)
    /// Frees a partly built state, in slices.
    case free(SnapshotFileReader, of: GroupID)

    package static func discard(_ group: GroupID, _ index: LogIndex) -> [Self] {
        [.abandon(group, index), .file(.discard(group, index), .none)]
    }
}

/// How much of a snapshot file is sent, received or loaded.
package struct SnapshotProgress {
    package let index: LogIndex
    package let doneByteCount: Int
    package let byteCount: Int

    package init(_ doneByteCount: Int, of snapshot: StoredSnapshot) {
        (index, self.doneByteCount, byteCount) = (
            snapshot.metadata.index, doneByteCount, snapshot.byteCount
        )
    }
}

/// What a request for a snapshot file was for.
package enum SnapshotPurpose: Sendable {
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
