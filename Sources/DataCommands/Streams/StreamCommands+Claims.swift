import Commands
import Keyspace
import Primitives
import RESP

/// `XPENDING`, `XCLAIM` and `XAUTOCLAIM`: what consumers have not acknowledged.
extension StreamCommands {
    static let xpending: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count > 3 else {
            let (stream, group) = try context.locateGroup(
                request[2], of: request[1], in: keyspace)
            try context.willWork(keyspace[stream][group: group].consumerCount * 64)
            return summarize(keyspace[stream][group: group], &reply)
        }
        let options = try PendingOptions(parsing: request)
        let (stream, group) = try context.locateGroup(request[2], of: request[1], in: keyspace)
        try list(keyspace[stream][group: group], request, options, &context, &reply)
    }

    private static func summarize(_ group: borrowing StreamGroup, _ reply: inout ReplyWriter) {
        reply.array(4)
        reply.integer(group.pendingCount)
        guard let first = group.firstPendingID, let last = group.lastPendingID else {
            reply.null()
            reply.null()
            return reply.nullArray()
        }
        reply.id(first)
        reply.id(last)
        var count = 0
        group.forEachConsumer { if group.pendingCount(of: $0) > 0 { count += 1 } }
        reply.array(count)
        group.forEachConsumer { consumer in
            let pendingCount = group.pendingCount(of: consumer)
            if pendingCount == 0 { return }
            reply.array(2)
            reply.bulk(group.consumerName(consumer))
            reply.bulk(DecimalText(Int64(pendingCount)).bytes)
        }
    }

    private static func list(
        _ group: borrowing StreamGroup, _ request: borrowing Request, _ options: PendingOptions,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var consumer: Int?
        if let name = options.consumerIndex {
            consumer = group.findConsumer(request[name])
            if consumer == nil { return reply.array(0) }
        }
        guard options.first <= options.last, options.count > 0 else { return reply.array(0) }
        let (present, mostInline) = (context.present, context.inlineWork / 64)
        let latest = context.latestDelivery(idleFor: options.idleTime, at: present)
        var found: [(id: StreamID, pending: PendingEntry)] = []
        var passedCount = 0
        group.forEachPending(in: options.first...options.last, of: consumer) { id, pending in
            passedCount += 1
            if pending.consumer == nil || pending.deliveryTime <= latest {
                found.append((id, pending))
            }
            return found.count < options.count && passedCount <= mostInline
        }
        try context.willDo(commonWork: passedCount * 64)
        try context.willWork(found.count * Stream.workByEntry)
        reply.array(found.count)
        for (id, pending) in found {
            reply.array(4)
            reply.id(id)
            if let consumer = pending.consumer {
                reply.bulk(group.consumerName(consumer))
                reply.integer(max(present - pending.deliveryTime, 0))
            } else {
                reply.bulk([])
                reply.integer(-1)
            }
            reply.integer(pending.deliveryCount)
        }
    }

    // MARK: XCLAIM

    static let xclaim: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateGroup(request[2], of: request[1], in: keyspace)
        let options = try StreamClaimOptions(
            parsing: request, now: context.now, correction: keyspace.clockCorrection,
            featureVersion: context.featureVersion)
        if !options.justIDs {
            try context.willWork(options.ids.count * keyspace[stream].averageEntryByteCount)
        }
        let claimed = keyspace[stream].claim(
            request, options, for: request[3], of: group, context)
        answer(claimed, justIDs: options.justIDs, keyspace[stream], &reply)
    }

    private static func answer(
        _ ids: [StreamID], justIDs: Bool, _ stream: borrowing Stream, _ reply: inout ReplyWriter
    ) {
        reply.array(ids.count)
        for id in ids { if justIDs { reply.id(id) } else { reply.entry(id, of: stream) } }
    }

    /// None of the entries has been pending for long enough.
    static let peekXclaim: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateGroup(request[2], of: request[1], in: keyspace)
        let options = try StreamClaimOptions(
            parsing: request, now: context.present, correction: keyspace.clockCorrection,
            featureVersion: context.featureVersion)
        if options.isForced || options.lastID > keyspace[stream][group: group].lastID
            || keyspace[stream].lacksClaimant(request[3], in: group, context)
        {
            return false
        }
        for index in options.ids {
            let id = request.streamID(index)
            guard let pending = keyspace[stream][group: group].pending(id) else { continue }
            if !keyspace[stream].hasEntry(id)
                || pending.hasBeenIdle(for: options.idleTime, now: context.present)
            {
                return false
            }
        }
        reply.array(0)
        return true
    }

    // MARK: XAUTOCLAIM

    static let xautoclaim: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try StreamWalkOptions(parsing: request)
        let (stream, group) = try context.locateGroup(request[2], of: request[1], in: keyspace)
        let walk = try keyspace[stream].findClaimable(options, of: group, &context)
        keyspace[stream].claim(walk, options, for: request[3], of: group, context)
        reply.array(3)
        reply.id(walk.next)
        answer(walk.claimed, justIDs: options.justIDs, keyspace[stream], &reply)
        answer(walk.gone, justIDs: true, keyspace[stream], &reply)
    }

    /// Nothing is pending from the start on.
    static let peekXautoclaim: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try StreamWalkOptions(parsing: request)
        let (stream, group) = try context.locateGroup(request[2], of: request[1], in: keyspace)
        var isEmpty = true
        keyspace[stream][group: group].forEachPending(in: options.start...(.largest)) { _, _ in
            isEmpty = false
            return false
        }
        guard isEmpty, !keyspace[stream].lacksClaimant(request[3], in: group, context) else {
            return false
        }
        reply.array(3)
        reply.id(.smallest)
        reply.array(0)
        reply.array(0)
        return true
    }
}
