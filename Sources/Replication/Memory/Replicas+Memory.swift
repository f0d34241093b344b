import NodeProtocol
import Primitives
import Sessions
import ShardState
import Telemetry

/// Whether there is memory for a write.
enum Room {
    case there
    /// Keys are about to be evicted, or what was removed is about to be freed.
    case coming
    case lacking
    /// The nodes may have some, and the database has none.
    case overQuota
}

/// The limits of memory: the node's (Redis: `maxmemory`), and the quotas of databases. Leaders hold back writes that there is no
/// room for, before they are logged; what is in the log is applied, however little memory is left (docs/decisions/0030).
extension Replicas {
    // MARK: Counting

    /// Takes over the limit, the policies and the quotas.
    package mutating func adopt(memoryLimit limit: Int, _ rules: EvictionRules) {
        guard limit != memory.limit || rules != memory.rules else { return }
        (memory.allowance, memory.rules) = (Allowance(limit: limit), rules)
        evictor.adopt(rules)
        roster.sweepSoon()
        sharedHeartbeats.noteMemoryChange()
        for index in shards.indices {
            let local = shards[index].local
            for database in local.memory.databases.keys {
                shards[index].machine?.withKeyspace(of: database) { $0.halfLife = .standard }
            }
            local.memory.databases.removeAll()
            local.memory.hasQuota = false
            shards[index].viewTurn = 0
        }
    }

    /// Counts what this loop uses, tells the other loops, and has the Raft groups tell their leaders what is left.
    package mutating func watchMemory(now: Moment, using services: inout LoopServices) {
        let hasPresentRules = memory.own.hasPresentRules || isMetadataPresent(services.cluster)
        memory.own = LoopMemory(hasPresentRules: hasPresentRules, spread: memory.own.spread)
        memory.reservations = GrowthReservations()
        var coming = 0
        for index in shards.indices {
            if let known = roster.memory(of: index) {
                memory.own.used += known.used
                memory.own.evictable += known.evictable
                if known.hasBacklog { memory.own.hasBacklog = true }
            } else if shards[index].kind == .shard {
                let (used, evictable) = (memory.own.used, memory.own.evictable)
                coming += count(index, now: now)
                let count = TickRoster.MemoryCount(
                    used: memory.own.used - used, evictable: memory.own.evictable - evictable,
                    hasBacklog: shards[index].local.memory.hasBacklog)
                if count.hasBacklog { memory.own.hasBacklog = true }
                roster.note(count, of: index)
            }
        }
        services.executor.dataByteCount = memory.own.used
        if memory.rules.evicts {
            memory.own.burst = memory.bursts.largest(
                used: memory.own.used - memory.own.garbage, counts: !memory.own.isCatchingUp,
                now: now.boot)
        }
        memory.compareWithLimit()
        watchReserve(now: now, using: &services)
        let hasChanged = exchange(&memory.leftOfShards, with: memory.left) != memory.left
        // What a shard could evict, and its part of a quota, depend on the free memory.
        if hasChanged, memory.rules.evicts || memory.rules.hasQuota { roster.sweepSoon() }
        // A follower counts, answers the next heartbeat, and that answer stands until the one after.
        memory.riseMilliseconds = 3 * services.settings.raft.heartbeatMilliseconds
        memory.measureRise(coming: coming, now: now.boot)
        for index in roster.due(orAll: hasChanged) {
            if shards[index].raft.memoryLeft != memory.left {
                let isIgnored =
                    services.settings.fault == .followerMemoryIgnored && !shards[index].isLeader
                shards[index].raft.memoryLeft = isIgnored ? .max : memory.left
                // Routing has to ask again.
                shards[index].viewTurn = 0
            }
            if shards[index].local.memory.wanted.since != nil {
                countWanted(of: index, now: now, using: &services)
            }
            if shards[index].local.memory.doubted.since != nil {
                let left = view(of: index, now: now).presentMemoryLeft
                shards[index].local.memory.doubted.end(ifLeft: left, now: now.boot)
            }
        }
        let step = memory.limit > 0 ? memory.limit / 1024 : 1 << 20
        if memory.limit > 0 || memory.rules.evicts || services.settings.processByteLimit != nil,
            memory.own.differs(from: memory.told, byMoreThan: step)
        {
            memory.told = memory.own
            services.outbox.postToOtherLoops(.memory(memory.own))
        }
        noteScarceMemory(now: now.boot, using: &services)
        services.warnOfRules(evictor.takeOutvotedWarning())
    }

