import Primitives
import Sessions
import ShardState

/// The fast path for pipelines: a flow is looked up once for a run of requests or replies. The state is the same as if they were handled one by one.
extension Forwarding {
    /// Sends a run of a client's new requests within its current attempt.
    ///
    /// - Returns: `false`, and nothing is done, if the first one needs the general path.
    @inline(never)
    package mutating func send(
        _ run: borrowing RequestRun, _ bytes: Span<UInt8>, of session: SessionIndex,
        to group: GroupID, at target: ForwardTarget, now: Moment, using services: inout LoopServices
    ) -> Bool {
        let sequence = services.connections[session].replies.next
        guard !services.outbox.hasLongItems, !services.connections[session].hasNoPendingReplies,
            let flow = clients[session].flow(to: group),
            !run.isWrite || !owesCredit(flow, of: session, services),
            let number = clients[session].flows[flow].number(
                run, to: target, sequence: sequence)
        else { return false }
        let version = services.connections[session].version
        let tracking = AttemptTracking(
            unanswered: UInt16(clamping: services.connections[session].pendingReplyCount))
        let first = ForwardItem.request(
            of: FlowKey(connection: services.connections.id(of: session), group: group), number,
            at: KeyLocation(slot: run[0].slot, database: run.database), version: version, .first,
            touchesKeys: services.touchesKeys(session) || !target.knowsNoTouch(services),
            clients[session].flows[flow].pin == nil ? nil : tracking)
        services.outbox.forward(
            run, bytes, first: first,
            isCompact: services.settings.compactsRuns
                && services.cluster.metadata.featureVersion >= FeatureVersion.compactRuns,
            to: target)
        let since = run.isWrite ? positions[group] : .zero
        clients[session].requests.forget(before: services.connections[session].replies.head)
        clients[session].requests.append(
            run, bytes, sequence: sequence, number: number, group: group, version: version,
            since: since, now: now.boot)
        for _ in 0..<run.count { _ = services.connections[session].replies.append() }
        services.connections[session].forwardedByteCount += run.byteCount
        services.statistics.forwards += run.count
        return true
    }

    /// Keeps a run of new requests that a shard of this event loop has accepted. It is the end of `bytes`, and `last` is its last reply.
    package mutating func noteRunHere(
        _ run: borrowing RequestRun, ending bytes: Span<UInt8>, at last: ReplyTicket,
        of group: GroupID, using services: borrowing LoopServices
    ) {
        let session = last.session.index
        clients[session].requests.forget(before: services.connections[session].replies.head)
        clients[session].requests.append(
            run, bytes.extracting(last: run.byteCount),
            sequence: last.sequence &- UInt64(run.count &- 1), number: nil, group: group,
            version: last.version, since: .zero, now: .zero)
    }

    /// Delivers replies as long as each is its client's oldest pending one, and returns the item behind them.
    @inline(__always)
    mutating func nextItem(
        of frame: Span<UInt8>, _ reader: inout ForwardReader, now: Moment,
        using services: inout LoopServices
    ) throws(DecodingFailure) -> ForwardReader.Item? {
        while services.settings.takesFastPath,
            let end = deliverRun(at: reader.offset, of: frame, now: now, using: &services)
        {
            try reader.skip(to: end)
        }
        return try reader.next()
    }

    /// - Returns: Where the delivered replies of one flow end; `nil` if there are none.
    private mutating func deliverRun(
        at offset: Int, of frame: Span<UInt8>, now: Moment, using services: inout LoopServices
    ) -> Int? {
        guard var reply = ForwardFrame.WholeReply(at: offset, of: frame),
            let session = client(reply.flow, services),
            let flow = clients[session].flow(to: reply.flow.group),
            !clients[session].flows[flow].isOver,
            clients[session].flows[flow].partialReply.isEmpty
        else { return nil }
        clients[session].requests.forget(before: services.connections[session].replies.head)
        var record = clients[session].requests.indices.lowerBound
        var end: Int?
        while clients[session].requests.isSent(
            record, as: reply.number, to: reply.flow.group,
            for: services.connections[session].replies.head),
            services.connections.deliverInTurn(frame.extracting(reply.bytes), to: session)
        {
            (end, record) = (reply.bytes.upperBound, record &+ 1)
            if reply.advance(in: frame) { continue }
            guard let next = ForwardFrame.WholeReply(at: reply.bytes.upperBound, of: frame),
                next.flow == reply.flow
            else { break }
            reply = next
        }
        guard end != nil else { return nil }
        services.connections.endDeliveries(to: session)
        clients[session].flows[flow].lastReplyAt = now.boot
        let last = clients[session].requests[record - 1].sequence
        clients[session].requests.forget(before: last)
        return end
    }
}
