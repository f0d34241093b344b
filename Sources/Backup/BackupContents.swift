import Commands
import Keyspace
package import Primitives
import ShardState
import Topology

/// What a backup holds: the keys of each database by their types.
package struct BackupSummary: Equatable, Sendable {
    package struct Row: Equatable, Sendable {
        package var database: DatabaseID
        package var type: String
        package var keyCount: Int
    }

    package internal(set) var header: BackupHeader
    package internal(set) var shards: [BackupShard] = []
    fileprivate(set) var clocks: [RestoreClocks.Source] = []
    package internal(set) var rows: [Row] = []
    /// Keys that have more than a restore can write.
    package internal(set) var tooLarge: [Key] = []
    /// Sharded streams that lack partitions, and how many partitions belong to no stream.
    package internal(set) var incompleteStreams: [[UInt8]] = []
    package internal(set) var leftoverPartitionCount = 0
    /// The texts that `SCRIPT LOAD` has brought to any shard.
    package private(set) var scripts = Set<[UInt8]>()
    /// The newest that a shard has.
    var libraries = StoredLibraries()
    /// Bytes of the large value of each database whose pieces come.
    fileprivate var largeByteCounts = SortedMap<DatabaseID, Int>()

    package struct Key: Hashable, Sendable {
        package var database: DatabaseID
        package var name: [UInt8]
    }

    /// What a backup has of ``Libraries``.
    struct StoredLibraries: Equatable, Sendable {
        var version: UInt64 = 0
        var count = 0
        /// For `FUNCTION RESTORE`.
        var payload: [UInt8] = []
    }

    init(header: BackupHeader) { self.header = header }

    package var lockCount: Int {
        rows.reduce(0) { $0 + ($1.type == ValueType.lock.name ? $1.keyCount : 0) }
    }
    package var libraryCount: Int { libraries.count }
    package var keyCount: Int { rows.reduce(0) { $0 + $1.keyCount } }

    mutating func add(_ store: ScriptStore) {
        scripts.formUnion(store.loadedTexts)
        guard store.libraries.version > libraries.version else { return }
        libraries = StoredLibraries(
            version: store.libraries.version, count: store.libraries.count,
            payload: store.libraries.payload)
    }

    mutating func count(_ piece: SnapshotPieces.Piece, in database: DatabaseID) {
        if !piece.isFirst || !piece.isLast {
            let before = piece.isFirst ? 0 : largeByteCounts[database, default: 0]
            largeByteCounts[database] = before + piece.records.count
            if piece.isLast, before + piece.records.count > Keyspace.restoredByteLimit {
                tooLarge.append(Key(database: database, name: piece.key))
            }
        }
        guard piece.isFirst else { return }
        let type =
            piece.type == .stream && PartitionKey.isOne(piece.key.span)
            ? "partition of a stream" : piece.type.name
        rows.count(type, in: database)
    }
}

extension [BackupSummary.Row] {
    var hasCollections: Bool {
        ValueType.allCases.contains { type in type.isCollection && contains { $0.type == type.name }
        }
    }

    /// Indexes need the same feature version as documents.
    var hasDocuments: Bool {
        contains { $0.type == ValueType.json.name || $0.type == ValueType.index.name }
    }

    /// Counts more keys, and keeps the rows sorted.
    mutating func count(_ type: String, in database: DatabaseID, keyCount: Int = 1) {
        if let place = firstIndex(where: { $0.database == database && $0.type == type }) {
            self[place].keyCount += keyCount
        } else {
            append(BackupSummary.Row(database: database, type: type, keyCount: keyCount))
            sort { ($0.database, $0.type) < ($1.database, $1.type) }
        }
    }
}