    /// Whether this loop has the metadata's replica, and goes by all that its leader has committed.
    private func isMetadataPresent(_ cluster: borrowing ClusterView) -> Bool {
        guard let index = shardIndexes[.metadata], cluster.leaders[.metadata]?.leader != nil
        else { return false }
        let (applied, epoch) = (shards[index].appliedIndex, cluster.metadata.epoch)
        let recovered = min(shards[index].recoveredIndex, shards[index].raft.lastIndex)
        return applied >= max(recovered, shards[index].raft.commitIndex) && applied > .zero
            && shards[index].appliedTerm == shards[index].raft.term
            && epoch >= shards[index].ownedMachine.metadata.epoch
    }

    /// - Returns: How much of the shard's part is not applied yet.
    private mutating func count(_ index: ShardIndex, now: Moment) -> Int {
        let local = shards[index].local
        guard let machine = shards[index].machine else { return countOffloaded(index) }
        machine.forgetFreedGarbage()
        let garbage = machine.countedGarbageByteCount
        // On its way to become data.
        let coming =
            shards[index].comingByteCount + machine.requestInParts.dataByteCount
            + machine.ledger.prepared.storedByteCount
        let held = machine.memoryByteCount + coming
        memory.own.used += held + garbage + countMissing(index, beyond: held, now: now)
        memory.own.garbage += garbage
        local.memory.longestQueue = machine.hasBacklog ? machine.longestQueue() : nil
        if !local.memory.reserveShares.isEmpty { measureShares(of: index, on: machine, now: now) }
        // A new replica counts its shard's size before it has the queue.
        let awaitsData = machine.isLoading || shards[index].appliedIndex == .zero
        local.memory.hasBacklog =
            machine.hasBacklog || awaitsData && local.memory.missing.byteCount > 0
        if local.memory.reservations.byteCount > 0 {
            local.memory.reservations.release(
                through: shards[index].isLeader ? shards[index].resolvedOperation : .max,
                last: shards[index].lastOperation)
            memory.reservations.add(local.memory.reservations.byteCount)
        }
        guard memory.rules.evicts || memory.rules.hasQuota, !shards[index].isRetired else {
            return coming
        }
        let applied = shards[index].appliedIndex
        let isStarting =
            machine.isLoading
            || applied < shards[index].recoveredIndex
                && timers.uptimeMilliseconds(now: now.boot) < startMilliseconds
        // What the directory holds may be more than the limit.
        if let before = local.memory.startingByteCount, machine.memoryByteCount > before {
            memory.allowance = Allowance(limit: memory.limit)
        }
        local.memory.startingByteCount = isStarting ? machine.memoryByteCount : nil
        let age = shards[index].stamp(now: now) - shards[index].appliedStamp
        let isBehind = local.memory.isBehind(
            applied: applied, ageMilliseconds: age, now: now.boot)
        if isStarting || isBehind { memory.own.isCatchingUp = true }
        watchDatabases(of: index, isCatchingUp: isStarting || isBehind, now: now)
        for database in local.memory.databases.values {
            memory.own.evictable += database.evictableByteCount
        }
        if memory.rules.evicts { memory.own.evictable += coming + local.memory.missing.byteCount }
        return coming
    }

    /// - Returns: How much a lagging replica will grow.
    private mutating func countMissing(_ index: ShardIndex, beyond held: Int, now: Moment) -> Int {
        let local = shards[index].local
        let before = local.memory.missing.byteCount
        local.memory.missing.measure(
            ownByteCount: held, applied: shards[index].appliedIndex, now: now.boot)
        let missing = local.memory.missing.byteCount
        // A new or returning replica may lack more than can be evicted while a write waits. It then counts like a lowered limit.
        if before == 0, missing > memory.limit / 16 {
            memory.allowance = Allowance(limit: memory.limit)
        }
        return missing
    }

    /// The same by the sizes at the hand-over to a worker.
    private mutating func countOffloaded(_ index: ShardIndex) -> Int {
        let (state, coming) = (shards[index].summary, shards[index].comingByteCount)
        let garbage = state.countedGarbageByteCount
        memory.own.used += state.memoryByteCount + garbage + coming
        memory.own.garbage += garbage
        for database in shards[index].local.memory.databases.values {
            memory.own.evictable += database.evictableByteCount
        }
        return coming
    }

    /// Writes that have room now must not count beside what they are about to bring, here or on a follower.
    private mutating func countWanted(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let local = shards[index].local
        let left = shards[index].isLeader ? view(of: index, now: now).memoryLeft : 0
        if local.memory.wanted.end(ifLeft: left, now: now.boot) {
            tellFollowers(of: index, .want(0), over: .consensus, now: now, using: &services)
        }
        let wanted = local.memory.wanted.byteCount(now: now.boot)
        memory.own.wanted = max(memory.own.wanted, wanted)
        memory.node.wanted = max(memory.node.wanted, wanted)
    }

