import Commands
import Keyspace
import Primitives
import RESP

/// `XREAD`.
///
/// A blocking command has two parts: one tries to serve it, the other says what becomes of it if there is nothing
/// (``CommandReport/wait``). While it waits it is run again as it is, so that the request must mean the same
/// each time.
extension StreamCommands {
    /// A stream that has something for the reader.
    private struct Reading {
        let key: Int
        let place: StreamPlace
        let range: ClosedRange<StreamID>
        var limit: Int
    }

    // MARK: Hot path

    static let xread: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        // A reply that may be stored must be the same on replicas of an older release.
        let featureVersion =
            context.isInScript || context.isReplyKept
            ? context.featureVersion : FeatureVersion.newest
        let options = try StreamReadOptions(
            parsing: request, .xread, featureVersion: featureVersion)
        var readings: [Reading] = []
        for key in options.keys {
            let place = try locate(request[key], in: keyspace, &context)
            let id = request[options.idIndex(ofKey: key)]
            guard let place else {
                try checkReaderID(id)
                continue
            }
            let last = try lastRead(id, keyspace[place])
            if let next = last.next, let newest = keyspace[place].lastEntryID, newest >= next {
                readings.append(
                    Reading(key: key, place: place, range: next...newest, limit: options.count))
            }
        }
        guard !readings.isEmpty else {
            return context.waitOrGiveUp(
                options.waitMilliseconds, &reply,
                again: try requestWithIDs(request, options, keyspace, &context))
        }
        if options.hasTotals { try limit(&readings, request, options, keyspace, &context) }
        reply.map(ofStreams: readings.count)
        for reading in readings {
            reply.stream(request[reading.key])
            try reply.entries(
                of: keyspace[reading.place], in: reading.range, limit: reading.limit, &context)
        }
    }

    /// Applies `MAXCOUNT` and `MAXSIZE`, and drops the streams for which nothing is left.
    private static func limit(
        _ readings: inout [Reading], _ request: borrowing Request, _ options: StreamReadOptions,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        var budget = options.budget
        var totalCount = 0
        let mostInline = context.inlineWork / Stream.workByEntry
        for index in readings.indices {
            budget.beginStream(keyByteCount: request[readings[index].key].count)
            var count = 0
            keyspace[readings[index].place].forEachEntry(in: readings[index].range) { id, entry in
                guard budget.admit(id, entry) else { return false }
                count += 1
                return count < options.count && totalCount + count <= mostInline
            }
            totalCount += count
            try context.willWork(totalCount * Stream.workByEntry)
            readings[index].limit = count
        }
        readings.removeAll { $0.limit == 0 }
    }

    /// A blocked reader keeps waiting while its key has another type. A sharded stream counts as absent until it is complete.
    private static func locate(
        _ key: Span<UInt8>, in keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> StreamPlace? {
        do throws(CommandError) {
            return try context.locateStream(key, in: keyspace)
        } catch {
            if error == .wrongType, context.blockedClient != nil { return nil }
            guard error == .becameSharded else { throw error }
            let place = keyspace.locate(key, now: .min)
            guard StreamSharding(keyspace.bytes(at: place))?.isReady == false else { throw error }
            return nil
        }
    }

    /// The ID of the last entry that the reader has: `$` is the stream's last one, and `+` the one before its
    /// last entry.
    private static func lastRead(
        _ text: Span<UInt8>, _ stream: borrowing Stream
    ) throws(CommandError) -> StreamID {
        if text.is("$") { return stream.lastID }
        if text.is("+") { return stream.lastEntryID?.previous ?? .smallest }
        try checkReaderID(text)
        return try StreamID(argument: text)
    }

    private static func checkReaderID(_ text: Span<UInt8>) throws(CommandError) {
        if text.is("$") || text.is("+") { return }
        if text.is(">") {
            throw CommandError(
                "ERR The > ID can be specified only when calling XREADGROUP using the "
                    + "GROUP <group> <consumer> option.")
        }
        _ = try StreamID(argument: text)
    }

    /// The request with the IDs that each `$` stands for now; `nil` when it has none.
    private static func requestWithIDs(
        _ request: borrowing Request, _ options: StreamReadOptions,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> [UInt8]? {
        guard context.mayWait, options.waitMilliseconds != nil else { return nil }
        var isChanged = false
        var bytes = [UInt8]("*\(request.count)\r\n".utf8)
        for index in 0..<request.count {
            let key = index - options.keys.count
            guard key >= options.keys.lowerBound, request[index].is("$") else {
                bytes.append(argument: request[index])
                continue
            }
            let place = try locate(request[key], in: keyspace, &context)
            let id = place.map { keyspace[$0].lastID } ?? .smallest
            bytes.append(argument: StreamIDText(id).bytes)
            isChanged = true
        }
        return isChanged ? bytes : nil
    }
}

extension ExecutionContext {
    /// Ends a blocking command that there is nothing for: it waits if it may, or answers null, as after its
    /// time-out.
    ///
    /// - Parameters:
    ///   - milliseconds: For how long it is to wait; `nil`: not at all.
    ///   - reply: Where the null goes.
    ///   - request: See ``CommandReport/Wait/request``.
    ///   - line: See ``CommandReport/Wait/line``.
    mutating func waitOrGiveUp(
        _ milliseconds: Int64?, _ reply: inout ReplyWriter, again request: [UInt8]? = nil,
        line: UInt64 = 0
    ) {
        if mayWait, let milliseconds {
            report.wait = CommandReport.Wait(
                milliseconds: milliseconds, request: request, line: line)
        } else {
            reply.nullArray()
        }
    }
}

extension ReplyWriter {
    /// Begins the reply to a reader: `count` times a key and its entries.
    mutating func map(ofStreams count: Int) {
        if version == .two { array(count) } else { map(count) }
    }

    /// Begins what a reader gets of one stream.
    mutating func stream(_ key: Span<UInt8>) {
        if version == .two { array(2) }
        bulk(key)
    }
}

extension [UInt8] {
    /// Appends an argument as a request has it.
    fileprivate mutating func append(argument: Span<UInt8>) {
        append(header: "$", Int64(argument.count))
        append(copying: argument)
        append(contentsOf: "\r\n".utf8)
    }
}
