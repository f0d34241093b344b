import Commands
import Keyspace
import RESP

/// `XINFO`: what streams, groups and consumers are like.
extension StreamCommands {
    /// How many entries, and pending ones of each group and consumer, `FULL` shows when the request doesn't say.
    private static let usualCount = 10

    static let xinfoStream: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[2], in: keyspace) else {
            throw .noSuchKey
        }
        guard request.count > 3 else { return summarize(keyspace[stream], &reply) }
        let isCounted = request.count == 6 && request[4].equalsIgnoringCase("count")
        guard request.count == 4 || isCounted, request[3].equalsIgnoringCase("full") else {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "xinfo")
        }
        var count = usualCount
        if isCounted {
            let given = try request[5].integerArgument()
            count = given < 0 ? usualCount : given == 0 ? .max : Int(given)
        }
        try describe(keyspace[stream], count, keyspace.clockCorrection, &context, &reply)
    }

    private static func summarize(_ stream: borrowing Stream, _ reply: inout ReplyWriter) {
        reply.begin(with: stream, otherCount: 3)
        reply.bulk("groups")
        reply.integer(stream.groupCount)
        reply.bulk("first-entry")
        if let id = stream.firstEntryID { reply.entry(id, of: stream) } else { reply.null() }
        reply.bulk("last-entry")
        if let id = stream.lastEntryID { reply.entry(id, of: stream) } else { reply.null() }
    }

    private static func describe(
        _ stream: borrowing Stream, _ count: Int, _ correction: ClockCorrection,
        _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var itemCount = 0
        for group in 0..<stream.groupCount {
            // The group and each of its consumers list their pending entries.
            let listCount = 1 + stream[group: group].consumerCount
            let pendingCount = stream[group: group].pendingCount
            itemCount += listCount + min(2 * pendingCount, listCount * min(count, pendingCount))
        }
        try context.willWork(itemCount * Stream.workByEntry)
        reply.begin(with: stream, otherCount: 2)
        reply.bulk("entries")
        try reply.entries(of: stream, in: .smallest...(.largest), limit: count, &context)
        reply.bulk("groups")
        reply.array(stream.groupCount)
        let progress = StreamProgress(of: stream)
        for group in 0..<stream.groupCount {
            describe(stream[group: group], progress, count, correction, &reply)
        }
    }

    private static func describe(
        _ group: borrowing StreamGroup, _ progress: StreamProgress, _ count: Int,
        _ correction: ClockCorrection,
        _ reply: inout ReplyWriter
    ) {
        var ownedCount = 0
        group.forEachConsumer { ownedCount += group.pendingCount(of: $0) }
        // Clients that don't know the field fail at it. Who uses XNACK does.
        let returnedCount = group.pendingCount - ownedCount
        reply.map(returnedCount > 0 ? 8 : 7)
        reply.bulk("name")
        reply.bulk(group.name)
        reply.progress(of: group, progress)
        reply.pair("pel-count", group.pendingCount)
        if returnedCount > 0 { reply.pair("nacked-count", returnedCount) }
        reply.bulk("pending")
        reply.array(min(count, group.pendingCount))
        var rest = count
        group.forEachPending(in: .smallest...(.largest)) { id, pending in
            reply.array(4)
            reply.id(id)
            if let consumer = pending.consumer {
                reply.bulk(group.consumerName(consumer))
            } else {
                reply.bulk([])
            }
            reply.integer(correction.positiveWallTime(of: pending.deliveryTime))
            reply.integer(pending.deliveryCount)
            rest -= 1
            return rest > 0
        }
        reply.bulk("consumers")
        reply.array(group.consumerCount)
        group.forEachConsumer { describe($0, of: group, count, correction, &reply) }
    }

    private static func describe(
        _ consumer: Int, of group: borrowing StreamGroup, _ count: Int,
        _ correction: ClockCorrection, _ reply: inout ReplyWriter
    ) {
        let times = group[consumer: consumer]
        let pendingCount = group.pendingCount(of: consumer)
        reply.map(5)
        reply.bulk("name")
        reply.bulk(group.consumerName(consumer))
        reply.pair("seen-time", Int(correction.positiveWallTime(of: times.seenTime)))
        reply.pair("active-time", Int(correction.positiveWallTime(of: times.activeTime ?? -1)))
        reply.pair("pel-count", pendingCount)
        reply.bulk("pending")
        reply.array(min(count, pendingCount))
        var rest = count
        group.forEachPending(in: .smallest...(.largest), of: consumer) { id, pending in
            reply.array(3)
            reply.id(id)
            reply.integer(correction.positiveWallTime(of: pending.deliveryTime))
            reply.integer(pending.deliveryCount)
            rest -= 1
            return rest > 0
        }
    }

    static let xinfoGroups: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[2], in: keyspace) else {
            throw .noSuchKey
        }
        let progress = StreamProgress(of: keyspace[stream])
        let count = keyspace[stream].groupCount
        try context.willWork(count * Stream.workByEntry)
        reply.array(count)
        for group in 0..<count {
            reply.describe(keyspace[stream][group: group], progress)
        }
    }

    static let xinfoConsumers: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[2], in: keyspace) else {
            throw .noSuchKey
        }
        guard let group = keyspace[stream].findGroup(request[3]) else {
            throw .noGroup(request[3], ofKey: request[2])
        }
        try context.willWork(keyspace[stream][group: group].consumerCount * Stream.workByEntry)
        list(keyspace[stream][group: group], present: context.present, &reply)
    }

    private static func list(
        _ group: borrowing StreamGroup, present: Int64, _ reply: inout ReplyWriter
    ) {
        reply.array(group.consumerCount)
        group.forEachConsumer { consumer in
            let times = group[consumer: consumer]
            reply.map(4)
            reply.bulk("name")
            reply.bulk(group.consumerName(consumer))
            reply.pair("pending", group.pendingCount(of: consumer))
            reply.pair("idle", Int(max(present - times.seenTime, 0)))
            reply.pair("inactive", Int(times.activeTime.map { max(present - $0, 0) } ?? -1))
        }
    }
}