    // MARK: Writes

    /// Whether a write may go into the log, once ``RaftView/certainRoom`` hasn't said so.
    ///
    /// `byteCount` is the request's size plus `growth`. This node must lead the shard.
    /// - Returns: The worse of what the nodes and the database's quota say.
    @inline(never)
    mutating func room(
        for byteCount: Int, growth: Int, in database: DatabaseID, of index: ShardIndex, now: Moment,
        using services: borrowing LoopServices
    ) -> Room {
        let patience = services.settings.memoryPatienceMilliseconds
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        guard local.memory.hasQuota, let position = local.memory.databases.index(of: database),
            local.memory.databases[valueAt: position].allowance.limit > 0
        else {
            return roomOnNodes(
                for: byteCount, growth: growth, of: index, patience: patience, now: now)
        }
        var room = local.memory.databases[valueAt: position].room(
            for: byteCount, used: machine.memoryByteCount(of: database), patience: patience,
            now: now.boot)
        if room == .there {
            room = roomOnNodes(
                for: byteCount, growth: growth, of: index, patience: patience, now: now)
        }
        if room == .there { local.memory.databases[valueAt: position].coming.add(byteCount) }
        return room
    }

    func roomOnNodes(
        for byteCount: Int, growth: Int, of index: ShardIndex, patience: Int, now: Moment
    ) -> Room {
        let local = shards[index].local
        let (machine, left) = (shards[index].ownedMachine, shards[index].view.memoryLeft)
        if byteCount < left - memory.awaitedGrowth {
            let present = shards[index].view.presentMemoryLeft
            if byteCount < present - memory.awaitedGrowth { return .there }
            if byteCount >= present { local.memory.doubted.note(byteCount, now: now.boot) }
            // If followers still say that they have room, what has grown here is not theirs.
            let waited = local.memory.doubted.waitedMilliseconds(now: now.boot)
            return waited > memory.riseMilliseconds ? .there : .coming
        }
        // The writes since the last count may have replaced as much as they have brought.
        if byteCount < left, growth == 0 || memory.rules.evicts { return .coming }
        let obtainable = obtainableOnNodes(of: shards[index].local, now: now)
        let evicts = memory.rules.evicts && machine.featureVersion >= FeatureVersion.eviction
        guard evicts || memory.node.garbage > 0, byteCount < obtainable else { return .lacking }
        local.memory.wanted.note(byteCount, now: now.boot)
        return local.memory.wanted.waitedMilliseconds(now: now.boot) < patience
            ? .coming : .lacking
    }

