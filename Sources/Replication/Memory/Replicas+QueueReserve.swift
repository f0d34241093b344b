import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The memory that a write needs.
struct ReserveNeed {
    /// Its request's size plus ``growth``.
    let byteCount: Int
    let growth: Int
    let database: DatabaseID
}

/// Admits writes to the ``QueueReserve``s of a shard's nodes and of its quota. This node must lead the shard.
extension Replicas {
    enum OwnersReserve {
        case there([ReserveReport])
        case coming
    }

    /// Decides about a write for which there is no memory below the limits.
    ///
    /// - Returns: `nil` if no reserve has room for it.
    @inline(never)
    mutating func roomInReserve(
        for request: borrowing Request, _ row: Int, _ need: ReserveNeed, ownersClaim: ReserveClaim?,
        of index: ShardIndex, session: SessionIndex, now: Moment, using services: inout LoopServices
    ) -> (room: Room, memory: ScriptTerms.Memory)? {
        let (machine, stamp) = (shards[index].ownedMachine, shards[index].appliedStamp)
        guard hasReserve(index, services),
            let demand = services.executor.reserveDemand(
                of: row, request, on: machine,
                standing: { machine.standing(of: $0, in: need.database, now: stamp) })
        else { return nil }
        var claims = services.connections[session].requeueCredit.claims(for: demand, now: now.boot)
        if let ownersClaim { claims.insert(ownersClaim, at: 0) }
        if services.settings.fault == .producersUseReserve {
            claims = [ReserveClaim(.whole, needsBacklog: true)]
        }
        for claim in claims {
            let taken =
                claim.depth == .share
                ? taken(by: demand.keys, in: need.database, of: index, services) : .init()
            guard let room = room(for: claim, taken, need, of: index, now: now, services) else {
                continue
            }
            guard room == .there else { return (room, claim.memory) }
            charge(need, to: demand.keys, of: index, now: now)
            if let credit = claim.credit, ownersClaim?.credit == nil {
                services.connections[session].requeueCredit.spend(credit, now: now.boot)
            }
            return (room, claim.memory)
        }
        return nil
    }

    /// Answers a `room` step for the keys in `list`, when there is no memory below the limits.
    ///
    /// - Returns: `nil` if no reserve has room.
    @inline(never)
    mutating func reportReserve(
        on list: Span<UInt8>, _ need: ReserveNeed, of index: ShardIndex, now: Moment,
        _ services: borrowing LoopServices
    ) -> OwnersReserve? {
        func room(for claim: ReserveClaim, _ taken: ReserveShares.Taken = .init()) -> Room? {
            self.room(for: claim, taken, need, of: index, now: now, services)
        }
        guard hasReserve(index, services), let names = NameList(encoded: list),
            let whole = room(for: ReserveClaim(.whole))
        else { return nil }
        guard whole == .there else { return .coming }
        let hasBacklog = room(for: ReserveClaim(.whole, needsBacklog: true)) != nil
        let hasFirstHalf = room(for: ReserveClaim(.firstHalf)) != nil
        let hasMost = room(for: ReserveClaim(.most)) != nil
        var keys: [[UInt8]] = []
        names.visit { keys.append([UInt8](copying: $0)) }
        var reports: [ReserveReport] = []
        for key in keys {
            let hasShare =
                hasFirstHalf
                || room(
                    for: ReserveClaim(.share),
                    taken(by: [key], in: need.database, of: index, services)) != nil
            let standing = shards[index].ownedMachine.standing(
                of: key.span, in: need.database, now: shards[index].appliedStamp)
            reports.append(
                ReserveReport(
                    standing, hasBacklog: hasBacklog, hasFirstHalf: hasFirstHalf,
                    hasShare: hasShare, hasMost: hasMost
                ))
        }
        charge(need, to: keys, of: index, now: now)
        memory.awaitedGrowth += need.byteCount
        return .there(reports)
    }

    private func hasReserve(_ index: ShardIndex, _ services: borrowing LoopServices) -> Bool {
        shards[index].view.featureVersion >= FeatureVersion.queueReserve
            && services.settings.fault != .reserveStaysClosed
    }

