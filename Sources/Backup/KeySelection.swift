import Keyspace
package import Primitives

/// The keys of a backup that a restore writes.
///
/// A sharded stream is selected by its name, together with its partitions and dead letters.
package struct KeySelection: Sendable {
    private var databases: [DatabaseID]
    private var patterns: [GlobPattern] = []
    private var streams: [DatabaseID: Set<ShardedStreamOrigin>] = [:]
    /// The prefixes that the selected search indexes of database 0 cover.
    private(set) var indexedPrefixes: [(index: [UInt8], prefix: [UInt8])] = []
    /// Whether the patterns omit a stream of a selected database.
    private(set) var omitsStreams = false

    /// An empty list selects all.
    package init(databases: [DatabaseID], patterns: [String]) throws(BackupFailure) {
        self.databases = databases
        for text in patterns {
            let bytes = Array(text.utf8)
            guard let pattern = GlobPattern(bytes.span) else {
                throw .refused("--match: the pattern \(quoted(key: bytes)) has too many wildcards")
            }
            self.patterns.append(pattern)
        }
    }

    package var isEverything: Bool { databases.isEmpty && patterns.isEmpty }

    /// Checks the whole backup and summarizes the selected keys. Call it before ``contains(_:in:)``.
    package mutating func survey(_ input: BackupInput) throws(BackupFailure) -> BackupSummary {
        var rows: [BackupSummary.Row] = []
        var streamNames: Set<[UInt8]> = []
        var summary = try BackupContents.read(input) { header in
            if DatabaseZero.kind(in: header.parameters) == .sharded, databases.contains(.whole(0)) {
                databases.append(.sharded)
            }
        } visit: { piece, database throws(BackupFailure) in
            guard piece.isFirst else { return }
            guard matches(piece.key, in: database) else {
                if piece.type == .stream, Self.stream(of: piece) == nil,
                    databases.isEmpty || databases.contains(database)
                {
                    omitsStreams = true
                }
                return
            }
            if piece.type == .index, database == .whole(0) {
                let key = DecodedKey(name: piece.key)
                try key.append(piece.records)
                indexedPrefixes += key.keyspace.indexedPrefixes
            }
            if let stream = Self.stream(of: piece) {
                guard Self.isStreamName(piece) else { return }
                streams[database, default: []].insert(stream)
                streamNames.insert(piece.key)
            }
            if !isEverything { rows.count(piece.type.name, in: database) }
        }
        guard !isEverything else { return summary }
        summary.rows = rows
        summary.tooLarge.removeAll { key in
            Self.stream(ofPartition: key.name).map { streams[key.database]?.contains($0) != true }
                ?? !matches(
                    key.name, in: key.database)
        }
        summary.incompleteStreams.removeAll { !streamNames.contains($0) }
        summary.leftoverPartitionCount = 0
        return summary
    }

    var hasShardedStreams: Bool { !streams.isEmpty }
    var hasNumberedStreams: Bool { streams.keys.contains { !$0.isSharded } }

    func contains(_ piece: SnapshotPieces.Piece, in database: DatabaseID) -> Bool {
        Self.stream(of: piece).map(streams[database, default: []].contains)
            ?? matches(piece.key, in: database)
    }

    mutating func remove(stream name: SnapshotPieces.Piece, in database: DatabaseID) {
        if let stream = Self.stream(of: name) { streams[database]?.remove(stream) }
    }

    /// Whether the piece is the key by which clients know a sharded stream.
    static func isStreamName(_ piece: SnapshotPieces.Piece) -> Bool {
        piece.type == .sharding && ShardedStreams.sharding(in: piece)?.holdsDeadLetters == false
    }

    /// The sharded stream that the piece belongs to.
    static func stream(of piece: SnapshotPieces.Piece) -> ShardedStreamOrigin? {
        if piece.type == .stream { return stream(ofPartition: piece.key) }
        guard piece.type == .sharding, let sharding = ShardedStreams.sharding(in: piece) else {
            return nil
        }
        return stream(ofPartition: sharding.key(of: 0, home: SlotID(key: piece.key.span)))
    }

    private static func stream(ofPartition key: [UInt8]) -> ShardedStreamOrigin? {
        var origin = PartitionKey.origin(of: key.span)
        origin?.holdsDeadLetters = false
        return origin
    }

    private func matches(_ key: [UInt8], in database: DatabaseID) -> Bool {
        (databases.isEmpty || databases.contains(database))
            && (patterns.isEmpty || patterns.contains { $0.matches(key.span) })
    }
}
