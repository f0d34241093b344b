import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// The memory of single databases: what they can give up, and what their quotas leave.
extension Replicas {
    /// Brings ``ShardMemory/databases`` up to date.
    mutating func watchDatabases(of index: ShardIndex, isCatchingUp: Bool, now: Moment) {
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        guard machine.heir == nil else { return }
        var (hasQuota, keyCount) = (false, 0)
        for database in DatabaseID.all {
            let (rule, count) = (memory.rules[database], machine.keyCount(of: database))
            let quota = machine.part(ofQuota: rule.quota, of: database)
            guard quota > 0 || rule.policy != .none && count > 0 else {
                local.memory.databases[database] = nil
                continue
            }
            if local.memory.databases.index(of: database) == nil {
                local.memory.databases[database] = DatabaseMemory(
                    quota: quota, at: shards[index].appliedIndex)
            }
            let position = local.memory.databases.position(of: database).index
            // The spread rules change a shard's part.
            if local.memory.databases[valueAt: position].allowance.limit != quota {
                local.memory.databases[valueAt: position].allowance = Allowance(limit: quota)
                local.memory.databases[valueAt: position].shortage = 0
            }
            watch(database, at: position, of: index, now: now.boot)
            if isCatchingUp { local.memory.databases[valueAt: position].shortage = 0 }
            if quota > 0 { hasQuota = true }
            if rule.policy != .none { keyCount += count }
        }
        local.memory.pace.measure(
            requestCount: machine.readCount + machine.writeCount, keyCount: keyCount, now: now.boot)
        if local.memory.hasQuota != hasQuota {
            local.memory.hasQuota = hasQuota
            shards[index].viewTurn = 0
        }
    }

    private mutating func watch(
        _ database: DatabaseID, at position: Int, of index: ShardIndex, now: Instant
    ) {
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        let canAgree = shards[index].raft.leader != nil && memory.node.hasPresentRules
        let mayEvict =
            machine.featureVersion >= FeatureVersion.eviction && !shards[index].isHalted
            && !evictor.isOutvoted(at: position, of: shards[index], canAgree: canAgree, now: now)
        let policy = mayEvict ? memory.rules[database].policy : .none
        let halfLife =
            isCache(database, of: index) ? local.memory.pace.halfLife(of: policy) : .standard
        let (used, borrowed) = (
            machine.memoryByteCount(of: database), machine.borrowedByteCount(of: database)
        )
        var (evictable, hasBacklog) = ((count: 0, byteCount: 0), false)
        machine.withKeyspace(of: database) { keyspace in
            keyspace.halfLife = halfLife
            hasBacklog = keyspace.hasBacklog
            evictable = (
                keyspace.evictableCount(by: policy), max(0, keyspace.evictableByteCount - borrowed)
            )
        }
        let (applied, written) = (shards[index].appliedIndex, machine.writtenByteCount)
        local.memory.databases[valueAt: position].age(
            written: written, used: used,
            of: evictable.byteCount / max(1, machine.keyCount(of: database)) * evictable.count,
            index: applied)
        local.memory.databases[valueAt: position].coming.forget(
            through: shards[index].resolvedOperation, last: shards[index].lastOperation)
        local.memory.databases[valueAt: position].count(
            used: used, evictable: evictable,
            by: policy, burst: memory.node.burst, now: now)
        let quota = local.memory.databases[valueAt: position].allowance.limit
        local.memory.databases[valueAt: position].queueReserve.measure(
            limit: quota, used: used, hasBacklog: hasBacklog, now: now)
    }

    /// That is no trouble of the cluster's, so no operator is told.
    @inline(never)
    func refuseForQuota(
        _ request: borrowing Request, _ row: Int, _ requester: Requester,
        using services: inout LoopServices
    ) -> Disposition {
        let cause = CommandError.overQuota
        return services.refuse(
            requester, services.executor.memoryError(row, request, cause: cause) ?? cause)
    }