    /// - Returns: `nil` if a reserve lacks room.
    private func room(
        for claim: ReserveClaim, _ taken: ReserveShares.Taken, _ need: ReserveNeed,
        of index: ShardIndex, now: Moment, _ services: borrowing LoopServices
    ) -> Room? {
        let byteCount = need.byteCount
        var left = Int.max
        if let quota = shards[index].local.memory.databases[need.database],
            quota.allowance.limit > 0
        {
            let used = shards[index].ownedMachine.memoryByteCount(of: need.database)
            let free = max(
                quota.allowance.left(used: used),
                quota.queueReserve.room(used: used).free(
                    for: claim, taken: max(taken.onShard, quota.queueReserve.keptByteCount)))
            guard byteCount < free else { return nil }
            left = free - quota.coming.total
        }
        let onNodes = roomOnNodes(
            for: byteCount, growth: need.growth, of: index,
            patience: services.settings.memoryPatienceMilliseconds, now: now)
        if onNodes == .lacking {
            let onNode = max(taken.onNode, memory.queueReserve.keptByteCount)
            let peers = memory.peerReserves.room(
                for: claim, taken: onNode, on: followers(lacking: need, of: index, now: now))
            let obtainable = memory.reserveRoom.free(for: claim, taken: onNode)
            guard byteCount < min(max(memory.left, obtainable), peers.reported) else { return nil }
            let own = max(memory.left, obtainable - memory.node.garbage)
            left = min(left, own - memory.awaitedGrowth, peers.left)
        }
        return byteCount < left && onNodes != .coming ? .there : .coming
    }

    private func followers(lacking need: ReserveNeed, of index: ShardIndex, now: Moment) -> [NodeID]
    {
        shards[index].raft.followerNodes(
            withMemoryBelow: need.byteCount + memory.awaitedGrowth + 1, now: now)
    }

    /// Counts a write against the followers' reports, its quota, and the shares of its keys.
    private mutating func charge(
        _ need: ReserveNeed, to keys: [[UInt8]], of index: ShardIndex, now: Moment
    ) {
        let (local, machine) = (shards[index].local, shards[index].ownedMachine)
        memory.peerReserves.spend(need.byteCount, on: followers(lacking: need, of: index, now: now))
        if local.memory.databases[need.database]?.allowance.limit ?? 0 > 0 {
            local.memory.databases[need.database]?.coming.add(need.byteCount)
        }
        local.memory.reserveShares.charge(
            need.byteCount, to: keys, in: need.database, operation: shards[index].lastOperation + 1
        ) { machine.storedByteCount(of: $0, in: need.database) }
    }

    private func taken(
        by keys: [[UInt8]], in database: DatabaseID, of index: ShardIndex,
        _ services: borrowing LoopServices
    ) -> ReserveShares.Taken {
        let (rules, node) = (shards[index].ownedMachine.spreadRules, services.settings.nodeID)
        let shardCount = services.cluster.metadata.shards.values.count {
            $0.replica(on: node) != nil
        }
        return shards[index].local.memory.reserveShares.taken(by: keys, in: database) { key in
            database.isSharded
                || database == SpreadRules.database && rules.placement(of: key) != .home
                ? max(1, shardCount) : 1
        }
    }

    /// Updates the shard's ``ReserveShares`` while memory is counted.
    @inline(never)
    func measureShares(of index: ShardIndex, on machine: StateMachine, now: Moment) {
        let isNodeFull =
            memory.left <= 0
            || !shards[index].raft.followerNodes(withMemoryBelow: 1, now: now).isEmpty
        let isLeader = shards[index].isLeader
        var shares = exchange(&shards[index].local.memory.reserveShares, with: ReserveShares())
        shares.measure(through: shards[index].resolvedOperation) { database in
            isLeader && (isNodeFull || machine.quota(of: database)?.free == 0)
        } size: { key, database in
            let standing = machine.standing(of: key, in: database, now: .min)
            return (machine.storedByteCount(of: key, in: database), standing.isLong)
        }
        shards[index].local.memory.reserveShares = shares
    }

