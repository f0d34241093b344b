import Commands
import Keyspace
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// The keys that followers have read and not yet reported. Their leaders need them for eviction and `OBJECT IDLETIME`.
struct KeyAccesses: ~Copyable {
    private var database = DatabaseID.sharded
    private var shard = ShardIndex(-1)
    private var readCount = 0
    private var hashes = ByteBuffer()
    /// Those of other databases and shards than the last.
    private var earlier = SortedMap<
        DatabaseID, SortedMap<ShardIndex, (readCount: Int, hashes: [UInt8])>
    >()

    /// Records a read; `hash` is `nil` if it has used no key.
    @inline(always)
    mutating func add(_ hash: UInt64?, in database: DatabaseID, on shard: ShardIndex) {
        if database != self.database || shard != self.shard {
            setAside()
            (self.database, self.shard) = (database, shard)
        }
        readCount &+= 1
        if let hash { hashes.append(8, of: hash) }
    }

    /// Records the read that `reader` has just run, which may have several keys.
    @inline(always)
    mutating func add(
        keysOf request: borrowing Request, _ row: Int, at location: KeyLocation,
        _ reader: borrowing PlainReader,
        _ machine: StateMachine, _ services: borrowing LoopServices
    ) {
        guard reader.usedKeyCount > 1 else {
            return add(reader.usedKeyHash, in: location.database, on: reader.shard)
        }
        for position in services.executor.table.rows[row].keys.indices(in: request) ?? [] {
            let key = machine.prefetchTable(of: request[position], at: location)
            add(key.hash, in: location.database, on: reader.shard)
        }
    }

    /// Sends them to the leaders, ahead of the requests that this turn forwards.
    mutating func report(_ replicas: borrowing Replicas, _ services: inout LoopServices) {
        guard readCount > 0 else { return }
        setAside()
        for (database, shards) in exchange(&earlier, with: SortedMap()) {
            for (source, reads) in shards {
                guard let slot = database.slot,
                    let shard = services.cluster.routesByRules(database)
                        ? source : replicas.shard(of: slot),
                    let leader = replicas.otherLeader(
                        of: replicas.shards[shard].group, by: services.cluster)
                else { continue }
                replicas.send(
                    .reads(database, count: reads.readCount, hashes: reads.hashes), of: shard,
                    to: leader, over: .bulk, using: &services)
            }
        }
    }

    @inline(never)
    private mutating func setAside() {
        guard readCount > 0 else { return }
        var reads = earlier[database, default: SortedMap()][shard].take() ?? (0, [])
        reads.readCount += exchange(&readCount, with: 0)
        reads.hashes.append(copying: hashes.span)
        earlier[database, default: SortedMap()][shard] = reads
        hashes.removeAll()
    }
}