extension ReplyWriter {
    /// How many entries Redis keeps in a key of its radix tree.
    private static let entriesByKey = 100

    /// Begins a map with what both forms of `XINFO STREAM` tell.
    ///
    /// What producers have added comes only where `XADD … IDMP` or `XCFGSET` has been used.
    fileprivate mutating func begin(with stream: borrowing Stream, otherCount: Int) {
        let counts = stream.producerCounts
        let idempotence = stream.idempotence
        let hasProducers =
            counts.added > 0 || counts.duplicates > 0 || idempotence != StreamIdempotence()
        map(7 + (hasProducers ? 6 : 0) + otherCount)
        pair("length", stream.count)
        let keyCount = (stream.count + Self.entriesByKey - 1) / Self.entriesByKey
        pair("radix-tree-keys", keyCount)
        pair("radix-tree-nodes", keyCount + 1)
        pair("last-generated-id", stream.lastID)
        pair("max-deleted-entry-id", stream.greatestDeletedID)
        pair("entries-added", Int(truncatingIfNeeded: stream.addedCount))
        pair("recorded-first-entry-id", stream.firstEntryID ?? .smallest)
        guard hasProducers else { return }
        pair("idmp-duration", idempotence.seconds)
        pair("idmp-maxsize", idempotence.count)
        pair("pids-tracked", counts.producers)
        pair("iids-tracked", counts.kept)
        pair("iids-added", Int(truncatingIfNeeded: counts.added))
        pair("iids-duplicates", Int(truncatingIfNeeded: counts.duplicates))
    }

    fileprivate mutating func describe(
        _ group: borrowing StreamGroup, _ progress: StreamProgress
    ) {
        map(6)
        bulk("name")
        bulk(group.name)
        pair("consumers", group.consumerCount)
        pair("pending", group.pendingCount)
        self.progress(of: group, progress)
    }

    /// What is left to read for a group.
    fileprivate mutating func progress(
        of group: borrowing StreamGroup, _ progress: StreamProgress
    ) {
        pair("last-delivered-id", group.lastID)
        bulk("entries-read")
        if let count = group.entriesRead {
            integer(count - min(max(count, 0), Int64(group.fairBacklogCount)))
        } else {
            null()
        }
        bulk("lag")
        if let lag = progress.lag(of: group) { integer(lag) } else { null() }
    }

    mutating func pair(_ name: String, _ value: Int) {
        bulk(name)
        integer(value)
    }

    fileprivate mutating func pair(_ name: String, _ value: StreamID) {
        bulk(name)
        id(value)
    }
}
