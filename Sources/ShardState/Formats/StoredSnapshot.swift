import DequeModule
import Primitives

/// A snapshot file that the WAL has a record of.
package struct StoredSnapshot: Equatable, Sendable {
    package var metadata: SnapshotMetadata
    package var byteCount: Int
    /// See ``SnapshotFileReader/checksum``.
    package var checksum: UInt32

    package init(metadata: SnapshotMetadata, byteCount: Int, checksum: UInt32) {
        self.metadata = metadata
        self.byteCount = byteCount
        self.checksum = checksum
    }
}
