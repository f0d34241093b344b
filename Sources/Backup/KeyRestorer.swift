import Keyspace
import Primitives

/// Writes the selected keys of a verified backup to a cluster, for ``Restorer``.
struct KeyRestorer {
    /// The keys that one reading of the backup writes.
    private enum Pass {
        case everything, streamNames, partitions, otherKeys, queues

        /// Partitions are useless if their stream's name is taken, so the names go first. A stream is incomplete
        /// until its partitions follow, so they precede the other keys. Running workers drop a job whose data is
        /// missing, so queues come last.
        static func all(besideClients: Bool, hasShardedStreams: Bool) -> [Pass] {
            guard besideClients else { return [.everything] }
            return (hasShardedStreams ? [.streamNames, .partitions] : []) + [.otherKeys, .queues]
        }

        func takes(_ piece: SnapshotPieces.Piece) -> Bool {
            switch self {
            case .everything: true
            case .streamNames: KeySelection.isStreamName(piece)
            case .partitions:
                KeySelection.stream(of: piece) != nil && !KeySelection.isStreamName(piece)
            case .otherKeys: KeySelection.stream(of: piece) == nil && !piece.mayNameJobs
            case .queues: KeySelection.stream(of: piece) == nil && piece.mayNameJobs
            }
        }
    }

    /// Bytes between two progress reports, each of which reads the clock.
    private static let reportByteCount = 4 << 10

    let caller: ClusterCaller
    let writer: KeyWriter
    let options: Restorer.Options
    /// Loses the sharded streams whose names turn out to be taken.
    private(set) var selection: KeySelection
    let tooLarge: [BackupSummary.Key]
    let dropsTokens: Bool
    /// `nil` unless existing keys are kept, in a cluster that takes ``RestoreTerms``.
    let receipts: ReceiptBook?
    let report: (BackupProgress) -> Void
    private(set) var reportedByteCount = 0
    /// Queues of database 0 that were restored before spread rules moved them.
    private(set) var movedQueues: Set<BackupSummary.Key> = []

    /// `enforcesQuota`: the backup's quota of database 0 applies meanwhile, which an error then mentions.
    mutating func run(
        _ input: BackupInput, shifting deadlineShift: DeadlineShift?, enforcesQuota: Bool
    )
        throws(BackupFailure)
    {
        var consequence =
            caller.keepsExisting
            ? "Fix the cause, and run the same command again." : KeyWriter.consequence
        if enforcesQuota {
            consequence +=
                " This cluster's spread rules divide the backup's quota of database 0. If the keys exceed it, "
                + "remove the rules with martlet spread --remove, or restore keys without parameters by --match '*'."
        }
        let replaced = try explaining("The restore is not complete. \(consequence)") {
            () throws(BackupFailure) in
            try writeAll(of: input, shifting: deadlineShift)
        }
        guard replaced.isEmpty else {
            throw .unavailable(
                "clients deleted or recreated these sharded streams before their entries were restored: "
                    + replaced.joined(separator: ", ")
                    + ". All other keys are restored. Stop those clients, save and delete the streams, and run the command again"
            )
        }
    }

    /// Returns the quoted names of the sharded streams that clients replaced before their partitions were written.
    private mutating func writeAll(of input: BackupInput, shifting deadlineShift: DeadlineShift?)
        throws(BackupFailure) -> [String]
    {
        var claimed: [(SnapshotPieces.Piece, DatabaseID)] = []
        var replaced: [String] = []
        if let receipts, options.keptKeys.mergesQueues {
            movedQueues = try receipts.restoredQueues(
                in: input, selection, options, caller, onlyMoved: true)
        }
        for pass in Pass.all(
            besideClients: caller.keepsExisting, hasShardedStreams: selection.hasShardedStreams)
        {
            _ = try BackupContents.read(input, shifting: deadlineShift) {
                piece, database throws(BackupFailure) in
                guard pass.takes(piece) else { return }
                guard pass == .streamNames else { return try write(piece, of: database) }
                guard selection.contains(piece, in: database) else { return }
                if try writer.claim(stream: piece, in: options.target(of: database)) {
                    claimed.append((piece, options.target(of: database)))
                } else {
                    selection.remove(stream: piece, in: database)
                }
            }
            try caller.waitForAll()
            for (piece, database) in claimed where pass == .partitions {
                if try !writer.isIntact(stream: piece, in: database) {
                    replaced.append(quoted(key: piece.key))
                }
            }
        }
        return replaced
    }

    private mutating func write(_ piece: SnapshotPieces.Piece, of database: DatabaseID)
        throws(BackupFailure)
    {
        guard !options.isKeysOnly || selection.contains(piece, in: database),
            !tooLarge.contains(BackupSummary.Key(database: database, name: piece.key)),
            !movedQueues.contains(
                BackupSummary.Key(database: options.target(of: database), name: piece.key))
        else { return }
        try writer.write(
            piece, from: database, to: options.target(of: database), dropsTokens: dropsTokens,
            terms: receipts?.terms(for: piece, in: database, options.keptKeys.mode(for: piece)))
        guard writer.progress.byteCount - reportedByteCount >= Self.reportByteCount else { return }
        reportedByteCount = writer.progress.byteCount
        report(writer.progress)
    }
}