    private func obtainableOnNodes(of local: LocalShardState, now: Moment) -> Int {
        guard let told = local.memory.obtainable,
            now.boot.milliseconds(since: told.at) < 4 * noticeMilliseconds
        else { return memory.obtainable }
        return min(memory.obtainable, told.byteCount)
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
    package mutating func memoryLeft(
        for slot: SlotID, now: Moment, by cluster: borrowing ClusterView
    ) -> Int {
        if let shard = shard(of: slot) {
            return memory.rules.evicts || memory.node.garbage > 0
                ? memory.obtainable : view(of: shard, now: now).memoryLeft
        }
        guard let group = cluster.metadata.shard(of: slot), cluster.isReplicatedHere(group) else {
            return .max
        }
        return memory.obtainable
    }

    // MARK: Growth that is unknown at admission

    /// Whether a script or a copying write must wait, because ``GrowthReservations`` fill the window of the nodes or of its quota.
    @inline(never)
    mutating func mustAwaitReservations(
        _ session: SessionIndex, in database: DatabaseID, of index: ShardIndex, now: Moment,
        using services: borrowing LoopServices
    ) -> Bool {
        var isFilled =
            memory.reservations.byteCount
            >= GrowthReservations.window(free: shards[index].view.memoryLeft, limit: memory.limit)
        if !isFilled, let quota = shards[index].withMachine({ $0.quota(of: database) }) {
            isFilled =
                shards[index].local.memory.reservations.byteCount
                >= GrowthReservations.window(free: quota.free, limit: quota.limit)
        }
        guard isFilled else { return false }
        if isBehindOwnWrite(session, index, services) { return true }
        let waited = services.connections.waitedMilliseconds(session, for: .memory, now: now)
        return !memory.reservations.admitOverdue(waitedMilliseconds: waited)
    }

    /// Reserves memory for the write that is appended next, and logs an ``EntryBudget`` in case that is too little.
    @inline(never)
    mutating func reserve(
        for estimate: GrowthEstimate, in database: DatabaseID, of index: ShardIndex, now: Moment,
        using services: inout LoopServices
    ) {
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        guard shards[index].view.memoryLeft < .max || local.memory.hasQuota else { return }
        let pending = estimate.copyCount > 0 ? pendingByteCount(of: index) : 0
        memory.reservations.add(
            local.memory.reservations.reserve(for: estimate, pendingByteCount: pending))
        // A budget never stops the write that exhausts it, so an entry with only one needs none.
        guard shards[index].open.hasEstimate else { return shards[index].open.hasEstimate = true }
        guard machine.featureVersion >= FeatureVersion.budgets,
            !shards[index].open.budgeted.contains(database)
        else { return }
        shards[index].open.budgeted.insert(database)
        // A cache evicts the excess afterwards.
        let policy = memory.rules[database].policy
        let isCache =
            policy.needsDeadline
            ? local.memory.databases[database]?.evictableByteCount ?? 0 > 0 : policy != .none
        guard !isCache else { return }
        let limit = machine.quota(of: database)?.limit ?? memory.limit
        let byteCount =
            obtainable(for: database, of: index, now: now)
            + GrowthReservations.window(free: 0, limit: limit)
        let bytes = EntryBudget.encode(byteCount: byteCount)
        appendCommand(
            bytes.span, at: KeyLocation(slot: SlotID(0), database: database), kind: .budget,
            to: index, using: &services)
    }

    /// The databases in which recurring stream entries must be postponed.
    mutating func fullDatabases(of index: ShardIndex, now: Moment) -> DatabaseMask {
        var full = DatabaseMask()
        guard shards[index].featureVersion >= FeatureVersion.budgets else { return full }
        for database in DatabaseID.all where obtainable(for: database, of: index, now: now) <= 0 {
            full.insert(database)
        }
        return full
    }

    /// What the shard's admitted writes bring that are not applied yet.
    private func pendingByteCount(of index: ShardIndex) -> Int {
        let applying = scheduler.partialBatchByteCount(of: index) ?? 0
        return applying + shards[index].inFlightByteCount
            + shards[index].ownedMachine.requestInParts.byteCount
    }

    /// How much a database can grow on all replicas of the shard, counting what can be evicted or is about to be freed.
    private mutating func obtainable(for database: DatabaseID, of index: ShardIndex, now: Moment)
        -> Int
    {
        let machine = shards[index].ownedMachine
        let left = min(view(of: index, now: now).memoryLeft, largestQuantity)
        let onNodes = min(
            obtainableOnNodes(of: shards[index].local, now: now),
            memory.rules.evicts ? largestQuantity : left + memory.node.garbage)
        return min(onNodes, machine.quota(of: database)?.obtainable ?? .max)
    }

    // MARK: Operators

    /// What this loop's part of the data takes, for the control plane.
    mutating func memoryUse(now: Instant, _ statistics: LoopStatistics) -> MemoryUse {
        let isRefusing = memory.refusals.observe(statistics.memoryRefusals, now: now)
        return MemoryUse(
            usedByteCount: memory.own.used, limitByteCount: memory.limit, isRefusing: isRefusing,
            obtainableByteCount: min(memory.obtainable, memory.limit))
    }

    /// Logs when a tenth of the memory is left or can be evicted, in time to do something, and when there is more again.
    private mutating func noteScarceMemory(now: Instant, using services: inout LoopServices) {
        guard services.settings.loopIndex == 0 else { return }
        if !memory.isScarce, memory.obtainable <= memory.limit / 10 {
            memory.isScarce = true
            services.outbox.log(
                .warning,
                "memory is \(memory.obtainable > 0 ? "nearly " : "")full: the limit (maxmemory or "
                    + "limits.max-memory) is \(memory.limit) bytes. At the limit, shards with a replica on this node "
                    + "refuse writes that need more"
            )
            services.warnOfRules(evictor.stricterRulesWarning(now: now))
        } else if memory.isScarce, memory.obtainable > memory.limit / 7 {
            memory.isScarce = false
            services.outbox.log(.info, "memory is no longer nearly full")
        }
    }
}

extension LoopSettings {
    /// How long a write may wait for memory. A node that has forwarded it must get its answer before it gives up.
    var memoryPatienceMilliseconds: Int { unknownMilliseconds * 4 / 5 }
}

/// For how long after a start evictions wait for shards that have no leader yet.
private let startMilliseconds = 10_000
