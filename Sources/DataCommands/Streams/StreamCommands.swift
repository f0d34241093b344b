import Commands
import Keyspace
import Primitives
import RESP

/// Commands on streams (Redis: "Stream commands"): those about their entries.
enum StreamCommands {
    // MARK: Hot path

    static let xadd: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try StreamAddOptions(
            parsing: request, .xadd, nodeSize: context.streamNodeSize)
        var place = try context.locate(request[1], of: .stream, in: keyspace)
        if !place.isPresent {
            guard options.createsStream else { return reply.null() }
            keyspace.addStream(request[1], at: &place)
        } else if options.trims, options.trimming.mayTakeLong(context) {
            try options.trimming.announce(
                for: keyspace[keyspace.findStream(at: place)], adding: 1, &context)
        }
        let (stream, correction) = (keyspace.findStream(at: place), keyspace.clockCorrection)
        reply.id(try add(request, options, to: &keyspace[stream], under: correction, &context))
    }

    /// Without the stream, and where it isn't to be made.
    static let peekXadd: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        // The usual request adds something, whatever the stream is like.
        if request[2].is("*") { return false }
        let options = try StreamAddOptions(parsing: request, .xadd)
        let place = try context.locate(request[1], of: .stream, in: keyspace)
        guard !place.isPresent, !options.createsStream else { return false }
        reply.null()
        return true
    }

    /// Adds the entry of a request.
    ///
    /// - Returns: Its ID, or that of the one that the same producer has added before.
    @inline(never)
    private static func add(
        _ request: borrowing Request, _ options: borrowing StreamAddOptions,
        to stream: inout Stream, under correction: ClockCorrection,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> StreamID {
        let now = context.now
        var idempotentID: [UInt8] = []
        if let producer = options.producerIndex {
            idempotentID = options.idempotentID(of: request)
            if let known = stream.entryID(from: request[producer], idempotentID.span, now: now) {
                return known
            }
        }
        let id: StreamID
        if options.hasTime, case let present = stream.timeToSchedule(at: now, under: correction),
            let time = options.due(from: present)
        {
            var due = context.fault == .delayCutShort ? max(present.now + 1, time - 1000) : time
            // The other partitions' clocks may have taken its last ID ahead of this one's, and so may another shard's for a spread key.
            if stream.partition != nil
                || context.hasHadRules && context.database == .whole(0)
                    && stream.lastID.milliseconds < present.now + 60_000
            {
                due = max(due, Int64(clamping: stream.lastID.milliseconds &+ 1))
            }
            try stream.checkSchedule(at: due)
            stream.keep(present.clock)
            id = stream.schedule(fields(of: request, options.fieldIndices(of: request)), at: due)
            if id.milliseconds > UInt64(due) { context.report.work += workOfFullTime }
        } else {
            let time = stream.clock(under: correction).wallTime(of: now)
            id = try options.id.next(in: stream, now: time)
            stream.append(id, fields(of: request, options.fieldIndices(of: request)))
        }
        if let producer = options.producerIndex {
            stream.keep(id, from: request[producer], idempotentID.span, now: now)
        }
        if options.trims { _ = options.trimming.trim(&stream, &context.report) }
        return id
    }

    /// What it takes to find a later time for an entry when too many are due at the one it asks for; see
    /// ``CommandReport/work``.
    private static let workOfFullTime = 2560

    /// The fields of an entry, whose names are at `indices`, each with its value behind it.
    static func fields(
        of request: borrowing Request, _ indices: StrideTo<Int>
    ) -> StreamFields {
        var fields = StreamFields()
        for index in indices { fields.append(request[index], request[index + 1]) }
        return fields
    }

    static let xrange: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let first = try StreamID.start(of: request[2])
        let last = try StreamID.end(of: request[3])
        try range(first, last, isReversed: false, keyspace, request, &context, &reply)
    }

    static let xrevrange: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let first = try StreamID.start(of: request[3])
        let last = try StreamID.end(of: request[2])
        try range(first, last, isReversed: true, keyspace, request, &context, &reply)
    }

    private static func range(
        _ first: StreamID, _ last: StreamID, isReversed: Bool, _ keyspace: borrowing Keyspace,
        _ request: borrowing Request, _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        let limit = try request.countOption(from: 4)
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            return reply.array(0)
        }
        if limit == 0 { return reply.nullArray() }
        guard first <= last else { return reply.array(0) }
        try reply.entries(
            of: keyspace[stream], in: first...last, limit: limit, isReversed: isReversed, &context)
    }

    static let xlen: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        reply.integer(stream.map { keyspace[$0].count } ?? 0)
    }

    // MARK: Removal

    static let xdel: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        guard let stream else { return reply.integer(0) }
        try request.checkStreamIDs(2..<request.count)
        let correction = keyspace.clockCorrection
        var removed = 0
        for index in 2..<request.count {
            let id = request.streamID(index)
            if keyspace[stream].removeEntry(id)
                || keyspace[stream].cancel(id, now: context.now, under: correction)
            {
                removed += 1
            }
        }
        reply.integer(removed)
    }

    /// No such entries.
    static let peekXdel: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        if let stream = try context.locateStream(request[1], in: keyspace) {
            try request.checkStreamIDs(2..<request.count)
            for index in 2..<request.count {
                let id = request.streamID(index)
                if keyspace[stream].hasEntry(id) || keyspace[stream].isScheduled(id) {
                    return false
                }
            }
        }
        reply.integer(0)
        return true
    }

    static let xdelex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        let options = try StreamRemovalOptions(
            parsing: request, from: 2, featureVersion: context.featureVersion)
        guard let stream else { return reply.noEntries(options.ids.count) }
        try request.checkStreamIDs(options.ids)
        try context.willWork(options.references.work(for: options.ids.count, in: keyspace[stream]))
        let correction = keyspace.clockCorrection
        reply.array(options.ids.count)
        for index in options.ids {
            let id = request.streamID(index)
            let removal =
                keyspace[stream].cancel(id, now: context.now, under: correction)
                ? .removed : keyspace[stream].remove(id, options.references)
            let isAwaited =
                removal == .noEntry && awaits(missing: id, options, keyspace[stream], context)
            reply.integer((isAwaited ? .stillNeeded : removal).rawValue)
        }
    }

    /// Whether `ACKED` refuses an ID without an entry, because a group has yet to read past it or to acknowledge it.
    private static func awaits(
        missing id: StreamID, _ options: StreamRemovalOptions, _ stream: borrowing Stream,
        _ context: borrowing ExecutionContext
    ) -> Bool {
        guard case .respect = options.references,
            context.featureVersion >= FeatureVersion.emptyClaims
        else { return false }
        return stream.mayBeNeeded(id)
    }

    /// No such entries, and nothing that refers to them.
    static let peekXdelex: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        let options = try StreamRemovalOptions(
            parsing: request, from: 2, featureVersion: context.featureVersion)
        if let stream {
            try request.checkStreamIDs(options.ids)
            for index in options.ids {
                let id = request.streamID(index)
                if keyspace[stream].hasEntry(id) || keyspace[stream].isScheduled(id)
                    || awaits(missing: id, options, keyspace[stream], context)
                {
                    return false
                }
                if case .remove = options.references,
                    keyspace[stream].isPending(id)
                {
                    return false
                }
            }
        }
        reply.noEntries(options.ids.count)
        return true
    }

    static let xtrim: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try StreamAddOptions(
            parsing: request, .xtrim, nodeSize: context.streamNodeSize)
        let stream = try context.locateStream(request[1], in: keyspace)
        guard let stream else { return reply.integer(0) }
        if options.trimming.mayTakeLong(context) {
            try options.trimming.announce(for: keyspace[stream], adding: 0, &context)
        }
        reply.integer(options.trimming.trim(&keyspace[stream], &context.report))
    }

    /// No entries are too many.
    static let peekXtrim: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try StreamAddOptions(
            parsing: request, .xtrim, nodeSize: context.streamNodeSize)
        if let stream = try context.locateStream(request[1], in: keyspace),
            options.trimming.excess(in: keyspace[stream]) > 0
        {
            return false
        }
        reply.integer(0)
        return true
    }

    // MARK: Settings

    static let xsetid: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let id = try StreamID(argument: request[2])
        let options = try StreamSetIDOptions(parsing: request, id)
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            throw .noSuchKey
        }
        try options.set(id, of: &keyspace[stream], featureVersion: context.featureVersion)
        reply.ok()
    }

    static let xcfgset: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            throw .noSuchKey
        }
        let settings = try idempotence(
            of: request, present: keyspace[stream].idempotence)
        if settings != keyspace[stream].idempotence {
            keyspace[stream].setIdempotence(settings)
        }
        reply.ok()
    }

    /// Settings as they are.
    static let peekXcfgset: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        guard let stream = try context.locateStream(request[1], in: keyspace) else {
            throw .noSuchKey
        }
        let present = keyspace[stream].idempotence
        guard try idempotence(of: request, present: present) == present else { return false }
        reply.ok()
        return true
    }

    /// Reads `[IDMP-DURATION seconds] [IDMP-MAXSIZE count]`.
    private static func idempotence(
        of request: borrowing Request, present: StreamIdempotence
    ) throws(CommandError) -> StreamIdempotence {
        var (seconds, count): (Int64?, Int64?)
        var index = 2
        while index < request.count {
            guard index + 1 < request.count else { throw .syntax }
            if request[index].equalsIgnoringCase("idmp-duration") {
                guard seconds == nil else { throw .givenTwice("IDMP-DURATION") }
                seconds = try setting(
                    request[index + 1], Int64(StreamIdempotence.greatest.seconds), "IDMP-DURATION",
                    "seconds")
            } else if request[index].equalsIgnoringCase("idmp-maxsize") {
                guard count == nil else { throw .givenTwice("IDMP-MAXSIZE") }
                count = try setting(
                    request[index + 1], Int64(StreamIdempotence.greatest.count), "IDMP-MAXSIZE",
                    "entries")
            } else {
                throw .syntax
            }
            index += 2
        }
        guard seconds != nil || count != nil else {
            throw CommandError("ERR At least one parameter must be specified")
        }
        var settings = present
        if let seconds { settings.seconds = Int(seconds) }
        if let count { settings.count = Int(count) }
        return settings
    }

    private static func setting(
        _ text: Span<UInt8>, _ largest: Int64, _ name: String, _ unit: String
    ) throws(CommandError) -> Int64 {
        let value = try text.integerArgument()
        guard 1...largest ~= value else {
            throw CommandError("ERR \(name) must be between 1 and \(largest) \(unit)")
        }
        return value
    }
}

extension CommandError {
    fileprivate static func givenTwice(_ name: String) -> CommandError {
        CommandError("ERR \(name) specified multiple times")
    }
}

extension ExecutionContext {
    /// Looks up a stream; `nil` without the key.
    mutating func locateStream(
        _ key: Span<UInt8>, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> StreamPlace? {
        let place = try locate(key, of: .stream, in: keyspace)
        return place.isPresent ? keyspace.findStream(at: place) : nil
    }
}
