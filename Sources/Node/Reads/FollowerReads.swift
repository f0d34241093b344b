import Consensus
import DequeModule
import Forwarding
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// Serves standalone clients' reads of numbered databases from this event loop's followers (docs/internals/consensus.md).
///
/// Input that begins with a read waits, unused, for a read index. It is then executed while the replica is at *exactly* that index,
/// so each reply is the one that the leader would have given. In every other case the input is forwarded.
struct FollowerReads: ~Copyable {
    /// A session's input, up to a position.
    struct Waiter {
        var session: SessionReference
        var receivedByteCount: Int
        /// If this changes, the session may have written something that the read index lacks.
        var nextReply: UInt64
        /// If this changes, the session may have read from another shard after the read index was taken.
        var usedByteCount: Int
    }

    /// Not private: Swift 6.3 would fail to link its metadata into the targets that own a ``LoopCore``.
    struct Follower {
        /// `nil` stands for the next of ``jobs``.
        var queue: ReadIndexQueue<Waiter?>
        /// Of the unanswered requests.
        var term = Term.zero
        var jobs = Deque<Job>()
    }

    /// What waits for a read index besides a session's input.
    enum Job {
        case batch(IncomingBatch)
        /// A number of ``SpreadReads``.
        case spreadRead(UInt64)
    }

    /// How often a client's input is forwarded after a follower could serve only a part of it.
    static var skipCount: UInt8 { 15 }

    private let addressOnly = OwnedAddressOnly()
    private var followers = TypedArray<ShardIndex, Follower>()
    /// Includes all followers whose queues aren't idle.
    private var active: [ShardIndex] = []
    /// Set while a session's input is executed at a read index, or on a follower that is fresh enough.
    private var grant: (session: SessionIndex, shard: ShardIndex, clock: Int64, isStale: Bool)?
    /// Whether the read index can't be used in database 0, where it could reorder reads of different shards.
    private var isGrantOutdated = false
    var accesses = KeyAccesses()

    var isIdle: Bool { active.isEmpty }
    var isServing: Bool { grant != nil }

    // MARK: Waiting

    /// The follower of a numbered database, unless input is being executed at a read index.
    @inline(always)
    func follower(of database: DatabaseID, _ replicas: borrowing Replicas) -> ShardIndex? {
        guard let slot = database.slot else { return nil }
        return follower(of: slot, replicas)
    }

    @inline(always)
    func follower(of slot: SlotID, _ replicas: borrowing Replicas) -> ShardIndex? {
        guard let shard = replicas.shard(of: slot),
            !replicas.shards[shard].isLeader, grant == nil,
            replicas.shards[shard].featureVersion >= FeatureVersion.followerReads
        else { return nil }
        return shard
    }

    /// Suspends a session until there is a read index, unless the follower has failed to get the last one.
    @inline(always)
    mutating func suspend(
        _ index: SessionIndex, byteCount: Int, on shard: ShardIndex, now: Moment,
        _ services: inout LoopServices
    ) -> Bool {
        guard add(Self.waiter(index, byteCount: byteCount, services), to: shard, now: now, services)
        else { return false }
        // The rules may change meanwhile.
        services.connections[index].firstRequest.setSlot(nil)
        services.connections[index].partial = PartialRequest()
        services.connections[index].waitReason = .readIndex
        return true
    }

    /// A waiting session has received more input. That needs a read index of its own, which is requested without delay.
    mutating func noteInput(
        of index: SessionIndex, now: Moment, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) {
        guard let slot = services.connections[index].database.slot,
            let shard = replicas.shard(of: slot),
            !services.cluster.routesByRules(services.connections[index].database)
        else { return }
        let byteCount = services.connections[index].input.count
        _ = add(Self.waiter(index, byteCount: byteCount, services), to: shard, now: now, services)
    }

    /// Keeps a batch until there is a read index, or refuses it.
    mutating func add(
        _ batch: IncomingBatch, to shard: ShardIndex, now: Moment, _ services: inout LoopServices
    ) {
        guard add(nil, to: shard, now: now, services) else { return batch.refuse(&services) }
        followers[shard].jobs.append(.batch(batch))
    }

    /// The same for one of the ``SpreadReads``. Returns whether it is kept.
    mutating func add(
        spreadRead number: UInt64, to shard: ShardIndex, now: Moment,
        _ services: borrowing LoopServices
    ) -> Bool {
        guard add(nil, to: shard, now: now, services) else { return false }
        followers[shard].jobs.append(.spreadRead(number))
        return true
    }

