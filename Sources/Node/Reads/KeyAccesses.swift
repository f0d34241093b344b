import Primitives
import Replication
import Sessions
import ShardState

/// The keys that followers have read and not yet reported. Their leaders need them for eviction and `OBJECT IDLETIME`.
struct KeyAccesses: ~Copyable {
    private var database = DatabaseID.sharded
    private var readCount = 0
    private var hashes = ByteBuffer()
    /// Those of other databases than the last one.
    private var earlier = SortedMap<DatabaseID, (readCount: Int, hashes: [UInt8])>()

    /// Records a read; `hash` is `nil` if it has used no key.
    @inline(always)
    mutating func add(_ hash: UInt64?, in database: DatabaseID) {
        if database != self.database {
            setAside()
            self.database = database
        }
        readCount &+= 1
        if let hash { hashes.append(8, of: hash) }
    }

    /// Sends them to the leaders, ahead of the requests that this turn forwards.
    mutating func report(_ replicas: borrowing Replicas, _ services: inout LoopServices) {
        guard readCount > 0 else { return }
        setAside()
        for (database, reads) in exchange(&earlier, with: SortedMap()) {
            guard let slot = database.slot, let shard = replicas.shard(of: slot),
                let leader = replicas.otherLeader(
                    of: replicas.shards[shard].group, by: services.cluster)
            else { continue }
            replicas.send(
                .reads(database, count: reads.readCount, hashes: reads.hashes), of: shard,
                to: leader, over: .bulk, using: &services)
        }
    }

    @inline(never)
    private mutating func setAside() {
        guard readCount > 0 else { return }
        var reads = earlier[database].take() ?? (0, [])
        reads.readCount += exchange(&readCount, with: 0)
        reads.hashes.append(copying: hashes.span)
        earlier[database] = reads
        hashes.removeAll()
    }
}