    /// Whether a database loses keys, or soon will. Only then the heat of its keys is looked after.
    func isCache(_ database: DatabaseID, of index: ShardIndex) -> Bool {
        let rule = memory.rules[database]
        return rule.policy != .none
            && (rule.quota > 0 || memory.left < memory.limit / 2
                || shards[index].local.memory.hasEvicted)
    }
}

extension DatabaseMemory {
    /// The keys that are there at the entry `index` count as old.
    fileprivate init(quota: Int, at index: LogIndex) {
        self.init()
        endYouth(at: index)
        allowance = Allowance(limit: quota)
    }

    fileprivate mutating func count(
        used: Int, evictable: (count: Int, byteCount: Int), by policy: EvictionPolicy, burst: Int,
        now: Instant
    ) {
        self.policy = policy
        if let exhausted,
            exhausted.evictableCount != evictable.count
                || now.milliseconds(since: exhausted.at) > 1000
        {
            (self.exhausted, fruitless) = (nil, (0, 0))
        }
        evictableByteCount = evictable.count > 0 && exhausted == nil ? evictable.byteCount : 0
        guard allowance.limit > 0 else { return }
        let margin = allowance.margin(forBurst: burst)
        let free = allowance.left(used: used, margin: margin, canBeMet: evictableByteCount > 0)
        wanted.end(ifLeft: free - coming.total, now: now)
        shortage = allowance.shortage(
            needed: used + coming.total + wanted.byteCount(now: now), margin: margin)
    }

    /// Whether the quota has room for a write.
    ///
    /// `used` is the size of the database. Writes may wait for `patience` milliseconds.
    mutating func room(for byteCount: Int, used: Int, patience: Int, now: Instant) -> Room {
        let (free, coming) = (allowance.left(used: used), coming.total)
        if byteCount < free - coming { return .there }
        let mayEvict = evictableByteCount > 0 || policy != .none && exhausted == nil && coming > 0
        let obtainable = allowance.limit - max(0, used - evictableByteCount)
        guard byteCount < (mayEvict ? max(free, obtainable) : free) else { return .overQuota }
        wanted.note(byteCount, now: now)
        return wanted.waitedMilliseconds(now: now) < patience ? .coming : .overQuota
    }
}

extension StateMachine {
    /// This shard's part of a database's quota, and what is left of it without and with eviction; `nil` without a quota.
    package func quota(of database: DatabaseID) -> (limit: Int, free: Int, obtainable: Int)? {
        guard let memory = local?.memory, memory.hasQuota, let state = memory.databases[database],
            state.allowance.limit > 0
        else { return nil }
        let free = state.allowance.limit - memoryByteCount(of: database)
        return (state.allowance.limit, max(0, free), max(0, free + state.evictableByteCount))
    }

    /// How much of a database's quota this shard has: of the sharded keyspace, as much as it has of the slots. With spread
    /// keys, half is divided in that way, and the home shard has the rest. Without, a shard that only has partitions of sharded
    /// streams gets its share of the slots on top, so that creating a stream never evicts keys.
    fileprivate func part(ofQuota quota: Int, of database: DatabaseID) -> Int {
        guard quota > 0 else { return 0 }
        if let slot = database.slot {
            let spread = database == .whole(0) && spreadRules.isActive ? quota / 2 : 0
            // A change from or to no rules has all keys here at one end, and may be cancelled.
            if spread > 0, isHome, spreadRules.prefixes.isEmpty || spreadRules.nextPrefixes.isEmpty
            {
                return quota
            }
            if spread == 0, !slots.serves(slot), keyCount(of: database) > 0 {
                return part(ofQuota: quota, of: .sharded)
            }
            return part(ofQuota: spread, of: .sharded) + (slots.serves(slot) ? quota - spread : 0)
        }
        let count = slots.ranges.reduce(0) { $0 + Int($1.last.rawValue - $1.first.rawValue) + 1 }
        return count > 0 ? max(1, quota * count / SlotID.count) : 0
    }
}

extension CommandError {
    static let overQuota = CommandError(
        "OOM command not allowed when used memory > the database's quota in 'maxmemory-databases'.")
}
