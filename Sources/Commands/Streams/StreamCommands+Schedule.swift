import Keyspace
import Primitives
import RESP

/// When an entry is to enter its stream: `DELAY milliseconds` or `AT unix-time-milliseconds` of `XADD`.
enum EntryTime {
    case after(Int64)
    case at(Int64)

    /// - Returns: `nil` when `word` is neither.
    /// - Throws: When `value` is no such time.
    init?(_ word: Span<UInt8>, _ value: Span<UInt8>) throws(CommandError) {
        if word.isKeyword("delay") {
            self = .after(try value.duration("DELAY"))
        } else if word.equalsIgnoringCase("at") {
            self = .at(try value.duration("AT", from: 0))
        } else {
            return nil
        }
    }
}

/// Entries that come later: `XADD … DELAY`, and those that `STREAM.EVERY` adds again and again.
extension StreamCommands {
    static let streamScheduled: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        let first = try StreamID.start(of: request[2])
        let last = try StreamID.end(of: request[3])
        let limit = try countOption(of: request, from: 4)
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
        let isSkewed =
            context.hasHadRules && context.database == .whole(0)
            && context.now..<context.now + 60_000 ~= last
        let id = try repeatEntry(
            request, options, in: &keyspace[stream], now: isSkewed ? last : context.now)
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
        now: Int64
    ) throws(CommandError) -> StreamID? {
        let known = stream.findRecurring(request[2])
        if let known, options.isSame(as: known, in: stream, request) { return known }
        guard let recurrence = options.recurrence else {
            if let known { stream.stop(known, now: now) }
            return nil
        }
        // Of a partition, others' clocks may have taken the last ID ahead.
        let last = stream.partition == nil ? 0 : Int64(clamping: stream.lastID.milliseconds)
        let time = recurrence.time(after: max(now, last))
        try stream.checkSchedule(at: time)
        if let known { stream.stop(known, now: now) }
        return stream.schedule(fields(of: request, options.fieldIndices), at: time, recurrence)
    }
}

/// The arguments of `STREAM.EVERY` behind the key.
struct StreamEveryOptions {
    /// `nil`: the entries are to come no more.
    let recurrence: StreamRecurrence?
    /// Where the names of the fields are, each with its value behind it.
    let fieldIndices: StrideTo<Int>

    private static let nameByteLimit = 1024

    init(parsing request: borrowing Request) throws(CommandError) {
        guard 1...Self.nameByteLimit ~= request[2].count else {
            throw CommandError("ERR the name must have 1 to \(Self.nameByteLimit) bytes")
        }
        let period = try request[3].duration("the period", from: 0)
        var (index, offset): (Int, Int64) = (4, 0)
        if index + 1 < request.count, request[index].equalsIgnoringCase("offset") {
            offset = try request[index + 1].duration("OFFSET", from: 0)
            index += 2
        }
        fieldIndices = stride(from: index + 1, to: request.count, by: 2)
        if index < request.count {
            guard request[index].is("*") else { throw .syntax }
            let count = request.count - index - 1
            guard count > 0, count % 2 == 0 else { throw .wrongArgumentCount("stream.every") }
        } else if period > 0 {
            throw .wrongArgumentCount("stream.every")
        }
        recurrence =
            period == 0
            ? nil : StreamRecurrence(name: request.copy(2), period: period, offset: offset)
    }

    /// Whether the entry that comes next under the same name is the one that is asked for.
    func isSame(
        as known: StreamID, in stream: borrowing Stream, _ request: borrowing Request
    ) -> Bool {
        guard let recurrence, stream.recurrence(of: known) == recurrence else { return false }
        var isSame = false
        stream.forEachScheduled(in: known...known) { _, entry in
            var index = fieldIndices.first { _ in true } ?? request.count
            isSame = index + entry.fieldCount * 2 == request.count
            entry.forEachField { name, value in
                isSame = isSame && request[index].equals(name) && request[index + 1].equals(value)
                index += 2
            }
            return false
        }
        return isSame
    }
}

extension Stream {
    /// Checks that an entry can be scheduled for `time`.
    func checkSchedule(at time: Int64) throws(CommandError) {
        guard !isCapturing else { throw .notOfCaptureStreams("a delayed entry") }
        guard UInt64(time) > lastID.milliseconds else {
            throw CommandError(
                "ERR The stream's last ID has a later time than the entry would have")
        }
    }

    /// Checks that an ID, which is to be the stream's last one, leaves room for the scheduled entries.
    func checkLeavesSchedule(_ id: StreamID) throws(CommandError) {
        guard scheduledTime == Keyspace.noDeadline || id.milliseconds < UInt64(scheduledTime)
        else {
            throw CommandError(
                "ERR The ID must have an earlier time than the entries that are scheduled")
        }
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
