import Commands
import DequeModule
import Primitives
import RESP
import Sessions
import ShardState

/// An event loop's pending fan-outs: commands that are answered once their parts are done.
///
/// Parts for shards are subrequests. They run in *carriers*: sessions without a socket that are routed like standalone
/// clients, and in whose output the replies collect. Parts for event loops and peers are ``NodeQuery``s, which need no leader.
///
/// Invariants:
/// - A carrier serves either one round of one fan-out, or one client's pipeline of single-partition requests and messages.
/// - A fan-out has at most one round in flight. That round is stored with each of its carriers and listed with its client.
/// - A disconnect cancels only rounds that may block, and the later rounds of a long read. All others run to completion.
package struct ScatterGather: ~Copyable {
    /// What the event loop must do next. It may call this type again meanwhile, since a subrequest can fan out too.
    package enum Effect {
        /// Execute the carriers' input. New carriers need forwarding state first.
        case run([SessionReference], areNew: Bool)
        /// Execute a request behind the carrier's earlier ones.
        case append([UInt8], to: SessionIndex, isNew: Bool)
        case close([SessionReference])
        case scriptsDelivered(for: SessionReference, isComplete: Bool)
    }

    /// The replies taken from one carrier, which ``advance(_:now:using:)`` consumes.
    package struct Replies {
        fileprivate var content: Content?
        /// To be closed first, so that the losers of a race are cancelled before the next round.
        package fileprivate(set) var spentCarriers: [SessionReference] = []
    }

    fileprivate enum Content {
        case lastRound(FanOut, SubrequestReplies)
        case round(FanOut, [UInt8], carrierPosition: Int)
        case pipeline(SessionIndex, [UInt8], offset: Int)
    }

    /// The state at one session index. It can outlive a client, so lookups compare generations.
    struct Entry {
        /// As a carrier: the fan-outs that await its replies, oldest first.
        var carried = Deque<FanOut>()
        var pipelineClient: SessionReference?
        /// As a client: the first carrier of each round in flight, oldest first.
        var rounds: [SessionIndex] = []
        var pipeline: SessionIndex?
    }

    private static let idleCarrierLimit = 64

    private var entries = TypedArray<SessionIndex, Entry>()
    /// Kept for later commands, which then needn't open channels to the shards' leaders.
    private var idleCarriers: [SessionReference] = []
    private var queries = SortedMap<UInt64, PendingQuery>()
    private var lastQueryNumber: UInt64 = 0

    package init() {}

    package var queryCount: Int { queries.count }

    /// Whether the client has a round in flight. Its pipeline doesn't count.
    package func hasRound(of client: SessionReference) -> Bool {
        client.index < entries.endIndex
            && entries[client.index].rounds.contains { entries[$0].carried[0].client == client }
    }

    /// Whether the client has a round or a pipelined subrequest in flight.
    package func hasFanOut(of client: SessionReference) -> Bool {
        hasRound(of: client) || pipeline(of: client).map { !entries[$0].carried.isEmpty } == true
    }

    // MARK: Scattering

    /// Sends one round of subrequests. Consuming the plan leaves the carrier as the only owner of its input buffer.
    package mutating func scatter(
        _ plan: consuming ScatterPlan, for fanOut: consuming FanOut, now: Moment,
        using services: inout LoopServices
    ) -> Effect {
        let idle = plan.reusesCarrier ? idleCarriers.popLast() : nil
        let reused = idle.flatMap { services.connections.session($0) }
        let carrier = reused ?? services.connections.open(.split, now: now)
        fanOut.carriers = [fanOut.load(plan, into: carrier, using: &services)]
        addRound(fanOut)
        return .run(fanOut.carriers, areNew: reused == nil)
    }

    /// Takes a step of a command in which each round depends on the previous one's replies.
    package mutating func take(
        _ step: PartitionStep, for fanOut: FanOut, now: Moment, using services: inout LoopServices
    ) -> Effect? {
        var fanOut = fanOut
        let isCancelled =
            services.executor.table.rows[fanOut.row].isBlocking
            && services.connections.isCancelled(fanOut.ticket)
        switch step {
        // A cancelled read must take no further entries.
        case .ask where isCancelled, .awaitOne where isCancelled, .startAgain where isCancelled,
            .resume where isCancelled:
            services.withdraw(fanOut.ticket)
            return nil
        case .ask(let requests, let then) where requests.isEmpty:
            let next = then([], now.boot.wholeMilliseconds)
            return take(next, for: fanOut, now: now, using: &services)
        case .ask(let requests, _):
            let plan = fanOut.plan(requests, .step(step), services.cluster)
            return scatter(plan, for: fanOut, now: now, using: &services)
        case .awaitOne(let requests, _):
            guard services.connections.session(fanOut.client) != nil else { return nil }
            // A session can block on only one request.
            fanOut.carriers = requests.map {
                let carrier = services.connections.open(.split, now: now)
                let plan = fanOut.plan([$0], .step(step), services.cluster)
                return fanOut.load(plan, into: carrier, using: &services)
            }
            addRound(fanOut)
            fanOut.noteBlocked(using: &services)
            return .run(fanOut.carriers, areNew: true)
        case .answer(let reply) where fanOut.ticket.isOfDelivery:
            return .scriptsDelivered(for: fanOut.client, isComplete: reply == .integer(1))
        case .answer(let reply):
            if let next = fanOut.stepAfterShardSplit(answering: reply, services) {
                return take(next, for: fanOut, now: now, using: &services)
            }
            fanOut.answer(using: &services) { $0.write(reply) }
            return nil
        case .end(let request):
            let plan = fanOut.plan([request], .same, services.cluster)
            return scatter(plan, for: fanOut, now: now, using: &services)
        case .startAgain:
            let plan = fanOut.planForOrdinaryKey(using: &services)
            return scatter(plan, for: fanOut, now: now, using: &services)
        case .resume(let words):
            let plan = fanOut.planForOrdinaryKey(as: words, using: &services)
            return scatter(plan, for: fanOut, now: now, using: &services)
        case .pass(let request, _):
            fanOut.merger = .step(step)
            return pass(request, for: fanOut, now: now, using: &services)
        }
    }

    /// Deletes the sharded streams that a cluster client's flush of `slots` has left incomplete, and then answers it.
    package mutating func finishFlush(
        of slots: [ClosedRange<UInt16>], for ticket: ReplyTicket, now: Moment,
        using services: inout LoopServices
    ) -> Effect? {
        let step = PartitionFlush.finish(on: services.cluster.shardSlots, flushed: slots)
        return take(step, for: FanOut(uncounted: ticket, services), now: now, using: &services)
    }

    /// Sends a cluster client's valid `SCAN` to the leader of its cursor's shard.
    package mutating func forward(
        scan bytes: [UInt8], for ticket: ReplyTicket, now: Moment,
        using services: inout LoopServices
    ) -> Effect? {
        var frame = RequestFrame()
        guard services.executor.parseKept(bytes.span, into: &frame) != nil,
            let plan = try? ScatterPlan(
                .scan, Request(bytes: bytes.span, frame: frame), in: .sharded, using: &services)
        else { preconditionFailure("a SCAN that was kept can't be read") }
        let retry = FanOut.Retry.afterShardSplit(
            bytes, shardCount: services.cluster.metadata.shards.count)
        return scatter(
            plan, for: FanOut(uncounted: ticket, retry: retry, services), now: now, using: &services
        )
    }

    /// Sends an encoded subrequest behind the client's earlier ones. Its reply is the command's.
    package mutating func pass(
        _ request: [UInt8], for fanOut: FanOut, now: Moment, using services: inout LoopServices
    ) -> Effect {
        let known = pipeline(of: fanOut.client)
        let carrier = known ?? services.connections.open(.split, now: now)
        entries.extend(through: max(carrier, fanOut.client.index), with: Entry())
        entries[fanOut.client.index].pipeline = carrier
        entries[carrier].pipelineClient = fanOut.client
        fanOut.configure(carrier, version: fanOut.ticket.version, using: &services)
        services.connections[carrier].database = fanOut.database
        entries[carrier].carried.append(fanOut)
        return .append(request, to: carrier, isNew: known == nil)
    }

    /// Why a command on a sharded stream can't take its first step yet: it would overtake its client's earlier commands.
    package func waitReason(
        before step: PartitionStep, in database: DatabaseID = .sharded, of requester: Requester,
        _ connections: borrowing Connections
    ) -> WaitReason? {
        let client = connections.reference(to: requester.session)
        // A resent request must not overtake those that were resent before it.
        if !database.isSharded, !connections[client.index].isRemote,
            let sequence = requester.sequence
        {
            let oldest = pipeline(of: client).flatMap { entries[$0].carried.first?.ticket.sequence }
            if connections[client.index].replies.head < oldest ?? sequence { return .turn }
        }
        if case .pass = step {
            if hasRound(of: client) { return .replies }
            let carried = pipeline(of: client).map { entries[$0].carried } ?? []
            // A pipeline's carrier is in one database at a time.
            if let last = carried.last, last.database != database {
                return requester.sequence == nil ? .replies : .turn
            }
            // In a numbered database, an entry must not appear before the client's earlier writes to other keys.
            guard !database.isSharded, requester.sequence == nil else { return nil }
            let oldest = carried.first?.ticket.sequence ?? connections[client.index].replies.next
            return connections[client.index].replies.head < oldest ? .replies : nil
        }
        if requester.sequence == nil {
            return connections[client.index].hasNoPendingReplies ? nil : .replies
        }
        return pipeline(of: client).flatMap { entries[$0].carried.isEmpty ? nil : .turn }
    }

    // MARK: Gathering

    /// Takes the output of a carrier that has received a reply. Returns `nil` while its round is incomplete.
    package mutating func takeReplies(
        of carrier: SessionIndex, using services: inout LoopServices
    ) -> Replies? {
        guard carrier < entries.endIndex else { return nil }
        if entries[carrier].pipelineClient != nil {
            let output = services.connections[carrier].output.take()
            return Replies(content: .pipeline(carrier, output, offset: 0))
        }
        guard !entries[carrier].carried.isEmpty, services.connections[carrier].hasNoPendingReplies,
            services.connections[carrier].input.isEmpty
        else { return nil }
        var fanOut = removeRound(in: carrier)
        var spent = fanOut.carriers
        let output = services.connections[carrier].output.take()
        let nanoseconds = services.connections[carrier].subrequests?.nanoseconds ?? 0
        if case .step = fanOut.merger {
            fanOut.nanoseconds &+= nanoseconds
            let position = spent.firstIndex { $0.index == carrier } ?? 0
            return Replies(
                content: .round(fanOut, output, carrierPosition: position), spentCarriers: spent)
        }
        fanOut.nanoseconds &+= nanoseconds
        services.executor.calls.pause()
        services.executor.calls.begin()
        let replies = SubrequestReplies(output)
        if fanOut.reusesCarrier, replies.areSmallSuccesses,
            idleCarriers.count < Self.idleCarrierLimit
        {
            idleCarriers.append(spent[0])
            spent = []
        }
        return Replies(content: .lastRound(fanOut, replies), spentCarriers: spent)
    }

    /// Answers clients or begins next rounds. The caller performs the effect and calls again, until there is none.
    package mutating func advance(
        _ replies: inout Replies, now: Moment, using services: inout LoopServices
    ) -> Effect? {
        switch replies.content.take() {
        case nil: return nil
        case .lastRound(var fanOut, let gathered):
            if fanOut.endsWithClient, services.connections.session(fanOut.client) == nil {
                return nil
            }
            switch fanOut.step(after: gathered, now: now.boot, using: &services) {
            case .ask(let plan): return scatter(plan, for: fanOut, now: now, using: &services)
            case .answer(let merger, let results):
                fanOut.answer(using: &services) { merger.write(results, into: &$0) }
            case .finish(let step): return take(step, for: fanOut, now: now, using: &services)
            case .fail(let error): fanOut.answer(using: &services) { $0.error(error) }
            case nil:
                if let plan = fanOut.planAfterShardSplit(using: &services) {
                    return scatter(plan, for: fanOut, now: now, using: &services)
                }
                if let step = fanOut.stepAfterFlush(gathered, services) {
                    return take(step, for: fanOut, now: now, using: &services)
                }
                fanOut.answer(merging: gathered, using: &services)
            }
            return nil
        case .round(let fanOut, let output, let position):
            let limit = services.settings.replyByteCount
            // Entries that were taken from the partitions would be lost.
            guard
                output.count <= limit || fanOut.ticket.isOfDelivery
                    || services.executor.table.rows[fanOut.row].handsOut
            else {
                fanOut.answer(using: &services) { $0.error(CommandError.replyTooLong(limit).text) }
                return nil
            }
            let next = fanOut.merger.step(after: output, from: position, now: now.boot)
            return take(next, for: fanOut, now: now, using: &services)
        case .pipeline(let carrier, let output, var offset):
            while offset < output.count, let fanOut = entries[carrier].carried.popFirst() {
                let end = SubrequestReplies.end(of: output, at: offset)
                let reply = output.span.extracting(offset..<end)
                offset = end
                guard ShardedStream.isOfGonePartition(reply),
                    case .step(.pass(_, let otherwise)) = fanOut.merger
                else {
                    fanOut.answer(using: &services) { $0.raw(reply) }
                    continue
                }
                if let effect = take(otherwise(), for: fanOut, now: now, using: &services) {
                    replies.content = .pipeline(carrier, output, offset: offset)
                    return effect
                }
            }
            guard removePipelineIfAbandoned(carrier) else { return nil }
            return .close([services.connections.reference(to: carrier)])
        }
    }

    // MARK: Cancellation

    /// Removes the client's fan-outs that may block. The caller closes their carriers.
    package mutating func cancelBlocked(of client: SessionReference) -> [FanOut] {
        guard hasRound(of: client) else { return [] }
        let blocked = entries[client.index].rounds.filter {
            entries[$0].carried[0].client == client && entries[$0].carried[0].merger.mayBlock
        }
        return blocked.map { removeRound(in: $0) }
    }

    /// Forgets a session that is about to close, and returns the carriers that close with it.
    package mutating func disconnect(
        _ session: SessionIndex, _ connections: borrowing Connections
    ) -> [SessionReference] {
        let client = connections.reference(to: session)
        var spent: [SessionReference] = []
        if let carrier = pipeline(of: client) {
            entries[session].pipeline = nil
            if removePipelineIfAbandoned(carrier) { spent = [connections.reference(to: carrier)] }
        }
        for fanOut in cancelBlocked(of: client) { spent += fanOut.carriers }
        return spent
    }

    // MARK: Queries

    /// Begins a query and returns its number. The caller asks the event loops for their parts.
    package mutating func begin(
        _ query: NodeQuery, for origin: PendingQuery.Origin, asksOtherLoops: Bool,
        using services: inout LoopServices
    ) -> UInt64 {
        lastQueryNumber += 1
        queries[lastQueryNumber] = PendingQuery(
            query: query, origin: origin,
            outstandingCount: asksOtherLoops ? services.settings.loopCount : 1)
        return lastQueryNumber
    }

    /// Adds the parts of shards or peers to a query.
    package mutating func addParts(_ count: Int, to number: UInt64) {
        guard let position = queries.index(of: number) else { return }
        queries[valueAt: position].outstandingCount += count
    }

    /// Makes a query fail once its parts are done.
    package mutating func setFailure(_ text: String, of number: UInt64) {
        queries[number]?.failure = text
    }

    /// Merges a part's result. `mayBeDone` says that the part has changed something, or may have.
    ///
    /// - Returns: The query, if that was its last part and its client is on this event loop.
    package mutating func finishPart(
        _ number: UInt64, _ result: QueryResult, failure: String? = nil, mayBeDone: Bool = false,
        using services: inout LoopServices
    ) -> FinishedQuery? {
        guard let position = queries.index(of: number) else { return nil }
        queries[valueAt: position].add(result, failure: failure, mayBeDone: mayBeDone)
        guard queries[valueAt: position].outstandingCount == 0 else { return nil }
        defer { queries[number] = nil }
        return queries[valueAt: position].finish(using: &services)
    }

    // MARK: Bookkeeping

    private mutating func addRound(_ fanOut: FanOut) {
        for carrier in fanOut.carriers {
            entries.extend(through: max(carrier.index, fanOut.client.index), with: Entry())
            assert(entries[carrier.index].carried.isEmpty, "\(carrier) is in use")
            assert(entries[carrier.index].pipelineClient == nil, "\(carrier) has a pipeline")
            entries[carrier.index].carried.append(fanOut)
        }
        guard let first = fanOut.carriers.first else { return }
        entries[fanOut.client.index].rounds.append(first.index)
    }

    private mutating func removeRound(in carrier: SessionIndex) -> FanOut {
        let fanOut = entries[carrier].carried.removeFirst()
        for other in fanOut.carriers where other.index != carrier {
            entries[other.index].carried.removeFirst()
        }
        let first = fanOut.carriers[0].index
        assert(entries[fanOut.client.index].rounds.contains(first), "\(first) is not listed")
        entries[fanOut.client.index].rounds.removeAll { $0 == first }
        return fanOut
    }

    private func pipeline(of client: SessionReference) -> SessionIndex? {
        guard client.index < entries.endIndex, let carrier = entries[client.index].pipeline,
            entries[carrier].pipelineClient == client
        else { return nil }
        return carrier
    }

    /// Removes a pipeline whose client is gone and whose requests are all answered.
    private mutating func removePipelineIfAbandoned(_ carrier: SessionIndex) -> Bool {
        guard let client = entries[carrier].pipelineClient, entries[carrier].carried.isEmpty,
            entries[client.index].pipeline != carrier
        else { return false }
        entries[carrier].pipelineClient = nil
        // Frees the capacity of a long pipeline.
        entries[carrier].carried = []
        return true
    }
}