/// Goes through the keys of a backup file.
enum BackupContents {
    /// Reads a whole backup and checks it.
    ///
    /// - Parameters:
    ///   - input: The backup.
    ///   - deadlineShift: Is applied to the pieces.
    ///   - begin: Is given the header.
    ///   - visit: Is given every key, large ones piece by piece.
    /// - Returns: What the file holds.
    /// - Throws: ``BackupFailure``, or whatever `visit` throws.
    static func read(
        _ input: BackupInput, shifting deadlineShift: DeadlineShift? = nil,
        begin: (BackupHeader) -> Void = { _ in },
        visit: (SnapshotPieces.Piece, DatabaseID) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> BackupSummary {
        var reader = BackupReader()
        func next() throws(BackupFailure) -> BackupPart? { try reader.next(input.read) }
        guard case .header(let header)? = try next() else { throw .corrupt("it has no header") }
        begin(header)
        var summary = BackupSummary(header: header)
        var streams = ShardedStreams()
        var shard: ShardReader?
        while let part = try next() {
            if shard?.isComplete ?? true {
                switch part {
                case .shard(let found):
                    summary.shards.append(found)
                    shard = ShardReader(found, shifting: deadlineShift)
                    continue
                case .end(let shardCount) where shardCount == summary.shards.count: continue
                case .header, .snapshot, .end: break
                }
            } else if case .snapshot(let bytes) = part {
                try shard?.take(bytes) { piece, database throws(BackupFailure) in
                    summary.count(piece, in: database)
                    streams.take(piece, in: database)
                    try visit(piece, database)
                }
                if let scripts = shard?.scripts.take() { summary.add(scripts) }
                if let clock = shard?.clock.take() { summary.clocks.append(clock) }
                continue
            }
            throw .corrupt("its parts are out of order before byte \(reader.offset)")
        }
        (summary.incompleteStreams, summary.leftoverPartitionCount) = streams.compare()
        return summary
    }
}

/// Reads the snapshot of one shard.
struct ShardReader {
    private let shard: BackupShard
    private var deadlineShift: DeadlineShift?
    private var blocks: SnapshotBlocks
    private var databases = SortedMap<DatabaseID, SnapshotPieces>()
    /// The first block holds what belongs to no key.
    private var isBehindFirstBlock = false
    /// Those of the first block, until they are taken.
    var scripts: ScriptStore?
    var clock: RestoreClocks.Source?

    init(_ shard: BackupShard, shifting deadlineShift: DeadlineShift? = nil) {
        self.deadlineShift = deadlineShift
        self.shard = shard
        blocks = SnapshotBlocks(index: shard.index)
    }

    var isComplete: Bool { blocks.isComplete }

    /// `begin` is given the shard's correction before any key.
    mutating func take(
        _ bytes: [UInt8], begin: (ClockCorrection) -> Void = { _ in },
        _ visit: (SnapshotPieces.Piece, DatabaseID) throws(BackupFailure) -> Void
    ) throws(BackupFailure) {
        blocks.append(bytes[...])
        while let block = try next() {
            if block.isEmpty {
                guard databases.values.allSatisfy(\.isComplete) else {
                    throw corrupt("end of a database")
                }
            } else if isBehindFirstBlock {
                // A restored stream reports the events that were still on their way as a gap.
                if blocks.pending[block.lowerBound] == CaptureOutbox.blockMark { continue }
                // The shard that sends a staged value still has it.
                if blocks.pending[block.lowerBound] == StagedValues.blockMark { continue }
                guard let database = DatabaseID(rawValue: blocks.pending[block.lowerBound]) else {
                    throw corrupt("database")
                }
                for piece in try pieces(of: database, in: block.dropFirst())
                where !StagingKey.matches(piece.key.span) {
                    try visit(piece, database)
                }
            } else {
                guard
                    let found = try? ShardHead.read(
                        in: blocks.pending, at: block, featureVersion: blocks.featureVersion)
                else { throw corrupt("first block") }
                scripts = found.scripts
                clock = RestoreClocks.Source(
                    time: shard.time, wallTime: found.correction.wallTime(of: shard.time),
                    lastToken: found.lastToken)
                deadlineShift = deadlineShift?.ofShard(with: found.correction)
                begin(found.correction)
            }
            isBehindFirstBlock = true
        }
    }

    private mutating func next() throws(BackupFailure) -> Range<Int>? {
        do throws(DecodingFailure) {
            return try blocks.next()
        } catch {
            throw corrupt(error.what)
        }
    }

    private mutating func pieces(
        of database: DatabaseID, in range: Range<Int>
    ) throws(BackupFailure) -> [SnapshotPieces.Piece] {
        do throws(DecodingFailure) {
            return try databases[database, default: SnapshotPieces(shifting: deadlineShift)].take(
                blocks.pending, in: range)
        } catch {
            throw corrupt(error.what)
        }
    }

    private func corrupt(_ what: String) -> BackupFailure {
        .corrupt("no readable \(what) in shard \(shard.group)")
    }
}
