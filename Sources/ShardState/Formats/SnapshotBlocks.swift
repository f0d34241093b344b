import Primitives

/// Cuts a snapshot file's bytes, as they come, into its blocks, and checks these.
package struct SnapshotBlocks: Sendable {
    private let index: LogIndex
    /// What has come and was not a whole block before the last call of ``append(_:)``.
    package private(set) var pending: [UInt8] = []
    private var usedByteCount = 0
    private var hasHeader = false
    /// The checksum of all blocks so far; that of the file once it is complete.
    package private(set) var checksum: UInt32 = 0
    /// The feature version of the state, once the header has come.
    package private(set) var featureVersion = FeatureVersion.first
    /// Whether the end has come.
    package private(set) var isComplete = false

    /// - Parameter index: The index that the file must have.
    package init(index: LogIndex) { self.index = index }

    /// Takes in the next bytes of the file.
    package mutating func append(_ bytes: ArraySlice<UInt8>) {
        pending.removeFirst(usedByteCount)
        usedByteCount = 0
        pending.append(contentsOf: bytes)
    }

    /// Checks the next block; before the first one, the header too.
    ///
    /// - Returns: Where the block's bytes are in ``pending``; an empty range is the end of the file. `nil`
    ///   while the block is not complete.
    /// - Throws: ``DecodingFailure`` when the bytes are not those of the snapshot, or corrupt.
    package mutating func next() throws(DecodingFailure) -> Range<Int>? {
        if !hasHeader {
            guard pending.count >= SnapshotFile.headerByteCount else { return nil }
            (featureVersion, checksum) = try SnapshotFile.checkHeader(of: pending, expecting: index)
            usedByteCount = SnapshotFile.headerByteCount
            hasHeader = true
        }
        guard
            let block = try SnapshotFile.block(
                of: pending, at: usedByteCount, checksum: &checksum)
        else { return nil }
        guard !isComplete else {
            throw DecodingFailure(what: "bytes behind a snapshot's end", offset: usedByteCount)
        }
        usedByteCount = block.upperBound
        isComplete = block.isEmpty
        return block
    }
}

/// Checks a snapshot's file as it is read, part by part: it may not be any more what was written.
package struct SnapshotCheck: Sendable {
    private let snapshot: StoredSnapshot
    /// The part of the file that has been read, from its beginning on.
    private var blocks: SnapshotBlocks
    private var checkedByteCount = 0

    package init(_ snapshot: StoredSnapshot) {
        self.snapshot = snapshot
        blocks = SnapshotBlocks(index: snapshot.metadata.index)
    }

    /// Checks bytes that were read from the file. The check begins again when the file is read from its
    /// beginning. Bytes that are read again from the middle are not checked: whoever gets them finds corruption too.
    ///
    /// - Parameters:
    ///   - bytes: The ones at `offset`.
    ///   - offset: At most where the last check ended.
    ///   - byteCount: How many there must be.
    /// - Throws: ``DecodingFailure`` when the file is not any more what was written.
    package mutating func take(
        _ bytes: [UInt8], at offset: Int, byteCount: Int
    ) throws(DecodingFailure) {
        guard bytes.count == byteCount else {
            throw DecodingFailure(what: "end of a snapshot", offset: offset + bytes.count)
        }
        if offset == 0 { self = SnapshotCheck(snapshot) }
        guard offset == checkedByteCount else { return }
        checkedByteCount += bytes.count
        blocks.append(bytes[...])
        while let block = try blocks.next(), !block.isEmpty {}
        guard checkedByteCount == snapshot.byteCount else { return }
        guard blocks.isComplete, blocks.checksum == snapshot.checksum else {
            throw DecodingFailure(what: "snapshot checksum", offset: offset)
        }
    }
}
