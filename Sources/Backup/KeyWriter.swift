import Client
import Keyspace
import Primitives
import Topology

/// Writes what a snapshot holds of keys to a cluster, by `BACKUP.WRITE`.
final class KeyWriter {
    /// What a user must know when writing has failed.
    static let consequence =
        "Keys are missing, and a large one may hold only some of its bytes, as a string. Fix the cause, "
        + "and run it again with --replace."

    /// Parts of large values, at most.
    private static let partByteLimit = 256 << 10

    private let caller: ClusterCaller
    let partByteCount: Int
    private(set) var progress = BackupProgress()
    /// The large value of each database whose pieces come. Small ones come between them.
    private var large = SortedMap<DatabaseID, PartlySent>()

    private struct PartlySent {
        var terms: RestoreTerms?
        var unsent: [UInt8] = []
        var sentByteCount = 0
        /// Names the staged parts if existing keys are kept. Whole values use 0.
        let transfer = Int64.random(in: 1...Int64.max)
        /// Whether the key has turned out to exist.
        var isSkipped = false
        /// The requests so far, if a move could take the key away from its staged parts.
        var staged: [[[UInt8]]] = []
    }

    init(_ caller: ClusterCaller, writeByteLimit: Int) {
        self.caller = caller
        partByteCount = max(256, min(Self.partByteLimit, writeByteLimit / 2))
    }

    /// `source` is the piece's database in the snapshot, if that is another one. `dropsTokens` omits locks and cache leases.
    /// Only the `terms` of a key's first piece count.
    func write(
        _ piece: SnapshotPieces.Piece, from source: DatabaseID? = nil, to database: DatabaseID,
        dropsTokens: Bool = false, terms: RestoreTerms? = nil
    ) throws(BackupFailure) {
        guard let records = dropsTokens ? piece.recordsWithoutTokens : piece.records else { return }
        if piece.isFirst, piece.isLast {
            return try write(records.span, of: piece.key.span, to: database, terms: terms)
        }
        let source = source ?? database
        var value = piece.isFirst ? PartlySent(terms: terms) : large[source, default: PartlySent()]
        // Each part has whole records.
        if !value.unsent.isEmpty, value.unsent.count + records.count > partByteCount {
            try send(&value, piece.key, isLast: false, to: database)
        }
        value.unsent += records
        guard piece.isLast else { return large[source] = value }
        large[source] = nil
        try send(&value, piece.key, isLast: true, to: database)
        progress.keyCount += 1
    }

    /// Writes the key of a sharded stream, and returns whether the cluster has this incarnation of the stream afterwards.
    func claim(stream piece: SnapshotPieces.Piece, in database: DatabaseID) throws(BackupFailure)
        -> Bool
    {
        precondition(caller.keepsExisting, "an unconditional restore replaces any stream")
        let result = try caller.writeIfAbsent(
            Self.claim(of: piece, in: database), slot: caller.slot(of: piece.key.span, in: database)
        )
        progress.keyCount += 1
        return result == .written || result == .sameStream
    }

    /// Whether a claimed stream has survived. `STREAM.SET` takes missing partitions for an interrupted `DEL`, and starts a new stream.
    func isIntact(stream piece: SnapshotPieces.Piece, in database: DatabaseID) throws(BackupFailure)
        -> Bool
    {
        let result = try caller.writeIfAbsent(
            Self.claim(of: piece, in: database),
            slot: caller.slot(of: piece.key.span, in: database), isCounted: false)
        return result == .sameStream || result == .expired
    }

    private static func claim(of piece: SnapshotPieces.Piece, in database: DatabaseID) -> [[UInt8]]
    {
        WritePipeline.beginning(for: database) + [piece.key, Array("0".utf8), piece.records]
            + words("LAST NX 0")
    }

    func write(_ batch: RecordBatch, to database: DatabaseID) throws(BackupFailure) {
        let bytes = batch.bytes.span
        for key in batch.keys {
            try write(bytes.extracting(key.record), of: bytes.extracting(key.name), to: database)
        }
    }

    private func write(
        _ record: Span<UInt8>, of key: Span<UInt8>, to database: DatabaseID,
        terms: RestoreTerms? = nil
    )
        throws(BackupFailure)
    {
        try caller.write(record, of: key, to: database, terms: terms)
        progress.keyCount += 1
        progress.byteCount += record.count
    }

    private func send(
        _ value: inout PartlySent, _ key: [UInt8], isLast: Bool, to database: DatabaseID
    ) throws(BackupFailure) {
        guard !value.isSkipped else { return value.unsent = [] }
        // Parts of one value must arrive in their order.
        let isPart = value.sentByteCount > 0
        if isPart { try caller.waitForAll() }
        var words =
            WritePipeline.beginning(for: database) + [
                key, Array("\(value.sentByteCount)".utf8), value.unsent,
            ]
        if isLast { words += caller.lastWords }
        if caller.keepsExisting { words += Client.words("NX \(value.transfer)") }
        words += value.terms?.arguments ?? []
        let slot = caller.slot(of: key.span, in: database)
        if caller.keepsExisting, isPart || !isLast {
            value.isSkipped =
                try caller.writeIfAbsent(words, slot: slot, after: value.staged) != .written
            if database == SpreadRules.database, caller.spreadRules.version > 0 {
                value.staged.append(words)
            }
        } else {
            // Where the last part was done and its reply was lost, there are no parts any more.
            try caller.send(
                words, slot: slot, orDone: isPart && isLast ? "NOPARTS" : nil,
                about: "key \(quoted(key: key))")
        }
        value.sentByteCount += value.unsent.count
        progress.byteCount += value.unsent.count
        value.unsent = []
    }
}

/// A key's name for a terminal: in quotes, shortened, and with other bytes than printable ASCII as `\xNN`.
package func quoted(key: [UInt8], limit: Int = 100) -> String {
    let letters = key.prefix(limit).map { byte in
        guard !(0x20..<0x7F).contains(byte) else { return String(UnicodeScalar(byte)) }
        return (byte < 16 ? "\\x0" : "\\x") + String(byte, radix: 16)
    }
    return "'" + letters.joined() + (key.count > limit ? "…'" : "'")
}

func keysText(_ count: Int) -> String { count == 1 ? "1 key" : "\(count) keys" }
