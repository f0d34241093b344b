import Consensus
import NodeProtocol
import Primitives
import ShardState

/// What the shell must do, and what is collected for other loops and nodes until the turn ends: one frame for each.
package struct Outbox: Sendable {
    private let settings: LoopSettings
    /// Tells this loop's connections from those of the same loop of another process of this node.
    private let incarnation: UInt64
    private var effects: [LoopEffect] = []
    /// Messages of Raft, by node.
    private var raftMessages = SortedMap<NodeID, [UInt8]>()
    /// Nodes of the first release, which take ``FrameType/consensus`` only.
    private var firstNodes: [NodeID] = []
    /// Requests of standalone clients for the leaders of shards, by node and by loop of this node.
    private var requests = SortedMap<NodeID, [UInt8]>()
    private var requestsToLoops = SortedMap<Int, [UInt8]>()
    /// A reused buffer.
    private var voteBytes: [UInt8] = []
    /// Replies to such requests, for each loop of each node.
    private var replies = SortedMap<ForwardOrigin.Key, [UInt8]>()
    private var longItems = SortedMap<NodeID, LongItems>()
    /// Bytes of news that each node was sent since its link had last taken all.
    private var untakenNews = SortedMap<NodeID, Int>()
    package var replyHolds = ReplyHolds()
    /// The nodes whose links are far behind with long replies, as of the last turn.
    private var congestedNodes: [NodeID] = []
    package var datagrams: RaftDatagrams
    /// Nodes with a link of each kind to them, and since when.
    package private(set) var consensusLinks = SortedMap<NodeID, Moment>()
    package private(set) var bulkLinks = SortedMap<NodeID, Moment>()

    package init(_ settings: LoopSettings, incarnation: UInt64) {
        self.settings = settings
        self.incarnation = incarnation
        datagrams = RaftDatagrams(heartbeatMilliseconds: settings.raft.heartbeatMilliseconds)
    }

    // MARK: Effects

    package mutating func add(_ effect: LoopEffect) { effects.append(effect) }

    package mutating func log(_ level: LogLevel, _ text: String) {
        effects.append(.log(level, text))
    }

    package mutating func releaseFreeMemory() { effects.append(.releaseFreeMemory) }

    package mutating func post(_ message: CoreMessage, to core: CoreID) {
        effects.append(.post(message, to: core))
    }

    package mutating func post(_ work: RelayedWork, to loop: Int) {
        effects.append(.relay(work, to: loop))
    }

    package mutating func postToOtherLoops(_ work: RelayedWork) {
        for loop in 0..<settings.loopCount where loop != settings.loopIndex { post(work, to: loop) }
    }

    package mutating func send(_ frame: PeerFrame, to node: NodeID, over link: LinkKind) {
        effects.append(.frame(to: node, frame, link))
    }

    /// Hands out the effects into `taken`, which is empty and whose memory is used again.
    package mutating func take(into taken: inout [LoopEffect]) { swap(&taken, &effects) }

    /// Hands out only the WAL's requests, in their order.
    package mutating func takeDiskRequests(into taken: inout [LoopEffect]) {
        effects.removeAll { effect in
            switch effect {
            case .disk, .syncSegment: taken.append(effect)
            default: return false
            }
            return true
        }
    }

    /// Hands out only the frames for consensus links, in their order, with the Raft messages that have been collected.
    package mutating func takeRaftFrames(now: Instant, into taken: inout [LoopEffect]) {
        sendRaftMessages(now: now)
        effects.removeAll { effect in
            guard case .frame(_, _, .consensus) = effect else { return false }
            taken.append(effect)
            return true
        }
    }

    // MARK: Collected frames

    /// Sends what has been collected. Replies to a node without a link wait for one.
    package mutating func endTurn(now: Instant) {
        while let node = requests.keys.last { sendRequests(to: node) }
        while let loop = requestsToLoops.keys.last, let body = requestsToLoops[loop] {
            requestsToLoops[loop] = nil
            post(.frame(from: settings.nodeID, PeerFrame(type: .forward, body: body)), to: loop)
        }
        // Iterating over the keys would copy them at the first removal.
        var keptCount = 0
        while keptCount < replies.count {
            let count = replies.count
            sendReplies(to: replies.keys[keptCount])
            if replies.count == count { keptCount += 1 }
        }
        if !longItems.isEmpty || !congestedNodes.isEmpty { sendLongItems() }
        if !raftMessages.isEmpty { sendRaftMessages(now: now) }
    }

    @inline(__always)
    private mutating func sendRaftMessages(now: Instant) {
        for index in raftMessages.values.indices where !raftMessages.values[index].isEmpty {
            let node = raftMessages.keys[index]
            if datagrams.standIn(for: node, now: now), !firstNodes.contains(node) {
                for body in RaftDatagrams.pack(raftMessages.values[index]) {
                    post(.raftDatagram(node, body), to: .controlPlane)
                }
            }
            sendRaftMessages(to: node)
        }
    }

    package mutating func send(_ message: RaftMessage) {
        let node = message.to.node
        if firstNodes.contains(node) {
            message.encode(into: &raftMessages[node, default: []])
        } else {
            message.encodeSized(into: &raftMessages[node, default: []])
        }
        if raftMessages[node, default: []].count >= frameByteCount { sendRaftMessages(to: node) }
    }

    private mutating func sendRaftMessages(to node: NodeID) {
        var body: [UInt8] = []
        swap(&body, &raftMessages[node, default: []])
        // The next frame will be about as long, and would be copied each time that it outgrows its memory.
        raftMessages[node, default: []].reserveCapacity(min(2 * body.count, reservedByteCount))
        let type: FrameType = firstNodes.contains(node) ? .consensus : .sizedConsensus
        send(PeerFrame(type: type, body: body), to: node, over: .consensus)
    }

    /// A link has come up or gone down. What was collected for a lost link is dropped: it would come too
    /// late.
    ///
    /// `takesSizes`: whether the node reads ``FrameType/sizedConsensus``.
    package mutating func linkChanged(
        _ node: NodeID, _ kind: LinkKind, isUp: Bool, takesSizes: Bool, now: Moment
    ) {
        switch kind {
        case .consensus:
            consensusLinks[node] = isUp ? now : nil
            raftMessages[node] = nil
            firstNodes.removeAll { $0 == node }
            if isUp, !takesSizes { firstNodes.append(node) }
        case .bulk:
            bulkLinks[node] = isUp ? now : nil
            if !isUp {
                requests[node] = nil
                longItems[node] = nil
                untakenNews[node] = nil
            }
        }
    }

    /// Drops everything that is queued for a departed proxy.
    package mutating func forget(_ proxy: NodeID) {
        replies.removeAll { origin, _ in origin.node == proxy }
        longItems[proxy] = nil
        untakenNews[proxy] = nil
    }

    /// Whether replies are for connections of this process.
    package func isOwn(_ incarnation: UInt64) -> Bool { incarnation == self.incarnation }

    // MARK: Requests of standalone clients

    /// Adds an item to what is collected for the leader of a shard.
    package mutating func forward(
        _ item: ForwardItem, _ request: Span<UInt8>, to target: ForwardTarget
    ) {
        switch target {
        case .here: preconditionFailure("a request of this loop's is sent elsewhere")
        case .loop(let loop):
            if requestsToLoops[loop] == nil { requestsToLoops[loop] = header }
            item.append(request, to: &requestsToLoops[loop, default: []])
        case .node(let node):
            if !longItems.isEmpty, longItems[node]?.hasLine(for: .request(item)) ?? false {
                return forwardInParts(item, [UInt8](copying: request), to: node)
            }
            let place = requests.index(of: node) ?? beginRequests(to: node)
            item.append(request, to: &requests[valueAt: place])
            if requests[valueAt: place].count >= frameByteCount { sendRequests(to: node) }
        }
    }

    /// Whether long requests or replies are being sent in parts. Their flows' later items must queue behind them.
    package var hasLongItems: Bool { !longItems.isEmpty }

    /// Adds a run of requests, while there are no long items.
    package mutating func forward(
        _ run: borrowing RequestRun, _ bytes: Span<UInt8>, first: ForwardItem, isCompact: Bool,
        to target: ForwardTarget
    ) {
        switch target {
        case .here: preconditionFailure("a request of this loop's is sent elsewhere")
        case .loop(let loop):
            if requestsToLoops[loop] == nil { requestsToLoops[loop] = header }
            ForwardFrame.append(
                run, bytes, first: first, isCompact: isCompact,
                to: &requestsToLoops[loop, default: []])
        case .node(let node):
            let place = requests.index(of: node) ?? beginRequests(to: node)
            ForwardFrame.append(
                run, bytes, first: first, isCompact: isCompact, to: &requests[valueAt: place])
            if requests[valueAt: place].count >= frameByteCount { sendRequests(to: node) }
        }
    }

    /// Puts a vote ahead of the requests that have been collected for `node`, if there are any. No request may follow in this turn.
    package mutating func prepend(_ vote: ReadVote, toRequestsFor node: NodeID) {
        guard let place = requests.index(of: node) else { return }
        voteBytes.removeAll(keepingCapacity: true)
        ForwardFrame.append(vote, to: &voteBytes)
        requests[valueAt: place].insert(contentsOf: voteBytes, at: ForwardFrame.headerByteCount)
    }

    /// Adds an encoded ``ReadBatch``.
    package mutating func send(batch: [UInt8], of flow: FlowKey, to node: NodeID) {
        let place = requests.index(of: node) ?? beginRequests(to: node)
        ForwardFrame.append(.batch, body: batch.span, flow, to: &requests[valueAt: place])
        if requests[valueAt: place].count >= frameByteCount { sendRequests(to: node) }
    }

    package mutating func send(batch: [UInt8], of flow: FlowKey, toLoop loop: Int) {
        if requestsToLoops[loop] == nil { requestsToLoops[loop] = header }
        ForwardFrame.append(
            .batch, body: batch.span, flow, to: &requestsToLoops[loop, default: []])
    }

    /// Tells a node that this loop runs, so that it keeps serving this loop's blocked clients.
    package mutating func sendKeepalive(to node: NodeID, isNewLink: Bool = false) {
        let header = header
        ForwardFrame.appendKeepalive(isNewLink: isNewLink, to: &requests[node, default: header])
    }

    /// Sends a long request as fast as the link takes it. What the same client asks of the node goes behind it.
    package mutating func forwardInParts(_ item: ForwardItem, _ request: [UInt8], to node: NodeID) {
        longItems[node, default: LongItems()].add(.request(item), request)
    }

    /// Sends a part of a long request. What the leader has to know of it comes with the last one.
    private mutating func send(
        _ part: Range<Int>, of request: [UInt8], _ item: ForwardItem, to node: NodeID
    ) {
        if requests[node] == nil { requests[node] = header }
        if request.count <= settings.partByteCount {
            item.append(request.span, to: &requests[node, default: []])
        } else {
            ForwardFrame.append(
                part: part, of: request.span, item.flow, to: &requests[node, default: []])
            if part.upperBound == request.count {
                item.append(Span<UInt8>(), to: &requests[node, default: []])
            }
        }
        sendRequests(to: node)
    }

    /// - Returns: The index of the new frame in ``requests``.
    @inline(never)
    private mutating func beginRequests(to node: NodeID) -> Int {
        requests[node] = header
        return requests.position(of: node).index
    }

    private var header: [UInt8] {
        ForwardFrame.begin(loop: settings.loopIndex, incarnation: incarnation)
    }

    private mutating func sendRequests(to node: NodeID) {
        guard let body = requests[node] else { return }
        requests[node] = nil
        send(PeerFrame(type: .forward, body: body), to: node, over: .bulk)
    }

    // MARK: Replies to other loops and nodes

    /// Sends encoded ``ForwardFrame/WholeReply`` items, while there are no long items.
    package mutating func send(replies items: Span<UInt8>, to address: FlowAddress) {
        if items.isEmpty { return }
        if replies.index(of: address.origin) == nil { beginReplies(to: address) }
        let place = replies.position(of: address.origin).index
        replies[valueAt: place].append(copying: items)
        if replies[valueAt: place].count >= frameByteCount { sendReplies(to: address.origin) }
    }

    /// Sends a reply to where its connection is.
    package mutating func sendReply(
        _ reply: inout ByteBuffer, sequence: UInt64, to address: FlowAddress
    ) {
        let number = ForwardNumber(sequence: sequence)
        guard number.attempt == address.attempt else { return }
        guard longItems.isEmpty, reply.count <= settings.partByteCount,
            let place = replies.index(of: address.origin)
        else { return sendReply(&reply, number, to: address) }
        ForwardFrame.append(
            whole: reply.span, number, address.key, to: &replies[valueAt: place])
        if replies[valueAt: place].count >= frameByteCount { sendReplies(to: address.origin) }
    }

    @inline(never)
    private mutating func sendReply(
        _ reply: inout ByteBuffer, _ number: ForwardNumber, to address: FlowAddress
    ) {
        let node = address.origin.node
        if node != settings.nodeID,
            reply.count > settings.partByteCount || isSendingReply(to: address)
        {
            return longItems[node, default: LongItems()].add(
                .reply(number, to: address), reply.take())
        }
        var start = 0
        repeat {
            let end = min(start + settings.partByteCount, reply.count)
            add(start..<end, of: reply.span, number, to: address)
            start = end
        } while start < reply.count
    }

    /// Adds a reply, or a part of it, to what is collected for its client's loop.
    private mutating func add(
        _ part: Range<Int>, of reply: Span<UInt8>, _ number: ForwardNumber,
        to address: FlowAddress
    ) {
        if replies.index(of: address.origin) == nil { beginReplies(to: address) }
        let place = replies.position(of: address.origin).index
        ForwardFrame.append(
            chunk: part, of: reply, number, address.key, to: &replies[valueAt: place])
        if replies[valueAt: place].count >= frameByteCount {
            sendReplies(to: address.origin)
        }
    }

    /// Whether a long reply to the flow is not sent to its end.
    package func isSendingReply(to address: FlowAddress) -> Bool {
        longItems[address.origin.node]?.hasLine(
            for: .reply(ForwardNumber(sequence: 0), to: address)) ?? false
    }

    @inline(never)
    private mutating func sendLongItems() {
        for node in longItems.keys { sendLongItems(to: node) }
        congestedNodes = longItems.keys.filter {
            longItems[$0]?.replyBacklog ?? 0 > replyBacklogByteCount
        }
    }

    /// Whether a large reply to a client of that event loop must wait.
    package func holdsReplies(to origin: ForwardOrigin.Key) -> Bool {
        replyHolds.isHeld(origin) || congestedNodes.contains(origin.node)
    }

    /// Whether that may be so for any event loop, or this one has asked for a hold.
    package var mayHoldReplies: Bool { !replyHolds.isIdle || !congestedNodes.isEmpty }

    /// Asks these nodes and this node's other event loops to hold large replies to this one, or releases them.
    package mutating func askToHoldReplies(_ isHeld: Bool, of nodes: [NodeID]) {
        let header = header
        for node in nodes where bulkLinks[node] != nil {
            ForwardFrame.append(hold: isHeld, to: &requests[node, default: header])
        }
        for loop in 0..<settings.loopCount where loop != settings.loopIndex {
            ForwardFrame.append(hold: isHeld, to: &requestsToLoops[loop, default: header])
        }
    }

    /// Sends the next parts of long requests and replies, if the link has taken the ones before.
    private mutating func sendLongItems(to node: NodeID) {
        let isOwn = node == settings.nodeID
        guard isOwn || bulkLinks[node] != nil, var long = longItems[node], !long.isLinkBusy else {
            return
        }
        var room = partsAtOnce * settings.partByteCount
        while room > 0, let part = long.next(byteCount: settings.partByteCount) {
            room -= max(part.range.count, min(settings.partByteCount, leastPartCost))
            switch part.item {
            case .request(let item): send(part.range, of: part.bytes, item, to: node)
            case .reply(let number, let address):
                add(part.range, of: part.bytes.span, number, to: address)
                sendReplies(to: address.origin)
            case .receipt(let attempt, let number, let address):
                let receipt = ReceiptPart(
                    attempt: attempt, number: number, offset: part.range.lowerBound,
                    replyByteCount: part.bytes.count, bytes: part.bytes[part.range])
                send(.receipt, receipt.encode(), to: address)
                sendReplies(to: address.origin)
            case .verdict(let bytes, let address):
                room -= bytes.count
                send(.verdict, bytes, to: address)
                sendReplies(to: address.origin)
            }
        }
        long.isLinkBusy = !long.isEmpty && !isOwn
        longItems[node] = long.isEmpty ? nil : long
        if long.isLinkBusy { effects.append(.tellWhenSent(node)) }
    }

    /// Forgets the replies to a former process. Its successor would ignore their frame, and all that is added to it.
    package mutating func dropReplies(to origin: ForwardOrigin.Key) { replies[origin] = nil }

    /// Forgets what is still to be sent to a flow whose client is gone.
    package mutating func dropLongReplies(to address: FlowAddress) {
        longItems[address.origin.node]?.dropReplies(to: address)
    }

    /// The link to a node has taken all that was to be sent.
    package mutating func linkIsFree(to node: NodeID) {
        longItems[node]?.isLinkBusy = false
        untakenNews[node] = nil
    }

    /// Refuses all that a flow has asked from `number` on.
    package mutating func sendRefusal(
        from number: ForwardNumber, isDetour: Bool = false, to address: FlowAddress
    ) {
        beginReplies(to: address)
        ForwardFrame.append(
            refusalFrom: number, isDetour: isDetour, of: address.key,
            to: &replies[address.origin, default: []])
    }

    /// Sends a verdict. Its long replies go ahead of it, as fast as the link takes them.
    package mutating func send(_ verdict: Verdict, to address: FlowAddress) {
        let node = address.origin.node
        // A repeated query is answered by the verdict that is on its way.
        guard longItems[node]?.hasLine(for: .verdict([], to: address)) != true else { return }
        var verdict = verdict
        let ahead = verdict.takeReplies(beyond: settings.partByteCount / 4)
        if ahead.isEmpty { return send(.verdict, verdict.encode(), to: address) }
        guard node == settings.nodeID || bulkLinks[node] != nil else { return }
        for (number, bytes) in ahead {
            longItems[node, default: LongItems()].add(
                .receipt(attempt: verdict.attempt, number: number, to: address), bytes)
        }
        longItems[node, default: LongItems()].add(.verdict(verdict.encode(), to: address), [])
    }

    /// Sends a `verdict`, a `receipt`, a `position` or a `batchReply`.
    package mutating func send(
        _ kind: ForwardFrame.Kind, _ body: [UInt8], to address: FlowAddress
    ) {
        beginReplies(to: address)
        ForwardFrame.append(
            kind, body: body.span, address.key, to: &replies[address.origin, default: []])
        if replies[address.origin, default: []].count >= frameByteCount {
            sendReplies(to: address.origin)
        }
    }

    /// Tells the loop of a flow that all of its requests to that shard wait for a worker.
    package mutating func sendBusy(to address: FlowAddress) {
        beginReplies(to: address)
        ForwardFrame.append(busy: address.key, to: &replies[address.origin, default: []])
    }

    /// Tells the event loop of a flow that its client has taken jobs.
    mutating func sendCredit(_ count: Int, to address: FlowAddress) {
        beginReplies(to: address)
        ForwardFrame.append(credit: count, address.key, to: &replies[address.origin, default: []])
    }

    /// Asks the event loop of a flow whether its blocked clients are still there.
    package mutating func sendRollCall(_ round: UInt64, to address: FlowAddress) {
        beginReplies(to: address)
        ForwardFrame.append(
            .rollCall, round: round, of: address.key.group,
            to: &replies[address.origin, default: []])
    }

    /// Answers a roll call, behind the cancellations so far.
    package mutating func sendPresent(_ round: UInt64, of group: GroupID, to target: ForwardTarget)
    {
        let header = header
        switch target {
        case .here: preconditionFailure("an event loop answers its own roll call")
        case .loop(let loop):
            ForwardFrame.append(
                .present, round: round, of: group, to: &requestsToLoops[loop, default: header])
        case .node(let node):
            ForwardFrame.append(
                .present, round: round, of: group, to: &requests[node, default: header])
        }
    }

    /// Tells a client's node that its request waits until it can be served.
    ///
    /// - Parameters:
    ///   - number: The request's.
    ///   - request: What is to be asked if it must be asked again; empty: the same.
    ///   - blockedClient: Its number in the shard's queue; `nil` for a read.
    ///   - address: The client's flow.
    package mutating func sendWaiting(
        _ number: ForwardNumber, request: [UInt8], as blockedClient: UInt64?,
        to address: FlowAddress
    ) {
        beginReplies(to: address)
        ForwardFrame.append(
            waiting: request, as: blockedClient ?? 0, number, address.key,
            to: &replies[address.origin, default: []])
    }

    /// Tells a client's node that a key is that of a sharded stream, whose partitions it is to ask itself.
    package mutating func sendSharding(
        _ sharding: [UInt8], of key: Span<UInt8>, in database: DatabaseID,
        to address: FlowAddress
    ) {
        beginReplies(to: address)
        ForwardFrame.append(
            sharding: sharding, of: key, in: database, address.key,
            to: &replies[address.origin, default: []])
    }

    // MARK: Feeds

    /// This loop, as leaders know it.
    package var ownAddress: Audience.Address {
        Audience.Address(
            origin: ForwardOrigin.Key(node: settings.nodeID, loop: settings.loopIndex),
            incarnation: incarnation)
    }

    /// Sends a chunk of a feed to a leader, ahead of the requests that follow.
    package mutating func send(interests chunk: FeedChunk, to target: ForwardTarget) {
        let header = header
        for part in chunk.parts(of: frameByteCount) {
            switch target {
            case .here: preconditionFailure("a feed of this loop's is sent elsewhere")
            case .loop(let loop):
                ForwardFrame.append(.interests, part, to: &requestsToLoops[loop, default: header])
            case .node(let node):
                ForwardFrame.append(.interests, part, to: &requests[node, default: header])
                if requests[node, default: []].count >= frameByteCount { sendRequests(to: node) }
            }
        }
    }

    /// Sends a chunk of a feed to a loop, behind the replies so far.
    ///
    /// - Returns: `false`, and nothing is sent, when the link is too far behind.
    package mutating func send(news chunk: FeedChunk, to address: Audience.Address) -> Bool {
        let (origin, node) = (address.origin, address.origin.node)
        if node != settings.nodeID {
            guard untakenNews[node] ?? 0 < newsByteLimit else { return false }
            untakenNews[node, default: 0] += chunk.bytes.count
        }
        for part in chunk.parts(of: frameByteCount) {
            let header = ForwardFrame.begin(loop: origin.loop, incarnation: address.incarnation)
            ForwardFrame.append(.news, part, to: &replies[origin, default: header])
            if replies[origin, default: []].count >= frameByteCount { sendReplies(to: origin) }
        }
        if untakenNews[node] ?? 0 > frameByteCount { effects.append(.tellWhenSent(node)) }
        return true
    }

    private mutating func beginReplies(to address: FlowAddress) {
        guard replies[address.origin] == nil else { return }
        replies[address.origin] = ForwardFrame.begin(
            loop: address.origin.loop, incarnation: address.incarnation)
    }

    private mutating func sendReplies(to origin: ForwardOrigin.Key) {
        guard let body = replies[origin] else { return }
        let isReachable =
            origin.node == settings.nodeID || bulkLinks[origin.node] != nil
            || settings.fault == .lostReadSentAgain
        guard isReachable || body.count > keptReplyByteCount else { return }
        replies[origin] = nil
        let frame = PeerFrame(type: .forwarded, body: body)
        if origin.node == settings.nodeID {
            post(.frame(from: settings.nodeID, frame), to: origin.loop)
        } else {
            send(frame, to: origin.node, over: .bulk)
        }
    }
}

/// What is collected for a peer is sent in frames of about this size; links have a limit to what they carry in one
/// piece.
private let frameByteCount = 2 << 20
/// The most memory that is set aside for the next frame of Raft's messages to a peer.
private let reservedByteCount = 64 << 10
/// Long replies that may wait for a link before further reads do.
private let replyBacklogByteCount = 4 << 20
/// How many parts of long requests and replies are given to a link before it has sent them.
private let partsAtOnce = 4
/// What a short part counts for among them, in bytes.
private let leastPartCost = 4 << 10
/// A link that is further behind with news loses its feeds, so that it fills no memory.
private let newsByteLimit = 64 << 20
/// How much is kept of replies to a node without a link to it; past that they are lost.
private let keptReplyByteCount = 16 << 20
