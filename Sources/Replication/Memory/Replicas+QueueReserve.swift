import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Admits writes to the ``QueueReserve``s of a shard's nodes and of its quota.
extension Replicas {
    /// Decides about a write for which there is no memory below the limits. This node must lead the shard.
    ///
    /// - Returns: `nil` if no reserve has room for it.
    @inline(never)
    mutating func roomInReserve(
        for request: borrowing Request, _ row: Int, byteCount: Int, growth: Int,
        in database: DatabaseID, of index: ShardIndex, session: SessionIndex, now: Moment,
        using services: inout LoopServices
    ) -> (room: Room, memory: ScriptTerms.Memory)? {
        guard shards[index].view.featureVersion >= FeatureVersion.queueReserve,
            mayHaveReserve || shards[index].local.memory.hasQuota,
            services.settings.fault != .reserveStaysClosed,
            let (claim, talliesScripts) = services.executor.reserveClaim(
                of: row, request, on: shards[index].ownedMachine, in: database,
                now: shards[index].appliedStamp)
        else { return nil }
        let patience = services.settings.memoryPatienceMilliseconds
        func room(for claim: ReserveClaim) -> Room? {
            self.room(
                for: claim, byteCount: byteCount, growth: growth, in: database, of: index,
                patience: patience, now: now)
        }
        if services.settings.fault == .producersUseReserve {
            return room(for: .worker).map { ($0, .available) }
        }
        if claim != .producer, let room = room(for: claim) {
            return (room, talliesScripts ? .reserve : .available)
        }
        // A job that the connection has taken may go to a short queue too.
        if claim == .producer
            || claim == .other && talliesScripts && services.executor.mayAddJob(row, request)
        {
            let isLong = claim == .producer
            guard
                services.connections[session].requeueCredit.allowsPush(
                    toLongQueue: isLong, now: now.boot),
                let room = room(for: .worker)
            else { return nil }
            if room == .there {
                services.connections[session].requeueCredit.notePush(
                    toLongQueue: isLong, now: now.boot)
            }
            return (room, .reserve)
        }
        // A script may still prove to be a worker's.
        guard claim == .other, talliesScripts, services.executor.memoryError(row, request) == nil,
            services.executor.table.rows[row].mayRunScript
        else { return nil }
        return room(for: .worker).map { ($0, .workersReserve) }
    }

    /// Gives a connection credit for the jobs that its admitted write takes without blocking.
    @inline(never)
    func noteTakenJobs(
        _ request: borrowing Request, _ row: Int, of session: SessionIndex, now: Moment,
        _ services: inout LoopServices
    ) {
        if services.executor.takesScheduledJobs(row, request) {
            services.connections[session].requeueCredit.noteScheduledJobs(now: now.boot)
        } else if services.executor.takesJob(row) {
            services.connections[session].requeueCredit.notePop()
        }
    }

    private mutating func room(
        for claim: ReserveClaim, byteCount: Int, growth: Int, in database: DatabaseID,
        of index: ShardIndex, patience: Int, now: Moment
    ) -> Room? {
        let local = shards[index].local
        var (free, left) = (Int.max, Int.max)
        let quota = local.memory.databases[database].flatMap { $0.allowance.limit > 0 ? $0 : nil }
        if let quota {
            let used = shards[index].ownedMachine.memoryByteCount(of: database)
            free = max(quota.allowance.left(used: used), quota.queueReserve.room(used: used)[claim])
            left = free - quota.coming.total
        }
        guard byteCount < free else { return nil }
        var fullNodes: [NodeID] = []
        let onNodes = roomOnNodes(
            for: byteCount, growth: growth, of: index, patience: patience, now: now)
        if onNodes == .lacking {
            fullNodes = shards[index].raft.followerNodes(
                withMemoryBelow: byteCount + memory.awaitedGrowth + 1, now: now)
            let peers = memory.peerReserves.room(for: claim, on: fullNodes)
            let own = max(memory.left, memory.reserveRoom[claim])
            guard byteCount < min(own, peers.reported) else { return nil }
            left = min(left, own - memory.awaitedGrowth, peers.left)
        }
        guard byteCount < left, onNodes != .coming else { return .coming }
        memory.peerReserves.spend(byteCount, on: fullNodes)
        if quota != nil { local.memory.databases[database]?.coming.add(byteCount) }
        return .there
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
        let isInUse = memory.queueReserve.isOpen && used > memory.limit / 2
        let report = memory.peerReserves.takeDueReport(isInUse: isInUse, now: now.boot)
        guard report.isDue else { return }
        let room = isInUse ? memory.reserveRoom : QueueReserve.Room()
        for index in roster.due(orAll: report.includesSleepers)
        where shards[index].kind == .shard
            && shards[index].featureVersion >= FeatureVersion.queueReserve
        {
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
