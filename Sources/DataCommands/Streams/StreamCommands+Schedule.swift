import Commands
import Keyspace
import Primitives
import RESP

/// Entries that come later: `XADD … DELAY`, and those that `STREAM.EVERY` adds again and again.
extension StreamCommands {
    static let streamScheduled: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        let first = try StreamID.start(of: request[2])
        let last = try StreamID.end(of: request[3])
        let limit = try request.countOption(from: 4)
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            return reply.array(0)
        }
        if limit == 0 { return reply.nullArray() }
        guard first <= last else { return reply.array(0) }
        try reply.scheduledEntries(of: keyspace[stream], in: first...last, limit: limit, &context)
    }

    static let streamEvery: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try StreamEveryOptions(parsing: request)
        var place = try context.locate(request[1], of: .stream, in: keyspace)
        if !place.isPresent {
            guard options.recurrence != nil else { return reply.null() }
            keyspace.addStream(request[1], at: &place)
        }
        if options.recurrence == nil, context.fault == .stoppedComesAgain { return reply.null() }
        let stream = keyspace.findStream(at: place)
        // As in `XADD`, a spread key's last ID may come from a shard whose clock is ahead.
        let last = Int64(clamping: keyspace[stream].lastID.milliseconds)
        let time = keyspace[stream].timeToSchedule(
            at: context.now, under: keyspace.clockCorrection)
        let isSkewed =
            context.hasHadRules && context.database == .whole(0)
            && time.now..<time.now + 60_000 ~= last
        let id = try repeatEntry(
            request, options, in: &keyspace[stream], time, now: isSkewed ? last : time.now)
        if let id { reply.id(id) } else { reply.null() }
    }

    /// Entries that come again in the same way already, or don't.
    static let peekStreamEvery: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try StreamEveryOptions(parsing: request)
        let place = try context.locate(request[1], of: .stream, in: keyspace)
        if place.isPresent {
            let stream = keyspace.findStream(at: place)
            if let known = keyspace[stream].findRecurring(request[2]) {
                guard options.isSame(as: known, in: keyspace[stream], request) else { return false }
                reply.id(known)
                return true
            }
        }
        guard options.recurrence == nil else { return false }
        reply.null()
        return true
    }

    /// Has an entry added again and again from now on, or no more.
    ///
    /// - Returns: The ID of the next one, if there is one.
    private static func repeatEntry(
        _ request: borrowing Request, _ options: StreamEveryOptions, in stream: inout Stream,
        _ present: ScheduleTime, now: Int64
    ) throws(CommandError) -> StreamID? {
        let known = stream.findRecurring(request[2])
        if let known, options.isSame(as: known, in: stream, request) { return known }
        guard let recurrence = options.recurrence else {
            if let known { stream.stop(known, now: now) }
            return nil
        }
        // Of a partition, others' clocks may have taken the last ID ahead.
        let last = stream.partition == nil ? 0 : Int64(clamping: stream.lastID.milliseconds)
        let time = present.next(recurrence, after: max(now, last))
        try stream.checkSchedule(at: time)
        stream.keep(present.clock)
        if let known { stream.stop(known, now: now) }
        return stream.schedule(fields(of: request, options.fieldIndices), at: time, recurrence)
    }
}

extension ReplyWriter {
    /// An array of up to `limit` scheduled entries of `range`.
    fileprivate mutating func scheduledEntries(
        of stream: borrowing Stream, in range: ClosedRange<StreamID>, limit: Int,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        let end =
            range.upperBound.next.map { stream.scheduledCount(before: $0) } ?? stream.scheduledCount
        var rest = min(end - stream.scheduledCount(before: range.lowerBound), limit)
        array(rest)
        guard rest > 0, !isDiscarding else { return }
        let byteLimit = try context.willReply(&self, work: rest * Stream.workByEntry)
        stream.forEachScheduled(in: range) { id, entry in
            self.entry(id, entry)
            rest -= 1
            return rest > 0 && !isTooLong
        }
        try context.didReply(&self, restoring: byteLimit)
    }
}
