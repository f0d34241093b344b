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

    /// The queues of database 0 whose receipts are on another shard, because spread rules have moved them since.
    func movedQueues(in input: BackupInput, _ selection: KeySelection, _ caller: ClusterCaller)
        throws(BackupFailure) -> Set<[UInt8]>
    {
        var found: Set<[UInt8]> = []
        guard caller.spreadRules.version > 0 else { return found }
        var probes: [(name: [UInt8], request: ShardRequest)] = []
        func send() throws(BackupFailure) {
            for (probe, reply) in zip(probes, try caller.askAll(probes.map(\.request))) {
                if reply.text == RestoreResult.exists.rawValue {
                    found.insert(probe.name)
                } else {
                    guard case .error(let error) = reply, error.hasPrefix("NOPARTS") else {
                        throw ClusterCaller.unexpected(reply, to: "key \(quoted(key: probe.name))")
                    }
                }
            }
            probes = []
        }
        _ = try BackupContents.read(input) { piece, database throws(BackupFailure) in
            guard database == SpreadRules.database, piece.isFirst, piece.isQueue,
                selection.contains(piece, in: database)
            else { return }
            let (own, home) = (SlotID(key: piece.key.span), SpreadRules.homeSlot)
            let former = caller.slot(of: piece.key.span, in: database) == home ? own : home
            let receipt = RestoreReceipt(terms(for: piece, in: database, .keep).receipt, in: former)
            // A part that follows no other changes nothing.
            let request = WritePipeline.beginning(for: database) + [receipt.key] + words("1 x NX 0")
            probes.append((piece.key, (request, former)))
            if probes.count == Self.probeBatchCount { try send() }
        }
        try send()
        return found
    }
}
