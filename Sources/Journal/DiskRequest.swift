/// What a disk thread does for a WAL, strictly in the order given.
package enum DiskRequest: Equatable, Sendable {
    /// Begins to make a zero-filled segment file; the file and its directory are synced. Completes when
    /// that is begun: whether the file was made, or had no room, is reported separately.
    case createSegment(UInt64, byteCount: Int)
    /// Renames a segment file and syncs the directory; its old bytes stay.
    case recycleSegment(from: UInt64, to: UInt64)
    /// Writes at `offset`; with `sync`, the file's data is synced before it counts as done.
    case write(segment: UInt64, offset: Int, bytes: [UInt8], sync: Bool)
    /// Syncs the data of a segment.
    case sync(segment: UInt64)
    /// Gives back the disk's blocks behind an offset of a segment that nothing is written to there any more. The file keeps
    /// its length, and has zeros there; nothing is lost when the file system can't do it.
    case trim(segment: UInt64, from: Int)
    /// Replaces the WAL's head, atomically and durably. There may be no room for it.
    case writeHead([UInt8])
    /// Removes a file. It is no error if it is not there.
    case remove(WALFile)
}

/// An fsync of a segment that runs beside the ``DiskRequest``s, after a write of `bytes` if there are any. That write shares no block
/// with another, and may pad its last block.
package struct SegmentSync: Equatable, Sendable {
    package let segment: UInt64
    package var offset = 0
    package var bytes: [UInt8] = []
}

/// How a ``DiskRequest`` ended. A failed one is never repeated: it ends the process (docs/decisions/0004).
package enum DiskOutcome: Equatable, Sendable {
    case done
    /// There was no room, or for a segment no file descriptor, and nothing was done. `code` is the system's
    /// error number.
    case full(code: Int32, operation: String)
    /// `code` is the system's error number.
    case failed(code: Int32, operation: String)
}
