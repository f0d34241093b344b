import Consensus
import Keyspace
import Primitives

/// Whether there is memory for a write.
enum Room {
    case there
    /// Keys are about to be evicted, or what was removed is about to be freed.
    case coming
    case lacking
}

/// The limits of memory: the node's (Redis: `maxmemory`), and the quotas of databases. Leaders hold back writes that there is no
/// room for, before they are logged; what is in the log is applied, however little memory is left (docs/decisions/0030).
extension Replicas {
    // MARK: Counting

    /// Takes over the limit, the policies and the quotas.
    mutating func adopt(memoryLimit limit: Int, _ rules: EvictionRules) {
        guard limit != memory.limit || rules != memory.rules else { return }
        (memory.allowance, memory.rules) = (Allowance(limit: limit), rules)
        for index in shards.indices {
            let machine = shards[index].machine
            for database in machine.memory.databases.keys {
                machine.withKeyspace(of: database) { $0.halfLife = .standard }
            }
            machine.memory.databases.removeAll()
            machine.memory.quotaLeft = .max
            shards[index].viewTurn = 0
        }
    }

    /// Counts what this loop uses, tells the other loops, and has the Raft groups tell their leaders what is left.
    mutating func watchMemory(now: Moment, using services: inout LoopServices) {
        var own = LoopMemory(spread: memory.own.spread)
        for index in shards.indices { count(index, into: &own, now: now) }
        services.executor.dataByteCount = own.used
        if memory.rules.evicts {
            own.burst = memory.bursts.largest(used: own.used - own.garbage, now: now.boot)
        }
        (memory.own, memory.node) = (own, own)
        for other in memory.ofOtherLoops.values { memory.node.add(other) }
        (memory.left, memory.obtainable, memory.shortage) = (.max, .max, 0)
        (memory.awaitedGrowth, memory.isJustCounted) = (0, true)
        if memory.limit > 0 {
            if own.differs(from: memory.told, byMoreThan: memory.limit / 1024) {
                memory.told = own
                services.outbox.postToOtherLoops(.memory(own))
            }
            compareWithLimit()
        }
        for index in shards.indices where shards[index].raft.memoryLeft != memory.left {
            shards[index].raft.memoryLeft = memory.left
            // Routing has to ask again.
            shards[index].viewTurn = 0
        }
        noteScarceMemory(using: &services)
    }

    private mutating func count(_ index: ShardIndex, into own: inout LoopMemory, now: Moment) {
        let machine = shards[index].machine
        let (garbage, coming) = (machine.garbageByteCount, comingByteCount(of: index))
        own.used += machine.memoryByteCount + garbage + coming
        own.garbage += garbage
        if machine.memory.wanted.since != nil {
            let left = shards[index].isLeader ? view(of: index, now: now).memoryLeft : 0
            machine.memory.wanted.end(ifLeft: left, now: now.boot)
            own.wanted = max(own.wanted, machine.memory.wanted.byteCount(now: now.boot))
        }
        guard memory.rules.evicts || memory.rules.hasQuota, machine.kind == .shard else { return }
        // What comes with a snapshot may be more than the limit.
        if machine.isLoading { memory.allowance = Allowance(limit: memory.limit) }
        watchDatabases(of: index, now: now)
        for database in machine.memory.databases.values {
            own.evictable += database.evictableByteCount
        }
        if memory.rules.evicts { own.evictable += coming }
    }

    /// What is on its way to become data of a shard.
    func comingByteCount(of index: ShardIndex) -> Int {
        shards[index].proposedByteCount + shards[index].open.byteCount
            + shards[index].machine.requestInParts.byteCount
    }

    private mutating func compareWithLimit() {
        let node = memory.node
        let live = node.used - node.garbage
        let margin = memory.allowance.margin(forBurst: node.burst)
        memory.obtainable = max(0, memory.limit - max(0, live - node.evictable))
        memory.left = memory.allowance.left(
            used: node.used, margin: margin, canBeMet: node.evictable > 0 && memory.obtainable > 0)
        guard node.evictable > 0 else { return }
        // Nothing is evicted for a write that will be refused in any case.
        let wanted = node.wanted < memory.obtainable ? node.wanted : 0
        memory.shortage = max(0, live + margin + wanted - memory.limit)
    }

    // MARK: Writes