    /// Whether a write above the limit may still be admitted, as far as this event loop knows.
    package var mayHaveReserve: Bool { memory.queueReserve.isOpen || memory.peerReserves.isAnyOpen }

    /// The reply to a write that is refused for memory. While a reserve is open, commands are not refused as they are queued,
    /// so `EXEC` gets their `-OOM`, by which libraries recognize the cause.
    package func memoryRefusal(_ error: CommandError, cause: CommandError = .outOfMemory)
        -> CommandError
    {
        mayHaveReserve ? cause : error
    }

    /// Opens or closes the node's reserve and reports it, after memory has been counted.
    mutating func watchReserve(now: Moment, using services: inout LoopServices) {
        let used = memory.node.used
        memory.queueReserve.measure(
            limit: memory.limit, used: used - memory.node.garbage,
            hasBacklog: memory.node.hasBacklog, now: now.boot)
        memory.peerReserves.removeOutdated(now: now.boot)
        if services.settings.loopIndex == 0,
            memory.drainWatch.isReleaseDue(
                used: used, hasLongQueue: memory.node.hasBacklog, now: now.boot)
        {
            services.outbox.releaseFreeMemory()
        }
        // Whichever replica leads next must know of it before this node is full.
        let isInUse =
            memory.queueReserve.isOpen
            ? used > memory.limit / 2 : memory.limit > 0 && memory.obtainable < memory.limit / 8
        services.creditsTakenJobs =
            isInUse || memory.rules.hasQuota || !memory.peerReserves.isEmpty
            || services.cluster.hasHadRules && services.cluster.hasUnrelatedNodes
        let report = memory.peerReserves.takeDueReport(isInUse: isInUse, now: now.boot)
        guard report.isDue else { return }
        for index in roster.due(orAll: report.includesSleepers)
        where shards[index].kind == .shard
            && shards[index].featureVersion >= FeatureVersion.queueReserve
        {
            let isKnown =
                memory.queueReserve.isOpen
                || shards[index].featureVersion >= FeatureVersion.namelessReserve
            let room = isInUse && isKnown ? memory.reserveRoom : QueueReserve.Room()
            for member in shards[index].raft.configuration.members
            where member.node != services.settings.nodeID {
                send(
                    .queueReserve(room), of: index, to: member.node, over: .consensus,
                    using: &services)
            }
        }
    }

    // MARK: Operators

    /// The node's reserve; 0 while it is closed.
    package var queueReserveByteCount: Int { memory.queueReserve.byteCount }

    /// The longest queue of this event loop's replicas, once half of `maxmemory` or of its quota is used.
    package var longestQueue: (database: DatabaseID, queue: LongQueue)? {
        backlogShard.flatMap { shards[$0].local.memory.longestQueue }
    }

    /// The quota of the ``longestQueue``'s database on its shard.
    package var backlogQuota: (used: Int, limit: Int)? {
        backlogShard.flatMap { queueQuota(of: $0) }
    }

    private var backlogShard: ShardIndex? {
        let isHalfFull = memory.limit > 0 && memory.node.used >= memory.limit / 2
        var longest: (index: ShardIndex, count: Int)?
        for index in shards.indices where !shards[index].isRetired {
            guard let count = shards[index].local.memory.longestQueue?.queue.count,
                count > longest?.count ?? 0,
                isHalfFull || queueQuota(of: index).map({ $0.used >= $0.limit / 2 }) == true
            else { continue }
            longest = (index, count)
        }
        return longest?.index
    }

    private func queueQuota(of index: ShardIndex) -> (used: Int, limit: Int)? {
        guard let database = shards[index].local.memory.longestQueue?.database,
            let machine = shards[index].machine, let quota = machine.quota(of: database)
        else { return nil }
        return (machine.memoryByteCount(of: database), quota.limit)
    }
}

extension ClusterView {
    /// Whether some node has no replica of a shard, whose leader then doesn't hear when that node is full.
    fileprivate var hasUnrelatedNodes: Bool {
        metadata.shards.values.first.map { $0.replicas.count < metadata.nodes.count } ?? false
    }
}
