import DequeModule
import Keyspace
import Primitives
import ShardState

/// Builds states from verified snapshot files, one at a time and a chunk per turn, reading only a few chunks ahead.
package struct SnapshotLoader {
    private struct Load {
        let group: GroupID
        let snapshot: StoredSnapshot
        let reader: SnapshotFileReader
        var requestedByteCount = 0
        var loadedByteCount = 0
    }

    private static let readAheadCount = 16

    private let chunkByteCount: Int
    private var waiting = SortedMap<GroupID, StoredSnapshot>()
    private var load: Load?
    /// Tells the reads of ``load`` from those of a cancelled one.
    private var loadNumber: UInt64 = 0
    /// `nil` for a read that came back short.
    private var chunks = Deque<[UInt8]?>()

    package init(chunkByteCount: Int) { self.chunkByteCount = chunkByteCount }

    /// The group of which ``decodeChunk(into:)`` has something to decode.
    package var decodableGroup: GroupID? { chunks.isEmpty ? nil : load?.group }

    /// The next to start: the smallest, so that most shards are ready soon.
    package func next(where isStartable: (GroupID) -> Bool) -> GroupID? {
        guard !waiting.isEmpty, load == nil else { return nil }
        return waiting.filter { isStartable($0.0) }.min { $0.1.byteCount < $1.1.byteCount }?.0
    }

    package func progress(of group: GroupID) -> SnapshotProgress? {
        if let load, load.group == group {
            return SnapshotProgress(load.loadedByteCount, of: load.snapshot)
        }
        return waiting[group].map { SnapshotProgress(0, of: $0) }
    }

    package mutating func add(_ snapshot: StoredSnapshot, of group: GroupID) {
        precondition(progress(of: group) == nil, "group \(group) loads two snapshots")
        waiting[group] = snapshot
    }

    package mutating func start(
        _ group: GroupID, hashSecret: UInt64, compactLimits: CompactLimits,
        into effects: inout [SnapshotEffect]
    ) {
        guard load == nil, let snapshot = waiting[group] else {
            preconditionFailure("group \(group) is not next to load")
        }
        waiting[group] = nil
        let reader = SnapshotFileReader(
            kind: .shard, index: snapshot.metadata.index, hashSecret: hashSecret,
            compactLimits: compactLimits)
        load = Load(group: group, snapshot: snapshot, reader: reader)
        for _ in 0..<Self.readAheadCount { readChunk(into: &effects) }
    }

    package mutating func chunkRead(_ bytes: [UInt8]?, expecting byteCount: Int, of number: UInt64)
    {
        if number == loadNumber { chunks.append(bytes?.count == byteCount ? bytes : nil) }
    }

    /// - Returns: The state, once it is complete.
    /// - Throws: ``DecodingFailure`` when the file has changed since it was verified, or holds no valid state.
    package mutating func decodeChunk(into effects: inout [SnapshotEffect]) throws(DecodingFailure)
        -> SnapshotFileReader?
    {
        guard let load, let chunk = chunks.popFirst() else { return nil }
        let wrongEnd = DecodingFailure(what: "end of a snapshot", offset: load.loadedByteCount)
        guard let chunk else { throw wrongEnd }
        try load.reader.read(chunk[...])
        self.load?.loadedByteCount += chunk.count
        readChunk(into: &effects)
        guard self.load?.loadedByteCount == load.snapshot.byteCount else { return nil }
        guard load.reader.isComplete, load.reader.checksum == load.snapshot.checksum else {
            throw wrongEnd
        }
        self.load = nil
        return load.reader
    }

    package mutating func cancel(_ group: GroupID, into effects: inout [SnapshotEffect]) {
        waiting[group] = nil
        guard load?.group == group, let cancelled = load.take() else { return }
        (loadNumber, chunks) = (loadNumber + 1, [])
        effects.append(.free(cancelled.reader, of: group))
    }

    private mutating func readChunk(into effects: inout [SnapshotEffect]) {
        guard let load, load.requestedByteCount < load.snapshot.byteCount else { return }
        let range = (load.requestedByteCount..<load.snapshot.byteCount).prefix(chunkByteCount)
        self.load?.requestedByteCount = range.upperBound
        effects.append(
            .file(
                .load(.snapshot(load.group, load.snapshot.metadata.index), ranges: [range]),
                .loadedChunk(loadNumber, byteCount: range.count)))
    }
}
