import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// A client's command that runs as one or more rounds of subrequests.
package struct FanOut {
    /// The client's request, where the command may have to be planned again.
    package enum Retry {
        /// The command must reach every shard, and was planned for so many.
        case afterShardSplit([UInt8], shardCount: Int, in: DatabaseID = .sharded)
        /// The key may turn out not to hold the sharded stream that the command was planned for.
        case asOrdinaryKey([UInt8], keyIndex: Int, at: KeyLocation)
        /// The command must find each spread key on exactly one shard.
        indirect case whileKeysMove(SpreadSweep)
        /// The keys of a read-only transaction may change between its owners' replies.
        indirect case afterConflict(ValidatedRead)
        /// The command is wrapped in a transaction, which its keys may rule out.
        indirect case asTransaction(MultiKeyCommand)
        /// The shard may refuse a `SORT` whose patterns name keys of other shards.
        indirect case keyByKey(AtomicSort)
        /// The value that is read first goes to another database.
        indirect case inOtherDatabase(DatabaseCopy)
    }

    let ticket: ReplyTicket
    /// The command's row in the ``DispatchTable``.
    let row: Int
    private var retry: Retry?
    /// The current round's carrier. If there are several, each has one blocking subrequest and the first reply wins.
    package internal(set) var carriers: [SessionReference] = []
    var merger = ReplyMerger.same
    private(set) var reusesCarrier = false
    /// How long the subrequests have taken on this event loop.
    var nanoseconds: UInt64 = 0

    package init(_ ticket: ReplyTicket, row: Int, retry: Retry? = nil) {
        (self.ticket, self.row, self.retry) = (ticket, row, retry)
    }

    /// For the rest of a command that is counted already.
    init(uncounted ticket: ReplyTicket, retry: Retry? = nil, _ services: borrowing LoopServices) {
        let name = PartitionFlush.listing(at: SlotID(0)).words[0]
        guard let row = services.executor.table.partitionRow(name.span) else {
            preconditionFailure("the listing of sharded streams has no row")
        }
        self.init(ticket, row: row, retry: retry)
    }

    var client: SessionReference { ticket.session }

    /// Whether it has many rounds that only read, and may therefore end with its client.
    var endsWithClient: Bool {
        switch retry {
        case .afterConflict: true
        case .keyByKey(let sort): !sort.hasFences
        case .asTransaction(let command): command.isValidatedRead
        case .afterShardSplit, .asOrdinaryKey, .whileKeysMove, .inOtherDatabase, nil: false
        }
    }

    /// The database of the subrequests of a ``PartitionStep``.
    var database: DatabaseID {
        switch retry {
        case .afterShardSplit(_, _, let database): database
        case .asOrdinaryKey(_, _, let location): location.database
        case .whileKeysMove, .afterConflict, .asTransaction, .keyByKey: .whole(0)
        case .inOtherDatabase, nil: .sharded
        }
    }

    func plan(_ parts: [PartitionRequest], _ merger: ReplyMerger, _ cluster: borrowing ClusterView)
        -> ScatterPlan
    {
        var parts = parts
        for index in parts.indices where parts[index].isForName {
            let name = parts[index].words[1]
            parts[index].slot = cluster.slot(of: name.span, in: database)
        }
        return ScatterPlan(parts, in: database, merger)
    }

    /// Makes `plan` the current round, and its subrequests the carrier's input.
    mutating func load(
        _ plan: ScatterPlan, into carrier: SessionIndex, using services: inout LoopServices
    ) -> SessionReference {
        (merger, reusesCarrier) = (plan.merger, plan.reusesCarrier)
        let version: RESPVersion = if case .step = merger { .three } else { ticket.version }
        configure(carrier, version: version, using: &services)
        services.connections[carrier].input = plan.requests
        services.connections[carrier].receivedByteCount &+= plan.requests.count
        services.connections[carrier].begin(subrequestsAt: plan.locations)
        return services.connections.reference(to: carrier)
    }

    /// Subrequests count as uses of their keys if the client's requests do.
    func configure(
        _ carrier: SessionIndex, version: RESPVersion, using services: inout LoopServices
    ) {
        let touchesKeys = services.touchesKeys(services.connections.session(client))
        services.connections[carrier].touchesKeys = touchesKeys
        services.connections[carrier].version = version
    }

    /// Marks the client as blocked, so that its disconnect is noticed.
    func noteBlocked(using services: inout LoopServices) {
        guard let index = services.connections.session(client) else { return }
        services.connections.noteWaiting(index, for: ticket.sequence, into: &services.outbox)
    }

    // MARK: Replies

    /// Writes the client's reply and counts the command.
    package func answer(using services: inout LoopServices, _ write: (inout ReplyWriter) -> Void) {
        let reply = services.connections.beginReply(ticket)
        let errorCount = services.connections.writer.errorCount
        write(&services.connections.writer)
        services.executor.calls.executed(
            row, failed: services.connections.writer.errorCount != errorCount,
            inSubrequests: nanoseconds &+ services.executor.calls.executedSubrequest())
        services.endReply(reply)
    }

    func answer(merging replies: SubrequestReplies, using services: inout LoopServices) {
        if case .watch(let groups) = merger, replies.error(isWrite: false) == nil,
            let index = services.connections.session(client)
        {
            for ((keys, location), answer) in zip(groups, replies.strings) {
                services.connections[index].transaction.watch(keys, at: location, answer.span)
            }
            services.connections.recount(index)
        }
        answer(using: &services) { merger.write(replies, into: &$0) }
    }

    /// Concludes a fan-out that ``ScatterGather/cancelBlocked(of:)`` has returned.
    package consuming func unblock(_ ending: WaitEnding, using services: inout LoopServices) {
        nanoseconds = 0
        switch ending {
        case .gone: services.withdraw(ticket)
        case .error: answer(using: &services) { $0.error(CommandError.unblockedByClient.text) }
        case .timeOut, .nextTurn: answer(using: &services) { $0.nullArray() }
        }
    }

    // MARK: Retries

    /// What follows a round of a command that has a ``RoundStep``; `nil` for any other.
    mutating func step(
        after replies: SubrequestReplies, now: Instant, using services: inout LoopServices
    ) -> RoundStep? {
        // With another reference left in `retry`, each round would copy all that the earlier ones have gathered.
        switch retry.take() {
        case .afterConflict(var read):
            defer { retry = .afterConflict(read) }
            return read.step(after: replies, &services)
        case .asTransaction(var command):
            guard let step = command.step(after: replies, &services) else {
                return .ask(command.roundBySlot(services))
            }
            retry = .asTransaction(command)
            return step
        case .keyByKey(var sort):
            defer { retry = .keyByKey(sort) }
            return sort.step(after: replies, now: now, &services)
        case .inOtherDatabase(var copy):
            defer { retry = .inOtherDatabase(copy) }
            return copy.step(after: replies, services.cluster)
        case .whileKeysMove(var sweep):
            defer { retry = .whileKeysMove(sweep) }
            return sweep.step(after: replies, merger, now: now, using: &services)
        case let other:
            retry = other
            return nil
        }
    }

    /// A new plan for a command on all shards, if one of them has split since the last plan.
    mutating func planAfterShardSplit(using services: inout LoopServices) -> ScatterPlan? {
        guard let bytes = requestThatMissedShards(services), !merger.mayBlock else { return nil }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes.span, into: &frame),
            case .session(let command) = services.executor.table.rows[row].kind,
            case .afterShardSplit(_, _, let database) = retry
        else { return nil }
        return try? ScatterPlan(
            command, Request(bytes: bytes.span, frame: frame), in: database, using: &services)
    }

    /// The remaining work of `SCRIPT`, `FUNCTION`, `PUBSUB` or `FLUSHDB`, if a shard has split since the last plan.
    mutating func stepAfterShardSplit(
        answering reply: Reply, _ services: borrowing LoopServices
    ) -> PartitionStep? {
        var frame = RequestFrame()
        guard let bytes = requestThatMissedShards(services),
            services.executor.parseKept(bytes.span, into: &frame) != nil
        else { return nil }
        let request = Request(bytes: bytes.span, frame: frame)
        let (command, slots) = (services.executor.table.commands[row], services.cluster.shardSlots)
        if command.sessionCommand == .pubsub { return try? Census(request).step(services) }
        if command.sessionCommand == .flushdb {
            return services.cluster.flush(withPartitions: database)
        }
        return StorePlan.catchingUp(request, command, slots: slots, answering: reply)
    }

    /// The rest of a flush of the sharded keyspace, if a shard has answered that it had parts of sharded streams.
    mutating func stepAfterFlush(_ replies: SubrequestReplies, _ services: borrowing LoopServices)
        -> PartitionStep?
    {
        guard case .allOK = merger, case .afterShardSplit = retry,
            replies.error(isWrite: true) == nil,
            ReplyMerger.decode(replies.output).contains(.integer(1))
        else { return nil }
        retry = nil
        return PartitionFlush.finish(
            on: services.cluster.shardSlots, flushed: [0...UInt16(SlotID.count - 1)])
    }

    /// Forgets the sharded stream, and plans to send the client's request, or `words` in its place, to its key.
    func planForOrdinaryKey(as words: [[UInt8]]? = nil, using services: inout LoopServices)
        -> ScatterPlan
    {
        var frame = RequestFrame()
        guard case .asOrdinaryKey(let bytes, let keyIndex, let location) = retry,
            let row = services.executor.parseKept(bytes.span, into: &frame)
        else { preconditionFailure("a request that was kept can't be read") }
        let request = Request(bytes: bytes.span, frame: frame)
        services.cluster.shardedStreams.forget(request[keyIndex], in: location.database)
        if services.executor.table.mayWait(request, row) { noteBlocked(using: &services) }
        let own = (0..<request.count).map { request.copy($0) }
        return ScatterPlan(words ?? own, at: [location], .same)
    }

    private mutating func requestThatMissedShards(_ services: borrowing LoopServices) -> [UInt8]? {
        guard case .afterShardSplit(let request, let plannedCount, let database) = retry else {
            return nil
        }
        let count = services.cluster.metadata.shards.count
        retry = .afterShardSplit(request, shardCount: count, in: database)
        return count == plannedCount ? nil : request
    }
}
