import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// Requests whose leader was lost: the present leader knows which of them took effect (docs/internals/requests.md).
extension Forwarding {
    // MARK: Before a failure

    /// Sends the flow's unanswered reads since its last write once more, to be logged ahead of the write that follows. Without
    /// receipts they could be neither answered nor repeated once that write is done.
    @inline(never)
    mutating func sendShadowReads(
        in flow: Int, for requester: Requester, using services: inout LoopServices
    ) {
        let session = requester.session
        let reads = exchange(&clients[session].flows[flow].readsSinceWrite, with: .init())
        guard !services.connections[session].hasNoPendingReplies,
            services.settings.fault != .noShadowReads
        else { return }
        let (group, target) = (
            clients[session].flows[flow].group, clients[session].flows[flow].target
        )
        let key = FlowKey(connection: services.connections.id(of: session), group: group)
        let indices = clients[session].requests.indices
        let first = clients[session].requests.index(of: reads.firstSequence) ?? indices.lowerBound
        for index in first..<indices.upperBound {
            let record = clients[session].requests[index]
            guard record.sequence < requester.sequence ?? .max else { break }
            guard record.group == group, case .sent(let number, _) = record.state,
                isUnanswered(index, of: session, services)
            else { continue }
            let bytes = clients[session].requests.request(record)
            services.outbox.forward(
                .request(
                    of: key, number, at: record.location, version: record.version, .shadow,
                    touchesKeys: false, nil), bytes.span, to: target)
        }
    }

    // MARK: Asking

    /// Ends a pinned attempt, and begins to find out what became of its unanswered requests.
    mutating func beginSettlement(
        _ flow: Int, of session: SessionIndex, isLinkLost: Bool, now: Moment,
        _ services: borrowing LoopServices
    ) {
        clients[session].flows[flow].isOver = true
        guard clients[session].flows[flow].settlement == nil else {
            if isLinkLost { clients[session].flows[flow].settlement?.isLinkLost = true }
            return
        }
        guard firstOpen(in: flow, of: session, services) != nil else { return }
        clients[session].flows[flow].settlement = Settlement(
            isLinkLost: isLinkLost, now: now.boot)
        settling[clients[session].flows[flow].group, default: []].append(
            services.connections.reference(to: session))
    }

    /// Sends the queries for a shard that are due to its leader.
    package mutating func askForVerdicts(
        of group: GroupID, from leader: ForwardTarget, now: Moment,
        using services: inout LoopServices
    ) {
        let target: ForwardTarget =
            if case .node = leader { leader } else { .loop(services.cluster.loop(of: group)) }
        let term = services.cluster.leaders[group]?.term ?? .zero
        var remaining: [SessionReference] = []
        for reference in settling[group] ?? [] {
            guard let session = services.connections.session(reference),
                let flow = clients[session].flow(to: group),
                clients[session].flows[flow].settlement?.isDecided == false,
                let pin = clients[session].flows[flow].pin,
                let first = firstOpen(in: flow, of: session, services)
            else { continue }
            remaining.append(reference)
            guard
                clients[session].flows[flow].settlement?.shouldAsk(
                    target, in: term, now: now.boot) == true
            else { continue }
            let query = SettleQuery(pin: pin, firstNumber: first.number.number).encode()
            services.outbox.forward(
                .settle(FlowKey(connection: services.connections.id(of: session), group: group)),
                query.span, to: target)
        }
        settling[group] = remaining.isEmpty ? nil : remaining
    }

    /// The flow's oldest request that was sent and is not answered.
    func firstOpen(in flow: Int, of session: SessionIndex, _ services: borrowing LoopServices)
        -> (number: ForwardNumber, sentAt: Instant)?
    {
        let group = clients[session].flows[flow].group
        for record in clients[session].requests.indices
        where clients[session].requests[record].group == group
            && isUnanswered(record, of: session, services)
        {
            if case .sent(let number, let time) = clients[session].requests[record].state {
                return (number, time)
            }
        }
        return nil
    }

    // MARK: Verdicts

    @inline(never)
    mutating func receive(
        _ part: ReceiptPart, for key: FlowKey, from node: NodeID, now: Moment,
        _ services: borrowing LoopServices
    ) {
        guard let session = client(key, services),
            let flow = clients[session].flow(to: key.group),
            clients[session].flows[flow].pin?.attempt == part.attempt
        else { return }
        clients[session].flows[flow].lastReplyAt = now.boot
        clients[session].flows[flow].settlement?.receive(part, from: node, now: now.boot)
    }