    @inline(always)
    private static func waiter(
        _ index: SessionIndex, byteCount: Int, _ services: borrowing LoopServices
    ) -> Waiter {
        Waiter(
            session: services.connections.reference(to: index),
            receivedByteCount: services.connections[index].receivedByteCount,
            nextReply: services.connections[index].replies.next,
            usedByteCount: services.connections[index].receivedByteCount &- byteCount)
    }

    private mutating func add(
        _ waiter: Waiter?, to shard: ShardIndex, now: Moment, _ services: borrowing LoopServices
    ) -> Bool {
        while followers.endIndex <= shard {
            followers.append(
                Follower(queue: ReadIndexQueue(seed: services.outbox.ownAddress.incarnation)))
        }
        if !active.contains(shard) { active.append(shard) }
        return followers[shard].queue.add(waiter, now: now.boot)
    }

    /// Sends at most one request for each shard, at the end of the turn.
    mutating func sendRequests(
        now: Moment, _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) {
        for shard in active {
            guard !replicas.shards[shard].isLeader, let leader = replicas.shards[shard].raft.leader,
                let number = followers[shard].queue.takeRequest(now: now.boot)
            else { continue }
            followers[shard].term = replicas.shards[shard].raft.term
            replicas.requestReadIndex(number, of: shard, from: leader, using: &services)
        }
        for position in active.indices.reversed() where followers[active[position]].queue.isIdle {
            active.remove(at: position)
        }
    }

    /// Takes a response, before the turn's entries are applied.
    mutating func receive(
        _ readIndex: RaftMessage.ReadIndex?, number: UInt64, of group: GroupID, now: Moment,
        _ replicas: inout Replicas
    ) {
        guard let shard = replicas.shardIndexes[group], active.contains(shard) else { return }
        followers[shard].queue.receive(readIndex, number: number, now: now.boot)
        replicas.shards[shard].applyLimit = followers[shard].queue.readIndex?.index
    }

    // MARK: Serving

    /// Ends the wait of the next session. The caller executes `byteCount` bytes of its input, and then calls ``finish(_:)``.
    mutating func resumeNext(
        now: Moment, _ incoming: borrowing IncomingFlows, _ spreadReads: inout SpreadReads,
        _ replicas: inout Replicas, _ services: inout LoopServices
    ) -> (session: SessionIndex, byteCount: Int)? {
        for shard in active {
            if hasFailed(shard, now: now, replicas, services) {
                followers[shard].queue.fail(now: now.boot)
            }
            while let waiter = followers[shard].queue.takeFailed() {
                guard let waiter else {
                    runJob(
                        of: shard, clock: nil, now: now, incoming, &spreadReads, &replicas,
                        &services)
                    continue
                }
                guard let index = Self.session(of: waiter, services) else { continue }
                services.connections[index].waitReason = nil
                return (index, .max)
            }
            while let clock = followers[shard].queue.readIndex?.clock, !services.isTurnSpent,
                let waiter = followers[shard].queue.takeCovered()
            {
                guard let waiter else {
                    runJob(
                        of: shard, clock: clock, now: now, incoming, &spreadReads, &replicas,
                        &services)
                    continue
                }
                guard let index = Self.session(of: waiter, services) else { continue }
                let laterByteCount =
                    services.connections[index].receivedByteCount - waiter.receivedByteCount
                guard services.connections[index].input.count > laterByteCount else { continue }
                services.connections[index].waitReason = nil
                grant = (index, shard, clock, isStale: false)
                isGrantOutdated =
                    services.cluster.hasHadRules
                    && (waiter.usedByteCount != services.connections[index].usedByteCount
                        || replicas.shards[shard].ownedMachine.spreadRules.version
                            < services.cluster.spreadRules.version)
                return (index, services.connections[index].input.count - laterByteCount)
            }
            replicas.shards[shard].applyLimit = followers[shard].queue.readIndex?.index
        }
        return nil
    }

    /// Serves the shard's next job by the leader's `clock`, or refuses it without one.
    @inline(never)
    private mutating func runJob(
        of shard: ShardIndex, clock: Int64?, now: Moment, _ incoming: borrowing IncomingFlows,
        _ spreadReads: inout SpreadReads, _ replicas: inout Replicas, _ services: inout LoopServices
    ) {
        switch followers[shard].jobs.removeFirst() {
        case .batch(let batch):
            // Its sender may have restarted meanwhile.
            guard incoming.isCurrent(batch.sender) else { return }
            guard let clock else { return batch.refuse(&services) }
            batch.serve(on: (shard, clock), &accesses, now: now, &replicas, &services)
        case .spreadRead(let number):
            guard let clock else { return spreadReads.fail(number) }
            services.statistics.followerReads += 1
            spreadReads.serve(number, on: shard, clock: clock, &accesses, replicas, &services)
        }
    }

