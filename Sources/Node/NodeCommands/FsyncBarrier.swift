import Journal
import Primitives
import Replication
import Sessions

/// Finds out on demand how far the logs are fsynced, so that writes pay nothing for it.
///
/// It notes what the WAL has written, asks for an fsync, and reports those positions once that has completed.
struct FsyncBarrier: Sendable {
    private typealias Positions = SortedMap<GroupID, (replica: ReplicaID, at: LogSync.Position)>

    private var awaited: (batch: UInt64, written: Positions)?
    private var synced = Positions()

    /// Reports the shards' replicas, except those that may have lost entries. Repeated calls catch up with the logs.
    mutating func probe(_ replicas: inout Replicas) -> [LogSync] {
        var syncs: [LogSync] = []
        var written = Positions()
        for shard in replicas.shards.indices {
            guard replicas.shards[shard].isOfShard, !replicas.shards[shard].raft.isAmnesiac else {
                continue
            }
            let sync = LogSync(
                group: replicas.shards[shard].group, replica: replicas.shards[shard].replica,
                configuration: replicas.shards[shard].raft.configuration,
                end: LogSync.Position(
                    term: replicas.shards[shard].raft.lastTerm,
                    index: replicas.shards[shard].raft.lastIndex), synced: LogSync.Position())
            syncs.append(sync)
            let index = replicas.shards[shard].raft.durableIndex
            guard let term = replicas.shards[shard].raft.term(at: index) else { continue }
            written[sync.group] = (sync.replica, LogSync.Position(term: term, index: index))
        }
        if replicas.wal.isOpen { advance(to: written, in: &replicas.wal) }
        for position in syncs.indices {
            if let known = synced[syncs[position].group], known.replica == syncs[position].replica {
                syncs[position].synced = known.at
            }
        }
        return syncs
    }

    private mutating func advance(to written: Positions, in wal: inout WriteAheadLog) {
        if let awaited {
            guard awaited.batch <= wal.syncedBatch else { return }
            synced = awaited.written
        }
        if wal.writtenBatch <= wal.syncedBatch {
            synced = written
            awaited = nil
        } else {
            awaited = (wal.writtenBatch, written)
            wal.syncAtNextTick()
        }
    }
}