    @inline(never)
    mutating func apply(
        _ verdict: Verdict, to key: FlowKey, now: Moment, using services: inout LoopServices
    ) {
        guard let session = client(key, services),
            let flow = clients[session].flow(to: key.group),
            clients[session].flows[flow].pin?.attempt == verdict.attempt,
            let verdict = clients[session].flows[flow].settlement?.decide(by: verdict)
        else { return }
        let logsMessages = services.cluster.metadata.featureVersion >= FeatureVersion.loggedMessages
        var (records, sent): ([Int], [Verdict.Sent]) = ([], [])
        for index in clients[session].requests.indices {
            let record = clients[session].requests[index]
            guard record.group == key.group, case .sent(let number, _) = record.state,
                number.attempt == clients[session].flows[flow].attempt
            else { continue }
            records.append(index)
            sent.append(
                Verdict.Sent(
                    number: number.number,
                    kind: !record.isWrite
                        ? .read
                        : logsMessages || topic(of: index, of: session, services) == nil
                            ? .write : .message,
                    since: services.settings.fault == .receiptFloorIgnored
                        ? verdict.floor : record.since,
                    isAnswered: !isUnanswered(index, of: session, services)))
        }
        for (position, outcome) in verdict.outcomes(of: sent).enumerated() {
            let record = records[position]
            switch outcome {
            case .answered, .unknown: continue
            case .deliver(let bytes):
                let topics = (verdict.topics[sent[position].number] ?? []).map {
                    (
                        kind: $0.first.flatMap(TopicKind.init(rawValue:)) ?? .channel,
                        channel: Array($0.dropFirst())
                    )
                }
                answer(record, of: session, with: bytes, doubting: topics, using: &services)
                services.statistics.recoveredReplies += 1
            case .resend:
                clients[session].requests.noteLoss(at: record, isSettled: true)
                if clients[session].requests[record].lossCount < Self.lossLimit {
                    setRefused(record, of: session, now: now, using: &services)
                } else {
                    fail(record, of: session, .lostTooOften, using: &services)
                }
            case .cutOff: cutOff(record, of: session, using: &services)
            }
        }
        if clients[session].flows[flow].settlement?.isLinkLost == true {
            giveUp(flow, of: session, now: now, using: &services)
        }
    }

    /// Answers a client's `PUBLISH` with 0, once the subscribers that may have missed it are disconnected.
    private mutating func cutOff(
        _ record: Int, of session: SessionIndex, using services: inout LoopServices
    ) {
        // ``Announcements`` act for no client, and disconnect the subscribers themselves when they get an error.
        guard
            services.connections[session].actsForClient,
            let topic = topic(of: record, of: session, services)
        else {
            return fail(record, of: session, .unknownFate, using: &services)
        }
        answer(record, of: session, with: Array(":0\r\n".utf8), doubting: [topic], using: &services)
    }

    /// Answers a request once the subscribers of `topics` are disconnected: its messages may be lost, or still on their way.
    private mutating func answer(
        _ record: Int, of session: SessionIndex, with bytes: [UInt8],
        doubting topics: [(kind: TopicKind, channel: [UInt8])], using services: inout LoopServices
    ) {
        let ticket = ticket(for: record, of: session, services)
        guard !topics.isEmpty else {
            var bytes = bytes
            let reply = services.connections.beginReply(ticket, byteCount: bytes.count)
            services.connections.writer.raw(taking: &bytes)
            return services.endReply(reply)
        }
        clients[session].requests.set(.here, at: record)
        // The client's next message must wait for that.
        services.connections[session].publishedEnd = 0
        cutOffMessages.append(Announcement(doubted: topics, ticket: ticket, reply: bytes))
    }

    /// The channel to which a request publishes, if it does.
    private func topic(of record: Int, of session: SessionIndex, _ services: borrowing LoopServices)
        -> (kind: TopicKind, channel: [UInt8])?
    {
        let bytes = clients[session].requests.request(clients[session].requests[record])
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes.span, into: &frame),
            let message = services.executor.table.heard[row].message, message.isPublishing
        else { return nil }
        return (message.kind, Request(bytes: bytes.span, frame: frame).copy(1))
    }
}
