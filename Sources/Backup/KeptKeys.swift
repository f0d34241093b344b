package import Keyspace
import Primitives

/// The keys that existed with another value than the backup's or were restored earlier, and what became of their old versions.
package struct KeptKeys: Sendable {
    package struct Key: Sendable {
        package let key: BackupSummary.Key
        package let type: ValueType
        package let result: RestoreResult
        package fileprivate(set) var copy: Copy?

        package var isMerged: Bool { result == .merged || result == .mergedIntoQueue }
        package var isSkipped: Bool { result == .skipped }
        package var isQueue: Bool {
            [.list, .stream, .sharding].contains(type) || KeptKeyPlan.holdsMessages(key.name, type)
        }
    }

    package enum Copy: Equatable, Sendable {
        case written(BackupSummary.Key)
        /// Another value has the copy's name.
        case taken(BackupSummary.Key)
        /// A sharded stream can't get a prefix, because its partitions depend on its name.
        case unsupported
        case expired
    }

    /// Queues come first. Hidden keys, such as partitions and search indexes, are omitted.
    package private(set) var keys: [Key] = []

    init() {}

    /// Reads the backup again for the types of the `existing` keys, and copies their old versions if the plan says so.
    init(
        _ existing: [BackupSummary.Key: RestoreResult], in input: BackupInput,
        shifting deadlineShift: DeadlineShift?, _ options: Restorer.Options,
        _ receipts: ReceiptBook?,
        _ writer: KeyWriter, _ caller: ClusterCaller
    ) throws(BackupFailure) {
        guard !existing.isEmpty else { return }
        let plan = options.keptKeys
        var copyNames: Set<BackupSummary.Key> = []
        // The sharded streams of each database whose names were copied, and where to.
        var streams: [DatabaseID: [ShardedStreamOrigin: DatabaseID]] = [:]
        // For each database, whether the large value whose pieces come is copied.
        var isCopying: [DatabaseID: Bool] = [:]
        _ = try BackupContents.read(input, shifting: deadlineShift) {
            piece, source throws(BackupFailure) in
            let key = BackupSummary.Key(database: options.target(of: source), name: piece.key)
            guard let result = existing[key], !PartitionKey.isOne(piece.key.span) else { return }
            let copy = plan.copy(of: key)
            var copies = isCopying[source] == true
            if piece.isFirst {
                var kept = Key(key: key, type: piece.type, result: result)
                if plan.copies, !kept.isMerged, !kept.isSkipped {
                    kept.copy = copyNames.insert(copy).inserted ? .written(copy) : .taken(copy)
                    if piece.type == .sharding, !plan.prefix.isEmpty { kept.copy = .unsupported }
                }
                keys.append(kept)
                copies = kept.copy == .written(copy)
                if !piece.isLast { isCopying[source] = copies }
            }
            guard copies else { return }
            if KeySelection.isStreamName(piece), let stream = KeySelection.stream(of: piece) {
                guard try writer.claim(stream: piece, in: copy.database) else { return }
                return streams[source, default: [:]][stream] = copy.database
            }
            let renamed = piece.renamed(to: copy.name)
            try writer.write(
                renamed, from: source, to: copy.database, dropsTokens: true,
                terms: receipts?.terms(for: renamed, in: source, .copy))
        }
        if !streams.isEmpty {
            _ = try BackupContents.read(input, shifting: deadlineShift) {
                piece, source throws(BackupFailure) in
                guard let stream = KeySelection.stream(of: piece),
                    !KeySelection.isStreamName(piece),
                    let database = streams[source]?[stream]
                else { return }
                try writer.write(
                    piece, from: source, to: database, terms: RestoreTerms(mode: .copy, receipt: 0))
            }
        }
        try caller.waitForAll()
        // A copy that is skipped exists, and an earlier run wrote it.
        let taken = caller.takeSkipped().existing.filter { $0.value != .skipped }
        for index in keys.indices {
            guard case .written(let copy) = keys[index].copy, let result = taken[copy] else {
                continue
            }
            keys[index].copy = result == .expired ? .expired : .taken(copy)
        }
        keys.sort { one, other in
            guard one.isQueue == other.isQueue else { return one.isQueue }
            guard one.key.database == other.key.database else {
                return one.key.database < other.key.database
            }
            return one.key.name.lexicographicallyPrecedes(other.key.name)
        }
    }
}
