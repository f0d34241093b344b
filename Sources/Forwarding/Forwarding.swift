import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState

/// Forwards requests of standalone clients: they may ask any node for any key, and the node passes the
/// request on to the leader of the key's shard. A client of the cluster listener may ask any loop of the leader's node.
///
/// What one client asks of one shard is done in the order in which it was asked, and never twice: a request is sent
/// again only when its shard certainly did not do it. The other half, requests that come from other loops and nodes,
/// is ``IncomingFlows``.
package struct Forwarding: ~Copyable {
    /// The unanswered requests and the flows of a client of this loop.
    struct Client {
        var requests = UnansweredRequests()
        var flows: [OutgoingFlow] = []
        /// How many requests are resent at once after a detour; 0 for all.
        var resendLimit: Int32 = 0

        func flow(to group: GroupID) -> Int? {
            flows.firstIndex { $0.group == group }
        }
    }

    private let addressOnly = AddressOnly()
    var clients = TypedArray<SessionIndex, Client>()
    /// Clients with requests that were refused and are to be sent again.
    private(set) var resending: [SessionReference] = []
    var lastOverdueCheckAt = Instant.zero
    /// ``LeaderTable/changeCount`` at that time.
    var seenLeaderChanges = 0
    /// Whether the attempts from before ``FeatureVersion/failover`` have been ended.
    var hasEndedUnpinned = false
    /// Clients that wait for a verdict, by shard.
    package var settling = SortedMap<GroupID, [SessionReference]>()
    /// To be handed to ``Announcements``.
    package var cutOffMessages: [Announcement] = []
    /// Where the last frame has replies to read batches.
    package var batchReplies: [Range<Int>] = []
    package var rollCallAnswers = RollCallAnswers()
    private(set) var positions = LeaderPositions()
    private var pinCount: UInt64 = 0
    /// Set when refused requests have gone to another flow, which may have had its turn to resend.
    package var hasRerouted = false

    package init() {}

    /// Takes note of a new session, which may have the index of an earlier one.
    package mutating func open(_ session: SessionIndex) {
        clients.extend(through: session, with: Client())
        clients[session] = Client()
    }

    // MARK: Hot path

    /// Makes sure that the client's next request to a group belongs to an attempt at `target`.
    ///
    /// - Returns: `false` when the earlier requests must be answered first: only within one attempt is the
    ///   order kept.
    package mutating func beginRequest(
        of requester: Requester, to group: GroupID, at target: ForwardTarget,
        using services: borrowing LoopServices
    ) -> Bool {
        let session = requester.session
        guard let flow = clients[session].flow(to: group) else {
            if group.isChild, requester.sequence == nil, hasSentToParent(session, services) {
                return false
            }
            clients[session].flows.append(OutgoingFlow(group: group, target: target))
            return true
        }
        if clients[session].flows[flow].isOver
            || clients[session].flows[flow].target != target
        {
            if requester.sequence == nil,
                !services.connections[session].hasNoPendingReplies
            {
                return false
            }
            clients[session].flows[flow].begin(to: target)
        }
        return true
    }

    /// Whether a write must wait for the replies to a long run of reads, which saves logging them.
    /// Inlined into another target, it would copy the ``Client``.
    @inline(never)
    package mutating func mustAwaitReads(
        of requester: Requester, to group: GroupID, _ services: borrowing LoopServices
    ) -> Bool {
        let session = requester.session
        guard !services.connections[session].hasNoPendingReplies,
            let flow = clients[session].flow(to: group)
        else { return false }
        return clients[session].flows[flow].readsSinceWrite.isLong(
            byteLimit: services.settings.partByteCount)
            && firstOpen(in: flow, of: session, services) != nil
    }

    /// Sends a request to where its shard is led, after ``beginRequest(of:to:at:using:)`` has returned
    /// `true`.
    package mutating func send(
        _ request: borrowing Request, isWrite: Bool, at location: KeyLocation, to group: GroupID,
        as occasion: ForwardOccasion? = nil, for requester: Requester, now: Moment,
        using services: inout LoopServices
    ) {
        let session = requester.session
        guard let flow = clients[session].flow(to: group) else { return }
        if services.connections[session].hasNoPendingReplies {
            services.connections[session].forwardedByteCount = 0
        }
        services.connections[session].forwardedByteCount += request.bytes.count
        services.statistics.forwards += 1
        let number = clients[session].flows[flow].nextNumber()
        if isWrite {
            clients[session].flows[flow].hasWrittenElsewhere = true
            if owesCredit(flow, of: session, services) { passCredit(flow, of: session, &services) }
        }
        let target = clients[session].flows[flow].target
        if number.number == 0 { pin(flow, of: session, services) }
        var tracking: AttemptTracking?
        if let pin = clients[session].flows[flow].pin {
            tracking = AttemptTracking(
                unanswered: UInt16(clamping: services.connections[session].pendingReplyCount),
                pin: number.number == 0 ? pin : nil)
            if !isWrite {
                clients[session].flows[flow].readsSinceWrite.add(
                    sequence: requester.sequence ?? services.connections[session].replies.next,
                    byteCount: request.bytes.count)
            } else if !clients[session].flows[flow].readsSinceWrite.isEmpty {
                sendShadowReads(in: flow, for: requester, using: &services)
            }
        }
        let item = ForwardItem.request(
            of: FlowKey(connection: services.connections.id(of: session), group: group),
            number, at: location, version: services.connections[session].version,
            occasion ?? requester.formerWait.map { .again($0) }
                ?? (services.connections[session].carriesSubrequests ? .subrequest : .first),
            touchesKeys: services.touchesKeys(session) || !target.knowsNoTouch(services), tracking)
        if request.bytes.count > services.settings.partByteCount, case .node(let node) = target,
            services.cluster.knows(FeatureVersion.parts, node),
            services.executor.table.mayTravelInParts(request)
        {
            let array = services.array(of: request)
            services.outbox.forwardInParts(
                item, array.isEmpty ? [UInt8](copying: request.bytes) : array, to: node)
        } else {
            services.outbox.forward(item, request.bytes, to: target)
        }
        let state = UnansweredRequests.State.sent(number, at: now.boot)
        let record: Int
        if let sequence = requester.sequence {
            guard let found = clients[session].requests.index(of: sequence) else { return }
            record = found
            clients[session].requests.set(state, at: record)
        } else {
            let ticket = services.connections.reserveReply(for: requester)
            keep(request, ticket, isWrite: isWrite, at: location, of: group, state, using: services)
            record = clients[session].requests.indices.upperBound - 1
        }
        if isWrite { clients[session].requests.set(since: positions[group], at: record) }
    }

    /// Binds a new attempt at another node to the term that it is known to lead.
    @inline(never)
    private mutating func pin(
        _ flow: Int, of session: SessionIndex, _ services: borrowing LoopServices
    ) {
        guard case .node(let node) = clients[session].flows[flow].target,
            services.cluster.metadata.featureVersion >= FeatureVersion.failover,
            services.cluster.knows(FeatureVersion.failover, node),
            let term = services.cluster.leaders[clients[session].flows[flow].group]?.term
        else { return }
        positions.follow(term: term, of: clients[session].flows[flow].group)
        // A random start with room to count keeps the attempts of all loops and processes apart.
        let own = services.outbox.ownAddress
        let start =
            SplitMix64.mix(
                own.incarnation ^ SplitMix64.mix(own.origin.node.rawValue) ^ UInt64(own.origin.loop)
            ) >> 1
        pinCount += 1
        clients[session].flows[flow].pin = AttemptPin(attempt: start + pinCount, term: term)
    }

    /// Takes note of a request that a shard of this loop has accepted.
    package mutating func noteRequestHere(
        _ request: borrowing Request, _ ticket: ReplyTicket, isWrite: Bool,
        at location: KeyLocation,
        of group: GroupID, using services: borrowing LoopServices
    ) {
        let session = ticket.session.index
        guard services.connections[session].replies.isWaiting(ticket.sequence) else {
            return
        }
        if let record = clients[session].requests.index(of: ticket.sequence) {
            clients[session].requests.set(.here, at: record)
        } else {
            keep(
                request, ticket, isWrite: isWrite, at: location, of: group, .here, using: services)
        }
    }

    private mutating func keep(
        _ request: borrowing Request, _ ticket: ReplyTicket, isWrite: Bool,
        at location: KeyLocation,
        of group: GroupID, _ state: UnansweredRequests.State, using services: borrowing LoopServices
    ) {
        let session = ticket.session.index
        clients[session].requests.append(
            request.bytes, in: services.array(of: request), sequence: ticket.sequence, group: group,
            location: location,
            isWrite: isWrite, version: ticket.version, state: state,
            head: services.connections[session].replies.head)
    }

    /// Forgets a client that is gone, and tells all loops and nodes to which it has sent requests.
    package mutating func close(_ session: SessionIndex, using services: inout LoopServices) {
        let connection = services.connections.id(of: session)
        for flow in clients[session].flows {
            if case .here = flow.target { continue }
            services.outbox.forward(.closed(connection), Span<UInt8>(), to: flow.target)
        }
        clients[session] = Client()
    }

    /// Whether the client has requests for keys of the slot that aren't answered.
    package mutating func hasSent(
        of session: SessionIndex, to slot: SlotID, using services: inout LoopServices
    ) -> Bool {
        guard !services.connections[session].hasNoPendingReplies else { return false }
        clients[session].requests.forget(before: services.connections[session].replies.head)
        services.executor.workInTurn += clients[session].requests.indices.count * workOfLook
        return clients[session].requests.indices.contains { record in
            clients[session].requests[record].location.slot == slot
                && isUnanswered(record, of: session, services)
        }
    }

    // MARK: Replies

    /// A leader has answered requests of this loop's clients.
    ///
    /// - Returns: The news of feeds that came with the replies.
    package mutating func receiveReplies(
        _ frame: PeerFrame, from node: NodeID, now: Moment, using services: inout LoopServices
    ) throws(DecodingFailure) -> [FeedChunk] {
        var reader = try ForwardReader(frame.body)
        var news: [FeedChunk] = []
        while let item = try nextItem(of: frame.body.span, &reader, now: now, using: &services) {
            switch item {
            case .news(let place): news.append(place.chunk(in: frame.body))
            case .reply(let key, let number, let before, let after, let bytes):
                take(
                    frame.body.span.extracting(bytes), before: before, after: after, of: key,
                    number, now: now, using: &services)
            case .credit(let key, let count):
                guard let session = client(key, services) else { continue }
                noteTakenJobs(count, from: key.group, by: session, now: now.boot, using: &services)
            case .busy(let group): noteBusy(group, at: node, now: now)
            case .detour(let key, let number):
                refuse(key, from: number, isDetour: true, now: now, using: &services)
            case .refusal(let key, let number):
                refuse(key, from: number, now: now, using: &services)
            case .waits(let key, let number, let blockedClient, let request):
                guard let session = client(key, services),
                    let record = record(of: session, key.group, number, services)
                else { continue }
                clients[session].requests.noteWaiting(
                    frame.body.span.extracting(request),
                    as: blockedClient > 0 ? blockedClient : nil, at: record,
                    now: now.boot)
                services.connections.noteWaiting(
                    session, for: clients[session].requests[record].sequence,
                    into: &services.outbox)
            case .sharded(let flow, let database, let key, let sharding):
                let bytes = frame.body.span
                if let sharding = StreamSharding(bytes.extracting(sharding)) {
                    services.cluster.shardedStreams.learn(
                        [UInt8](copying: bytes.extracting(key)), in: database, sharding)
                } else if key.isEmpty, !database.isSharded {
                    services.cluster.shardedStreams.noteRefusedFlush(of: database)
                } else {
                    continue
                }
                if let session = client(flow, services),
                    let flow = clients[session].flow(to: flow.group)
                {
                    clients[session].flows[flow].goesOnAtOnce = true
                }
            case .verdict(let key, let bytes):
                apply(
                    try Verdict(decoding: frame.body, in: bytes), to: key, now: now,
                    using: &services)
            case .receipt(let key, let bytes):
                receive(
                    try ReceiptPart(decoding: frame.body, in: bytes), for: key, from: node,
                    now: now, services)
            case .position(let group, let bytes):
                var reader = ByteReader(frame.body, in: bytes)
                try positions.read(&reader, of: group)
                if let term = services.cluster.leaders[group]?.term {
                    positions.follow(term: term, of: group)
                }
            case .batchReply(_, let bytes): batchReplies.append(bytes)
            case .rollCall(let group, let round): rollCallAnswers.add(round, of: group, for: node)
            case .request, .part, .closed, .unblock, .interests, .keepalive, .hold, .settle, .batch,
                .vote, .present:
                break
            }
        }
        return news
    }

    private mutating func take(
        _ bytes: Span<UInt8>, before: UInt32, after: Int, of key: FlowKey,
        _ number: ForwardNumber,
        now: Moment, using services: inout LoopServices
    ) {
        guard let session = client(key, services),
            let flow = clients[session].flow(to: key.group),
            case let oldest = oldestUnanswered(of: session, flow: flow, services),
            let record = record(of: session, key.group, number, from: oldest, services)
        else { return }
        // An earlier read may have been answered from its shadow, which is newer than this.
        if clients[session].flows[flow].isOver,
            clients[session].flows[flow].settlement?.isDecided == true,
            !clients[session].requests[record].isWrite
        {
            return
        }
        // The reply to an earlier request may be lost, whatever comes behind it.
        if record == oldest || before > 0 || after > 0 {
            clients[session].flows[flow].lastReplyAt = now.boot
        }
        if before == 0 {
            clients[session].flows[flow].partialReply = []
            if after > 0 {
                clients[session].flows[flow].partialReply.reserveCapacity(bytes.count + after)
                services.connections.noteArriving(byteCount: bytes.count + after, for: session)
            }
        }
        // A chunk before this one is lost.
        let received = clients[session].flows[flow].partialReply.count
        guard ForwardFrame.position(received) == before else { return }
        if before > 0 || after > 0 {
            services.connections.noteArriving(byteCount: 0, for: session)
            clients[session].flows[flow].partialReply.append(copying: bytes)
        }
        guard after == 0 else { return }
        var partial: [UInt8] = []
        swap(&partial, &clients[session].flows[flow].partialReply)
        let arrivedByteCount = partial.count
        defer {
            if before > 0 {
                services.connections.noteArriving(byteCount: -arrivedByteCount, for: session)
            }
        }
        let reply = services.connections.beginReply(
            ticket(for: record, of: session, services),
            byteCount: partial.count)
        if before > 0 {
            services.connections.writer.raw(taking: &partial)
        } else {
            services.connections.writer.raw(bytes)
        }
        services.endReply(reply)
    }

    func client(_ key: FlowKey, _ services: borrowing LoopServices) -> SessionIndex? {
        guard let session = services.connections.session(key.connection) else { return nil }
        return services.connections[session].usesForwarding ? session : nil
    }

    /// The request that was sent as `number` and is not answered.
    private mutating func record(
        of session: SessionIndex, _ group: GroupID, _ number: ForwardNumber, from start: Int = 0,
        _ services: borrowing LoopServices
    ) -> Int? {
        clients[session].requests.forget(
            before: services.connections[session].replies.head)
        return clients[session].requests.indices.clamped(to: start..<Int.max).first { record in
            guard case .sent(number, _) = clients[session].requests[record].state else {
                return false
            }
            return clients[session].requests[record].group == group
                && isUnanswered(record, of: session, services)
        }
    }

    func isUnanswered(
        _ record: Int, of session: SessionIndex, _ services: borrowing LoopServices
    ) -> Bool {
        services.connections[session].replies.isWaiting(
            clients[session].requests[record].sequence)
    }

    /// The first record of the flow's shard that is not answered, or the end of the records.
    private mutating func oldestUnanswered(
        of session: SessionIndex, flow: Int, _ services: borrowing LoopServices
    ) -> Int {
        clients[session].requests.forget(before: services.connections[session].replies.head)
        let (all, group) = (
            clients[session].requests.indices, clients[session].flows[flow].group
        )
        let known = clients[session].flows[flow].answeredEnd
        var start = all.lowerBound
        if known > services.connections[session].replies.head {
            start = clients[session].requests.index(of: known) ?? start
        }
        for record in start..<all.upperBound
        where clients[session].requests[record].group == group
            && isUnanswered(record, of: session, services)
        {
            clients[session].flows[flow].answeredEnd =
                clients[session].requests[record].sequence
            return record
        }
        return all.upperBound
    }

    // MARK: Refusals

    private mutating func refuse(
        _ key: FlowKey, from number: ForwardNumber, isDetour: Bool = false, now: Moment,
        using services: inout LoopServices
    ) {
        guard let session = client(key, services),
            let flow = clients[session].flow(to: key.group),
            clients[session].flows[flow].attempt == number.attempt
        else { return }
        clients[session].flows[flow].isOver = true
        if isDetour { clients[session].flows[flow].hasDetour = true }
        let pause =
            clients[session].flows[flow].goesOnAtOnce || isDetour ? 0 : retryMilliseconds
        clients[session].flows[flow].goesOnAtOnce = false
        clients[session].flows[flow].retryAt = now.boot.advanced(milliseconds: pause)
        for record in clients[session].requests.indices {
            guard case .sent(let sent, _) = clients[session].requests[record].state,
                sent.attempt == number.attempt, sent.number >= number.number,
                clients[session].requests[record].group == key.group,
                isUnanswered(record, of: session, services)
            else { continue }
            setRefused(record, of: session, now: now, using: &services)
        }
    }

    /// A shard of this loop certainly did not do what a standalone client has asked.
    ///
    /// - Returns: `false` when nothing is known of the request.
    package mutating func notDone(
        _ ticket: ReplyTicket, isDetour: Bool = false, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        let session = ticket.session.index
        guard let record = clients[session].requests.index(of: ticket.sequence) else {
            return false
        }
        if let flow = clients[session].flow(to: clients[session].requests[record].group) {
            clients[session].flows[flow].isOver = true
            if isDetour {
                (clients[session].flows[flow].hasDetour, hasRerouted) = (true, true)
            }
            // A wait for a borrowed key ends with each loan.
            if services.cluster.hasHadRules, clients[session].requests[record].waitsSince != nil {
                clients[session].flows[flow].retryAt = now.boot.advanced(
                    milliseconds: retryMilliseconds)
            }
        }
        setRefused(record, of: session, now: now, using: &services)
        return true
    }

    mutating func setRefused(
        _ record: Int, of session: SessionIndex, now: Moment, using services: inout LoopServices
    ) {
        clients[session].requests.set(.refused(since: now.boot), at: record)
        services.statistics.forwardRefusals += 1
        guard !services.connections[session].hasRefusedRequests else { return }
        services.connections[session].hasRefusedRequests = true
        resending.append(services.connections.reference(to: session))
    }

    // MARK: Splits

    /// Whether a request isn't answered that went to a shard which has lost its slot since. It must not be overtaken.
    @inline(never)
    private func hasSentToParent(_ session: SessionIndex, _ services: borrowing LoopServices)
        -> Bool
    {
        clients[session].requests.indices.contains { record in
            child(of: record, of: session, services) != nil
                && isUnanswered(record, of: session, services)
        }
    }

    /// The shard that has a request's slot now, if that is another one.
    private func child(
        of record: Int, of session: SessionIndex, _ services: borrowing LoopServices
    ) -> GroupID? {
        let group = services.cluster.metadata.shard(
            of: clients[session].requests[record].location.slot)
        return group == clients[session].requests[record].group ? nil : group
    }

    /// Gives refused requests to the flows of the shards that have their slots now: all at once, so that they stay in order.
    ///
    /// - Returns: The others.
    private mutating func passToChildren(
        _ refused: [Int], of session: SessionIndex, from target: ForwardTarget,
        _ services: borrowing LoopServices
    ) -> [Int] {
        var staying: [Int] = []
        for record in refused {
            guard let child = child(of: record, of: session, services) else {
                staying.append(record)
                continue
            }
            clients[session].requests.set(group: child, at: record)
            if let known = clients[session].flow(to: child) {
                clients[session].flows[known].answeredEnd = 0
                continue
            }
            var flow = OutgoingFlow(group: child, target: target)
            flow.isOver = true
            clients[session].flows.append(flow)
        }
        return staying
    }

    // MARK: Sending again

    /// The clients with refused requests; each is given back by ``endResending(of:using:)``.
    package mutating func takeResending() -> [SessionReference] {
        var taken: [SessionReference] = []
        swap(&taken, &resending)
        return taken
    }

    package func flowCount(of session: SessionIndex) -> Int { clients[session].flows.count }

    /// The requests of a flow that are to be sent again now, in order: all that are not answered, once all
    /// of them were refused and the leader may be asked again. Those that have waited too long for a leader
    /// are answered with an error.
    package mutating func requestsToResend(
        of session: SessionIndex, _ flow: Int, now: Moment, using services: inout LoopServices
    ) -> [UnansweredRequests.Record] {
        let group = clients[session].flows[flow].group
        var refused: [Int] = []
        var isBlocked = false
        var since = now.boot
        var first = now.boot
        for record in clients[session].requests.indices
        where clients[session].requests[record].group == group
            && isUnanswered(record, of: session, services)
        {
            guard case .refused(let time) = clients[session].requests[record].state else {
                isBlocked = true
                continue
            }
            since = min(since, time)
            first = min(first, clients[session].requests[record].firstRefusedAt ?? time)
            refused.append(record)
        }
        // None may be done before a request that is still open, and that is no wait for a leader.
        guard !isBlocked else {
            for record in refused {
                clients[session].requests.set(.refused(since: now.boot), at: record)
            }
            return []
        }
        if services.cluster.hasHadRules || clients[session].flows[flow].hasDetour,
            !reroute(refused, in: flow, of: session, now: now, using: &services)
        {
            return []
        }
        refused = passToChildren(
            refused, of: session, from: clients[session].flows[flow].target, services)
        if refused.isEmpty || now.boot < clients[session].flows[flow].retryAt { return [] }
        guard
            now.boot.milliseconds(since: since) >= services.leaderPatience(of: session)
                || now.boot.milliseconds(since: first) >= services.settings.unknownMilliseconds,
            !services.stalls.isRecovering(now: now.boot)
        else {
            return pace(refused, of: session, now: now).map { clients[session].requests[$0] }
        }
        services.statistics.refusals += refused.count
        for record in refused {
            fail(record, of: session, .clusterDown, using: &services)
        }
        return []
    }

    /// Requests that were refused wait for others of the same client, and not for a leader.
    package mutating func noteWaitForOwn(of session: SessionIndex, _ group: GroupID, now: Moment) {
        for record in clients[session].requests.indices
        where clients[session].requests[record].group == group
            && clients[session].requests[record].isRefused
        {
            clients[session].requests.restartWait(at: record, now: now.boot)
        }
    }

    /// The bytes of a request that is not answered, as it is to be asked again now.
    package func request(
        _ record: UnansweredRequests.Record, of session: SessionIndex, now: Moment,
        _ services: borrowing LoopServices
    ) -> [UInt8] {
        let bytes = clients[session].requests.request(record)
        guard let since = record.waitsSince else { return bytes }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes.span, into: &frame),
            let block = services.executor.table.commands[row].block
        else { preconditionFailure("a request that waits can't be read") }
        return block.shorten(
            Request(bytes: bytes.span, frame: frame), by: Int64(now.boot.milliseconds(since: since))
        )
    }

    /// Takes note of whether the client still has refused requests.
    package mutating func endResending(of session: SessionIndex, using services: inout LoopServices)
    {
        let isDone = !clients[session].requests.indices.contains { record in
            clients[session].requests[record].isRefused
                && isUnanswered(record, of: session, services)
        }
        if isDone {
            services.connections[session].hasRefusedRequests = false
        } else if services.settings.fault != .refusedRequestForgotten {
            resending.append(services.connections.reference(to: session))
        }
    }

    /// For a reply that is encoded already, or an error.
    func ticket(
        for record: Int, of session: SessionIndex, _ services: borrowing LoopServices
    )
        -> ReplyTicket
    {
        ReplyTicket(
            session: services.connections.reference(to: session),
            sequence: clients[session].requests[record].sequence, version: .two)
    }

    func fail(
        _ record: Int, of session: SessionIndex, _ error: CommandError,
        using services: inout LoopServices
    ) {
        services.fail(
            ticket(for: record, of: session, services), error.text)
    }
}

/// What it takes to look at an unanswered request, in bytes worked on.
private let workOfLook = 16
/// How long a leader that has refused is not asked again.
private let retryMilliseconds = 20
