import Client
import Keyspace
import Primitives
import RESP
import Topology

/// Numbers the ``RestoreReceipt``s of a backup's keys.
///
/// A number follows from the key's cluster, name and last change, so all backups of one state of the key agree on it.
struct ReceiptBook {
    private static let probeBatchCount = 1000

    private let clusterID: [UInt8]

    init(_ header: BackupHeader) { clusterID = Array(header.clusterID.utf8) }

    /// The terms for a key's first piece. A small value that is no queue needs no receipt: the cluster compares it.
    func terms(for piece: SnapshotPieces.Piece, in source: DatabaseID, _ mode: RestoreTerms.Mode)
        -> RestoreTerms
    {
        guard piece.isFirst, piece.isQueue || !piece.isLast else {
            return RestoreTerms(mode: mode, receipt: 0)
        }
        let identity = clusterID + [source.rawValue] + piece.version + piece.key
        // Transfers, which name the same hidden keys, are positive.
        let number = Int64(bitPattern: Keyspace.hash(of: identity.span)) | .min
        return RestoreTerms(mode: mode, receipt: number)
    }

    /// The selected queues that have a receipt, by their names in the cluster.
    ///
    /// `onlyMoved` omits those whose receipt a write would find: it is on another shard only if spread rules have moved the key since.
    func restoredQueues(
        in input: BackupInput, _ selection: KeySelection, _ options: Restorer.Options,
        _ caller: ClusterCaller, onlyMoved: Bool
    ) throws(BackupFailure) -> Set<BackupSummary.Key> {
        var found: Set<BackupSummary.Key> = []
        let hasHadRules = caller.spreadRules.version > 0
        guard hasHadRules || !onlyMoved else { return found }
        var probes: [(key: BackupSummary.Key, request: ShardRequest)] = []
        func send() throws(BackupFailure) {
            for (probe, reply) in zip(probes, try caller.askAll(probes.map(\.request))) {
                if case .error(let error) = reply, error.hasPrefix("NOPARTS") { continue }
                guard reply.text == RestoreResult.exists.rawValue else {
                    throw ClusterCaller.unexpected(reply, to: "key \(quoted(key: probe.key.name))")
                }
                found.insert(probe.key)
            }
            probes = []
        }
        _ = try BackupContents.read(input) { piece, source throws(BackupFailure) in
            guard piece.isFirst, piece.isQueue, selection.contains(piece, in: source) else {
                return
            }
            let key = BackupSummary.Key(database: options.target(of: source), name: piece.key)
            let present = caller.slot(of: piece.key.span, in: key.database)
            var slots = onlyMoved ? [] : [present]
            if hasHadRules, key.database == SpreadRules.database {
                let home = SpreadRules.homeSlot
                slots.append(present == home ? SlotID(key: piece.key.span) : home)
            }
            for slot in slots {
                let receipt = RestoreReceipt(terms(for: piece, in: source, .keep).receipt, in: slot)
                // A part that follows no other changes nothing.
                let request =
                    WritePipeline.beginning(for: key.database) + [receipt.key] + words("1 x NX 0")
                probes.append((key, (request, slot)))
            }
            if probes.count >= Self.probeBatchCount { try send() }
        }
        try send()
        return found
    }
}
