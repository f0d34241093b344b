import Commands
import Consensus
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState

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
    }

    /// Not private: Swift 6.3 would fail to link its metadata into the targets that own a ``LoopCore``.
    struct Follower {
        var queue: ReadIndexQueue<Waiter>
        /// Of the unanswered requests.
        var term = Term.zero
    }

    private let addressOnly = OwnedAddressOnly()
    private var followers = TypedArray<ShardIndex, Follower>()
    /// Includes all followers whose queues aren't idle.
    private var active: [ShardIndex] = []
    /// Set while a session's input is executed at a read index.
    private var grant: (session: SessionIndex, shard: ShardIndex, clock: Int64)?
    var accesses = KeyAccesses()

    var isIdle: Bool { active.isEmpty }

    // MARK: Waiting

    /// Suspends a session until there is a read index, if a follower can serve the first request of its input.
    @inline(always)
    mutating func suspend(
        _ index: SessionIndex, before input: Span<UInt8>, now: Moment,
        _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) -> Bool {
        let database = services.connections[index].database
        guard let shard = follower(of: database, replicas) else { return false }
        return suspend(index, before: input, on: shard, now: now, &services)
    }

    /// The follower of a numbered database, unless input is being executed at a read index.
    @inline(always)
    func follower(of database: DatabaseID, _ replicas: borrowing Replicas) -> ShardIndex? {
        guard let slot = database.slot, let shard = replicas.shard(of: slot),
            !replicas.shards[shard].isLeader, grant == nil,
            replicas.shards[shard].level >= ApplyLevel.followerReads
        else { return nil }
        return shard
    }

    @inline(never)
    private mutating func suspend(
        _ index: SessionIndex, before input: Span<UInt8>, on shard: ShardIndex, now: Moment,
        _ services: inout LoopServices
    ) -> Bool {
        guard services.settings.raft.servesFollowerReads, services.connections[index].isOrdinary,
            services.connections[index].isStandaloneClient,
            services.connections[index].hasNoPendingReplies,
            // A read index could be older than what the same pipeline has read from another shard.
            !services.cluster.spreads(services.connections[index].database),
            !services.connections[index].hasInputEnded,
            !services.connections[index].transaction.isExecuting,
            services.connections.replyWaitReason(of: index) == nil,
            Self.beginsWithPlainRead(input, of: index, &services)
        else { return false }
        guard services.connections[index].skippedFollowerReadCount == 0 else {
            services.connections[index].skippedFollowerReadCount -= 1
            return false
        }
        guard add(index, to: shard, now: now, services) else { return false }
        services.connections[index].partial = PartialRequest()
        services.connections[index].waitReason = .readIndex
        return true
    }

    private static func beginsWithPlainRead(
        _ input: Span<UInt8>, of index: SessionIndex, _ services: inout LoopServices
    ) -> Bool {
        if services.connections[index].firstRequest.isKept,
            case let row = Int(services.connections[index].firstRequest.hints.row), row >= 0,
            services.executor.table.rows[row].subcommands.isEmpty
        {
            return services.executor.table.rows[row].isPlainRead
        }
        // A request that arrives in many pieces must not be parsed from its start each time.
        let bytes = input.extracting(
            first: services.connections[index].partial.isEmpty ? 64 << 10 : 512)
        var frame = RequestFrame()
        guard
            case .complete(let byteCount)? = try? services.connections.parser(for: index).parse(
                bytes, into: &frame)
        else { return false }
        let request = Request(bytes: bytes.extracting(first: byteCount), frame: frame)
        var hints = RequestHints()
        services.executor.classify(
            request, byteLimit: services.settings.limits.writeByteCount, &hints)
        if byteCount <= arrivalByteLimit, services.connections[index].partial.isEmpty {
            services.connections[index].firstRequest.keep(request, hints)
        }
        if hints.path.isSimple { return hints.path == .read }
        guard let row = services.executor.table.find(request) else { return false }
        return services.executor.table.rows[row].isPlainRead
    }

    /// A waiting session has received more input. That needs a read index of its own, which is requested without delay.
    mutating func noteInput(
        of index: SessionIndex, now: Moment, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) {
        guard let slot = services.connections[index].database.slot,
            let shard = replicas.shard(of: slot)
        else { return }
        _ = add(index, to: shard, now: now, services)
    }

    private mutating func add(
        _ index: SessionIndex, to shard: ShardIndex, now: Moment, _ services: borrowing LoopServices
    ) -> Bool {
        while followers.endIndex <= shard {
            followers.append(
                Follower(queue: ReadIndexQueue(seed: services.outbox.ownAddress.incarnation)))
        }
        if !active.contains(shard) { active.append(shard) }
        let waiter = Waiter(
            session: services.connections.reference(to: index),
            receivedByteCount: services.connections[index].receivedByteCount,
            nextReply: services.connections[index].replies.next)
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
            services.statistics.readIndexRequests += 1
            services.outbox.send(
                RaftMessage(
                    group: replicas.shards[shard].group,
                    from: Member(
                        replica: replicas.shards[shard].replica, node: services.settings.nodeID),
                    to: leader, term: followers[shard].term, body: .readIndexRequest(number: number)
                ))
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
        now: Moment, _ replicas: inout Replicas, _ services: inout LoopServices
    ) -> (session: SessionIndex, byteCount: Int)? {
        for shard in active {
            if hasFailed(shard, now: now, replicas, services) {
                followers[shard].queue.fail(now: now.boot)
            }
            while let waiter = followers[shard].queue.takeFailed() {
                guard let index = Self.session(of: waiter, services) else { continue }
                services.connections[index].waitReason = nil
                return (index, .max)
            }
            while let clock = followers[shard].queue.readIndex?.clock, !services.isTurnSpent,
                let waiter = followers[shard].queue.takeCovered()
            {
                guard let index = Self.session(of: waiter, services) else { continue }
                let laterByteCount =
                    services.connections[index].receivedByteCount - waiter.receivedByteCount
                guard services.connections[index].input.count > laterByteCount else { continue }
                services.connections[index].waitReason = nil
                grant = (index, shard, clock)
                return (index, services.connections[index].input.count - laterByteCount)
            }
            replicas.shards[shard].applyLimit = followers[shard].queue.readIndex?.index
        }
        return nil
    }

    mutating func finish(_ services: inout LoopServices) {
        // A pipeline that was partly forwarded took two round trips. The client's next ones are probably alike.
        guard let index = grant.take()?.session else { return }
        let awaitsLeader =
            if case .leader? = services.connections[index].waitReason { true } else { false }
        if awaitsLeader || !services.connections[index].hasNoPendingReplies {
            services.connections[index].skippedFollowerReadCount = 15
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
    func clock(of shard: ShardIndex, for session: SessionIndex) -> Int64? {
        guard let grant, grant.session == session, grant.shard == shard else { return nil }
        return grant.clock
    }

    /// Answers a read that would otherwise be forwarded, if its session has a read index.
    @inline(never)
    mutating func serve(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        for requester: Requester, _ replicas: inout Replicas, _ services: inout LoopServices
    ) -> Bool {
        // `OBJECT IDLETIME` must know of the client's own reads.
        if services.executor.table.rows[row].differsByReplica {
            accesses.report(replicas, &services)
        }
        guard let shard = replicas.shard(of: location.slot),
            let clock = clock(of: shard, for: requester.session),
            services.executor.table.rows[row].isPlainRead, !location.database.isSharded,
            services.connections[requester.session].hasNoPendingReplies
        else { return false }
        var reader = PlainReader(for: requester.session, services)
        guard let machine = reader.select(shard, present: clock, replicas) else { return false }
        let command = PlainReader.Command(row, services)
        let reply = services.connections.beginReply(to: requester)
        guard reader.run(request, command, at: location, on: machine, &services) else {
            services.connections.cancelReply(reply)
            return false
        }
        services.endReply(reply)
        services.statistics.followerReads += 1
        guard reader.usedKeyCount > 1 else {
            accesses.add(reader.usedKeyHash, in: location.database)
            return true
        }
        for position in services.executor.table.rows[row].keys.indices(in: request) ?? [] {
            let key = machine.prefetchTable(of: request[position], at: location)
            accesses.add(key.hash, in: location.database)
        }
        return true
    }
}
