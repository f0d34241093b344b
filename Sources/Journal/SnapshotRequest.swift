package import Primitives

/// What a loop asks for the files of its snapshots: done in the order given, but beside the WAL's own
/// requests, so that no write of the log waits for a snapshot.
package enum SnapshotRequest: Equatable, Sendable {
    /// Creates the group's ``WALFile/partialSnapshot(_:_:)``, empty, in place of any old one.
    case begin(GroupID, LogIndex)
    /// Appends to the file that was begun.
    case append(GroupID, LogIndex, bytes: [UInt8])
    /// Makes the file that was begun durable, and then renames it to ``WALFile/snapshot(_:_:)``.
    case finish(GroupID, LogIndex)
    /// Removes the file that was begun.
    case discard(GroupID, LogIndex)
    /// Sets how much disk space is reserved for snapshots. They use it when the disk has no other room.
    case reserve(byteCount: Int)
    /// Frees as much of the reserve as a file of `byteCount` bytes lacks, unless there is too little of it.
    case giveReserve(byteCount: Int)
    /// Reads from a finished snapshot, as much as is there.
    case read(GroupID, LogIndex, offset: Int, byteCount: Int)
    /// Reads a ``LogPage``. It never fails: an unreadable segment counts as missing.
    case readLog(SegmentRange)
    /// Reads parts of a file that one of the node's own replicas is rebuilt from, and joins them.
    case load(WALFile, ranges: [Range<Int>])
}

/// How a ``SnapshotRequest`` ended.
package enum SnapshotOutcome: Equatable, Sendable {
    case done
    /// What was read; `nil` when there is no such file any more.
    case bytes([UInt8]?)
    /// How much space is reserved; less than was asked for if there is no more.
    case reserved(byteCount: Int)
    /// There was no room: the file that was begun is gone, and what was requested after it is not done.
    /// `code` is the system's error number.
    case full(code: Int32, operation: String)
    /// `code` is the system's error number. It ends the process, as a failed ``DiskRequest`` does.
    case failed(code: Int32, operation: String)
}