    /// Lets a session read from a follower that ``StaleReads`` has found fresh enough, until ``endStaleReads()``.
    mutating func admit(
        _ index: SessionIndex, to shard: ShardIndex, now: Moment, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) {
        // With the present time, a key is not served after its deadline.
        grant = (index, shard, replicas.shards[shard].stamp(now: now), isStale: true)
        isGrantOutdated =
            services.cluster.hasHadRules
            && replicas.shards[shard].ownedMachine.spreadRules.version
                < services.cluster.spreadRules.version
    }

    /// Called before any request that is not a plain read. A write on a fast path needs no call: it either leaves a reply
    /// pending, or goes through ``noteRequest(to:)``.
    @inline(always)
    mutating func endStaleReads() {
        if grant?.isStale == true { grant = nil }
    }

    /// A request in database 0 goes to `shard`. Another shard's reply may be newer than the read index.
    mutating func noteRequest(to shard: ShardIndex?) {
        if shard != grant?.shard { isGrantOutdated = true }
    }

    mutating func finish(_ services: inout LoopServices) {
        // A pipeline that was partly forwarded took two round trips. The client's next ones are probably alike.
        guard let index = grant.take()?.session else { return }
        let awaitsLeader =
            if case .leader? = services.connections[index].waitReason { true } else { false }
        if awaitsLeader || !services.connections[index].hasNoPendingReplies {
            services.connections[index].skippedFollowerReadCount = Self.skipCount
        }
    }

    private func hasFailed(
        _ shard: ShardIndex, now: Moment, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Bool {
        if replicas.shards[shard].isLeader || replicas.shards[shard].isRetired
            || replicas.shards[shard].raft.leader == nil
        {
            return true
        }
        if let since = followers[shard].queue.waitsSince,
            followers[shard].term != replicas.shards[shard].raft.term
                || now.boot.milliseconds(since: since) >= 2
                    * services.settings.raft.heartbeatMilliseconds
        {
            return true
        }
        guard let readIndex = followers[shard].queue.readIndex else { return false }
        guard replicas.isBetweenEntries(shard),
            replicas.shards[shard].appliedTerm == readIndex.entryTerm
        else { return true }
        return switch services.settings.fault {
        case .followerAheadOfLeader: replicas.shards[shard].appliedIndex < readIndex.index
        case .followerBehindReadIndex: replicas.shards[shard].appliedIndex > readIndex.index
        default: replicas.shards[shard].appliedIndex != readIndex.index
        }
    }

    private static func session(of waiter: Waiter, _ services: borrowing LoopServices)
        -> SessionIndex?
    {
        guard let index = services.connections.session(waiter.session),
            services.connections[index].waitReason == .readIndex,
            services.connections[index].replies.next == waiter.nextReply
        else { return nil }
        return index
    }

    /// The leader's clock, if the session may read from this follower now.
    @inline(always)
    func clock(of shard: ShardIndex, in database: DatabaseID, for session: SessionIndex) -> Int64? {
        guard let grant, grant.session == session, grant.shard == shard,
            !isGrantOutdated || database != .whole(0)
        else { return nil }
        return grant.clock
    }

    /// Answers a read that would otherwise be forwarded, if its session has a read index.
    @inline(never)
    mutating func serve(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        for requester: Requester, _ replicas: inout Replicas, _ services: inout LoopServices
    ) -> Bool {
        // `OBJECT IDLETIME` must know of the client's own reads. No simple command needs them, and the fast paths report none.
        if services.executor.table.rows[row].differsByReplica,
            !services.executor.table.rows[row].isSimple
        {
            accesses.report(replicas, &services)
        }
        guard let shard = replicas.shard(of: location.slot),
            let clock = clock(of: shard, in: location.database, for: requester.session),
            services.executor.table.rows[row].isPlainRead, !location.database.isSharded,
            services.connections[requester.session].hasNoPendingReplies,
            !services.connections.budget.holdsReplies
        else { return false }
        var reader = PlainReader(for: requester.session, services)
        guard let machine = reader.select(shard, in: location.database, present: clock, replicas)
        else { return false }
        let command = PlainReader.Command(row, services)
        let reply = services.connections.beginReply(to: requester)
        guard reader.run(request, command, at: location, on: machine, &services) else {
            services.connections.cancelReply(reply)
            return false
        }
        services.endReply(reply)
        services.statistics.followerReads += 1
        accesses.add(keysOf: request, row, at: location, reader, machine, services)
        return true
    }
}
