import EventLoop
import Glibc
import Primitives
import Replication
import ShardState
import Topology

/// Writes the backup that a ``RecoveryPlan`` describes. One shard at a time is in memory.
package final class RecoveredBackup {
    private static let partByteCount = 256 << 10

    private var output: BackupOutput
    private let report: (BackupProgress) -> Void
    private var writer = BackupWriter()
    private var progress = BackupProgress()

    private init(_ output: consuming BackupOutput, report: @escaping (BackupProgress) -> Void) {
        self.output = output
        self.report = report
    }

    /// The file gets its name only once it is complete. `version` is this program's.
    package static func write(
        _ plan: RecoveryPlan, to path: String, version: String,
        report: @escaping (BackupProgress) -> Void
    ) throws(BackupFailure) -> BackupProgress {
        let partial = path + ".partial"
        let directory = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
        let backup = RecoveredBackup(try BackupOutput(path: partial), report: report)
        defer { try? FileSystem.remove(partial) }
        try recovering {
            try backup.write(plan, version: version, spoolingIn: directory)
            try FileSystem.renameDurably(partial, to: path)
        }
        return backup.progress
    }

    private func write(_ plan: RecoveryPlan, version: String, spoolingIn directory: String) throws {
        let first = plan.cuts[0]
        let metadata = try ClusterHistory.metadata(
            first.history, from: first.history.base(of: first.index), through: first.index)
        try output.write(BackupWriter.beginning, at: 0)
        try write(
            .header(
                BackupHeader(
                    version: version, clusterName: metadata.name,
                    clusterID: "\(metadata.clusterID)", time: plan.time,
                    parameters: metadata.backupParameters)))
        var cut = try CausalCut(
            plan, home: metadata.shard(of: SpreadRules.homeSlot) ?? .metadata,
            hasHadRules: metadata.spreadRules.version > 0)
        let start = writer
        while try !writeShards(at: &cut, of: plan, in: metadata, spoolingIn: directory) {
            (writer, progress) = (start, BackupProgress())
        }
        try write(.end(shardCount: progress.shardCount))
        try output.finish(at: writer.byteCount)
    }

    /// - Returns: `false` if the cut has moved.
    private func writeShards(
        at cut: inout CausalCut, of plan: RecoveryPlan, in metadata: ClusterMetadata,
        spoolingIn directory: String
    ) throws -> Bool {
        var ownerCounts = [Int](repeating: 0, count: SlotID.count)
        var settlement: LoanSettlement?
        for (history, index) in cut.shards where metadata.isFormed {
            let replay = try rebuild(history, through: index, in: metadata)
            if let settlement {
                guard
                    try cut.confirm(
                        history.group, slots: replay.slots, openLoans: Set(settlement.openLoans),
                        unsettled: replay.settle(by: settlement))
                else { return false }
            } else {
                settlement = replay.settleAsHome()
            }
            for slot in replay.slots.joined() { ownerCounts[Int(slot)] += 1 }
            let time = max(plan.time, try history.log.entry(at: index)?.stamp ?? 0)
            let shard = BackupShard(group: history.group, index: index, time: time, byteCount: 0)
            try write(replay, as: shard, spoolingIn: directory)
        }
        if let slot = ownerCounts.firstIndex(where: { $0 != 1 }) {
            throw BackupFailure.badHistory(
                "slot \(slot) is in \(ownerCounts[slot]) of the recovered shards, because a shard was "
                    + "being created. Choose another time, or add the data directories of other nodes"
            )
        }
        return true
    }

    /// With `child`, the entry at `index` is its split, and the result is the child's first state.
    private func rebuild(
        _ history: GroupHistory, through index: LogIndex, in metadata: ClusterMetadata,
        child: GroupID? = nil
    ) throws -> ShardReplay {
        let base = history.base(of: child == nil ? index : index.previous)
        let replay: ShardReplay
        switch base.source {
        case .empty: replay = try ShardReplay(history.group, in: metadata)
        case .snapshot(let snapshot, let wal):
            replay = try ShardReplay(history.group, in: metadata)
            try history.read(snapshot, in: wal) { try replay.load(snapshot, read: $0) }
        case .split(let parent):
            replay = try rebuild(parent, through: base.index, in: metadata, child: history.group)
        }
        try history.log.read(after: base.index, through: index) { entries in
            try replay.apply(entries, following: child, findGrant: history.log.grant)
            report(progress)
        }
        return replay
    }

    /// The snapshot is spooled because its size precedes it.
    private func write(_ replay: ShardReplay, as shard: BackupShard, spoolingIn directory: String)
        throws
    {
        var shard = shard
        let spool = try BackupOutput.temporaryFile(in: directory)
        try replay.writeSnapshot { bytes in
            try spool.write(bytes, at: shard.byteCount)
            shard.byteCount += bytes.count
        }
        try write(.shard(shard))
        for offset in stride(from: 0, to: shard.byteCount, by: Self.partByteCount) {
            try write(.snapshot(try spool.read(Self.partByteCount, at: offset)))
        }
        progress.shardCount += 1
        progress.byteCount += shard.byteCount
        report(progress)
    }

    private func write(_ part: BackupPart) throws {
        let offset = writer.byteCount
        try output.write(writer.bytes(of: part), at: offset)
    }
}