    /// Whether a write may go into the log, once ``RaftView/certainRoom`` hasn't said so.
    ///
    /// - Parameters:
    ///   - byteCount: What it will take: its request and `growth`.
    ///   - growth: What it makes beyond its request.
    ///   - database: That of its keys.
    ///   - index: The shard, which this node leads.
    ///   - now: The time.
    ///   - services: The loop's.
    /// - Returns: The worse of what the nodes and the database's quota say.
    @inline(never)
    mutating func room(
        for byteCount: Int, growth: Int, in database: DatabaseID, of index: ShardIndex, now: Moment,
        using services: borrowing LoopServices
    ) -> Room {
        // A node that has forwarded the write must get its answer before it gives up.
        let patience = services.settings.unknownMilliseconds * 4 / 5
        let machine = shards[index].machine
        if let position = machine.memory.databases.index(of: database) {
            let room = machine.memory.databases[valueAt: position].room(
                for: byteCount, used: machine.memoryByteCount(of: database),
                coming: comingByteCount(of: index), patience: patience, now: now.boot)
            guard room == .there else { return room }
        }
        let left = shards[index].view.memoryLeft
        if byteCount < left - memory.awaitedGrowth { return .there }
        // The writes since the last count may have replaced as much as they have brought.
        if byteCount < left, growth == 0 || memory.rules.evicts { return .coming }
        var obtainable = memory.obtainable
        if let told = machine.memory.obtainable,
            now.boot.milliseconds(since: told.at) < 4 * noticeMilliseconds
        {
            obtainable = min(obtainable, told.byteCount)
        }
        let evicts = memory.rules.evicts && machine.level >= ApplyLevel.eviction
        guard evicts || memory.node.garbage > 0, byteCount < obtainable else { return .lacking }
        machine.memory.wanted.note(byteCount, now: now.boot)
        return machine.memory.wanted.waitedMilliseconds(now: now.boot) < patience
            ? .coming : .lacking
    }

    /// Has a write tried again when memory is counted next.
    @inline(never)
    func waitForMemory(
        _ requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition {
        if services.connections.arrival(requester.session, waitingFor: .memory, now: now)
            == now.boot
        {
            services.statistics.memoryWaits += 1
        }
        return .wait(.memory)
    }

    /// What a write to the slot's shard can get of the memory of its nodes, as far as it is known here.
    mutating func memoryLeft(
        for slot: SlotID, now: Moment, by cluster: borrowing ClusterView
    ) -> Int {
        if let shard = shard(of: slot) {
            return memory.rules.evicts || memory.node.garbage > 0
                ? memory.obtainable : view(of: shard, now: now).memoryLeft
        }
        guard let group = cluster.directory.shard(of: slot), cluster.isReplicatedHere(group) else {
            return .max
        }
        return memory.obtainable
    }

    // MARK: Operators

    /// What this loop's part of the data takes, for the home.
    mutating func memoryUse(now: Instant, _ statistics: LoopStatistics) -> MemoryUse {
        if memory.refusalCount != statistics.memoryRefusals {
            memory.refusalCount = statistics.memoryRefusals
            memory.refusedAt = now
        }
        return MemoryUse(
            usedByteCount: memory.own.used, limitByteCount: memory.limit,
            isRefusing: memory.refusedAt.map {
                now.milliseconds(since: $0) < refusalMilliseconds
            } ?? false)
    }

    /// Logs when a tenth of the memory is left or can be evicted, in time to do something, and when there is more again.
    private mutating func noteScarceMemory(using services: inout LoopServices) {
        guard services.settings.loopIndex == 0 else { return }
        if !memory.isScarce, memory.obtainable <= memory.limit / 10 {
            memory.isScarce = true
            services.outbox.log(
                .warning,
                "memory is \(memory.obtainable > 0 ? "nearly " : "")full: maxmemory or limits.max-memory allows the data "
                    + "\(memory.limit) bytes. When they are used, the shards that this node has a copy of refuse writes "
                    + "that need more"
            )
        } else if memory.isScarce, memory.obtainable > memory.limit / 7 {
            memory.isScarce = false
            services.outbox.log(.info, "memory is no longer nearly full")
        }
    }
}

/// How long after a refusal the cluster counts as one that refuses writes: a client may try again every few seconds.
private let refusalMilliseconds = 10_000
