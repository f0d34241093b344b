import Keyspace
import Primitives
import RESP

/// Streams that keep themselves short, and groups that are work queues.
extension StreamCommands {
    static let streamSet: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .stream, in: keyspace)
        let settings = try settings(of: request, at: place, in: keyspace)
        if !place.isPresent { keyspace.addStream(request[1], at: &place) }
        let stream = keyspace.findStream(at: place)
        if settings.retention != keyspace[stream].retention {
            keyspace[stream].setRetention(settings.retention)
        }
        if let index = settings.groupIndex {
            let group = keyspace[stream].findOrAddGroup(request[index])
            var queue = settings.queue
            if context.fault == .oneMoreOfKey { queue.mostOfKey += 1 }
            if context.fault == .oneMoreInPeriod, queue.rate > 0 { queue.rate += 1 }
            if keyspace[stream][group: group].queueSettings != queue {
                keyspace[stream][group: group].setQueue(queue)
            }
        }
        reply.ok()
    }

    /// Everything is set like that: each worker may say it when it starts.
    static let peekStreamSet: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .stream, in: keyspace)
        let settings = try settings(of: request, at: place, in: keyspace)
        guard place.isPresent else { return false }
        let stream = keyspace.findStream(at: place)
        guard settings.retention == keyspace[stream].retention else { return false }
        if let index = settings.groupIndex {
            guard let group = keyspace[stream].findGroup(request[index]),
                keyspace[stream][group: group].queueSettings == settings.queue
            else { return false }
        }
        reply.ok()
        return true
    }

    private static func settings(
        of request: borrowing Request, at place: borrowing Place, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> StreamSettings {
        let stream = place.isPresent ? keyspace.findStream(at: place) : nil
        let settings = try StreamSettings(
            parsing: request, stream.map { keyspace[$0].retention } ?? StreamRetention()
        ) { name in
            guard let stream, let group = keyspace[stream].findGroup(name) else { return nil }
            return keyspace[stream][group: group].queueSettings
        }
        guard settings.partitions == nil else {
            throw CommandError(
                "ERR PARTITIONS can't be set in MULTI, in a script, or through a proxy of an older release"
            )
        }
        guard settings.groupIndex == nil || Keyspace.deadLetterKey(of: request[1]) != nil else {
            throw CommandError(
                "ERR the key can't be a work queue's: its dead letters need a name of their own in the "
                    + "same slot")
        }
        return settings
    }

    static let streamGet: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            return reply.null()
        }
        var group: Int?
        if request.count > 2 {
            guard request.count == 4, request[2].equalsIgnoringCase("group") else { throw .syntax }
            group = keyspace[stream].findGroup(request[3])
            guard let group else { throw .noGroup(request[3], ofKey: request[1]) }
            guard keyspace[stream][group: group].isQueue else {
                throw CommandError(
                    "ERR the group is no work queue: STREAM.SET key GROUP name makes it one")
            }
        }
        let retention = keyspace[stream].retention
        reply.map(group == nil ? 5 : 14)
        reply.pair("maxlen", Int(retention.mostEntries))
        reply.pair("maxage", Int(retention.longestAge))
        reply.bulk("keep")
        reply.bulk(retention.removesDone ? "unacked" : "all")
        reply.pair("scheduled", keyspace[stream].scheduledCount)
        let dead = try deadLetters(of: request[1], in: keyspace, &context)
        reply.pair("dead", dead.map { keyspace[$0].count } ?? 0)
        if let group { reply.queue(keyspace[stream][group: group]) }
    }

    static let streamRedrive: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let limit = try countOption(of: request, from: 2)
        guard let stream = try context.locateStream(request[1], in: keyspace),
            let dead = try deadLetters(of: request[1], in: keyspace, &context)
        else { return reply.integer(0) }
        if limit > 0, keyspace[dead].count > 0 {
            if context.hasElementLimits {
                try context.willMake(redriveByteCount)
            } else {
                let (count, byteCount) = (
                    keyspace[dead].count, keyspace[dead].averageEntryByteCount
                )
                // Letters of removed groups are passed without counting towards the limit.
                try context.willDo(
                    commonWork: min(redriveByteCount, count * (byteCount + Stream.workByEntry)))
                try context.willMake(min(redriveByteCount, min(limit, count) * byteCount))
            }
        }
        reply.integer(
            keyspace.putBack(
                to: stream, from: dead, limit: limit, now: context.now, work: &context.report.work))
        // There, who waits for dead letters is tried again though none were put back.
        if context.level < ApplyLevel.changes, keyspace.changes.areHeard,
            let name = Keyspace.deadLetterKey(of: request[1])
        {
            keyspace.changes.append(.value, of: name.span)
        }
    }

    /// The most work, and the most bytes, that a call counts for.
    private static let redriveByteCount = 8 << 20

    /// There are no dead letters.
    static let peekStreamRedrive: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let limit = try countOption(of: request, from: 2)
        if try context.locateStream(request[1], in: keyspace) != nil,
            let dead = try deadLetters(of: request[1], in: keyspace, &context),
            limit > 0, keyspace[dead].count > 0
        {
            return false
        }
        reply.integer(0)
        return true
    }

    private static func deadLetters(
        of key: Span<UInt8>, in keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> StreamPlace? {
        guard let name = Keyspace.deadLetterKey(of: key) else { return nil }
        return try context.locateStream(name.span, in: keyspace)
    }
}

extension Stream {
    /// The number of a group, which is made if it isn't there, and then reads from the first entry on.
    fileprivate mutating func findOrAddGroup(_ name: Span<UInt8>) -> Int {
        if findGroup(name) == nil { addGroup(name, lastID: .smallest, entriesRead: 0) }
        guard let group = findGroup(name) else { preconditionFailure("a group that was added") }
        return group
    }
}

extension ReplyWriter {
    fileprivate mutating func queue(_ group: borrowing StreamGroup) {
        guard let settings = group.queueSettings else { return }
        pair("ackwait", Int(settings.acknowledgementTime))
        bulk("backoff")
        array(2)
        integer(settings.firstBackoff)
        integer(settings.longestBackoff)
        pair("maxdeliver", Int(settings.mostDeliveries))
        pair("maxpending", Int(settings.mostPending))
        bulk("rate")
        array(2)
        integer(settings.rate)
        integer(settings.ratePeriod)
        bulk("perkey")
        array(2)
        bulk(settings.keyField)
        integer(settings.mostOfKey)
        pair("pending", group.heldCount)
        pair("waiting", group.waitingCount)
        pair("passed-over", group.passedOverCount)
    }
}
