import Commands
import Keyspace
import Primitives
import RESP

/// What `XREADGROUP` does to one stream: first it takes entries for the consumer, then it writes them.
struct GroupReading {
    /// Where the stream's key is in the request.
    let key: Int
    private let place: StreamPlace
    private let group: Int
    /// Whether the group gives out entries again that have come back.
    private let isQueue: Bool
    /// The consumer gets again what it has pending behind this one; `nil`: it gets new entries.
    private let historyStart: StreamID?
    /// Entries that it gets from other consumers.
    private var claimed = SmallArray<ClaimedEntry>()
    /// Those that it gets of its own, or new ones.
    private var ids = SmallArray<StreamID>()
    /// Whether `MAXCOUNT` or `MAXSIZE` left no room for an entry. An empty history would then be a wrong answer.
    private var isCrowdedOut = false

    /// So long after a consumer was seen last, it counts as seen again though there is nothing for it: each time
    /// takes an entry of the log.
    static let seenTimePrecision: Int64 = 1000
    /// See ``ExecutionContext/willMake(_:)``: what a group keeps of a pending entry.
    private static let pendingByteCount = 128
    /// The consumer gets no more new entries of a stream at once, whatever `COUNT` is, than fit into so many bytes:
    /// if the reply were too long to be sent, they would be pending though it never got them.
    private static let newByteLimit = 256 << 20

    /// Finds the stream and the group; changes nothing.
    init(
        _ request: borrowing Request, _ options: StreamReadOptions, key: Int,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        let name = request[options.groupIndex]
        guard let place = try context.locateStream(request[key], in: keyspace),
            let group = keyspace[place].findGroup(name)
        else {
            throw .noGroup(name, key: request[key], " in XREADGROUP with GROUP option")
        }
        self.key = key
        self.place = place
        self.group = group
        isQueue = keyspace[place][group: group].isQueue
        let id = request[options.idIndex(ofKey: key)]
        if id.is("$") {
            throw CommandError(
                "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the "
                    + "history of this consumer by specifying a proper ID, or use the > ID to get "
                    + "new messages. The $ ID would just return an empty result set.")
        }
        historyStart = id.is(">") ? nil : try StreamID(argument: id)
        guard !isQueue || historyStart != nil || !options.needsNoAcknowledgement else {
            throw CommandError(
                "ERR NOACK can't be used with a work queue: its entries are to be acknowledged")
        }
    }

    /// How many bytes the group will have to keep.
    func madeByteCount(
        _ options: StreamReadOptions, _ keyspace: borrowing Keyspace, now: Int64
    ) -> Int {
        guard historyStart == nil, !options.needsNoAcknowledgement else { return 0 }
        let new =
            newRange(in: keyspace[place]).map {
                options.count == 1 ? 1 : keyspace[place].count(in: $0)
            } ?? 0
        if isQueue {
            let waiting = keyspace[place][group: group].waitingCount
            let most = min(new + waiting, keyspace[place][group: group].room(now: now))
            return min(most, options.count) * Self.pendingByteCount
        }
        return min(new, options.count) * Self.pendingByteCount
    }

    /// Estimates the work of taking and writing the entries.
    func work(
        _ request: borrowing Request, _ options: StreamReadOptions, _ keyspace: borrowing Keyspace,
        _ context: borrowing ExecutionContext
    ) -> Int {
        guard options.count > 1, context.inlineWork < .max else { return 0 }
        let cost = 2 * Stream.workByEntry + keyspace[place].averageEntryByteCount
        let mostInline = context.inlineWork / cost
        // For a small `COUNT` the entries are not worth counting.
        if options.count <= mostInline / options.keys.count { return options.count * cost }
        var count = 0
        func counts(_: StreamID, _: PendingEntry) -> Bool {
            count += 1
            return count <= min(mostInline, options.count)
        }
        if let historyStart {
            guard let first = historyStart.next,
                let consumer = keyspace[place][group: group].findConsumer(
                    request[options.groupIndex + 1])
            else { return 0 }
            keyspace[place][group: group].forEachPending(
                in: first...(.largest), of: consumer, counts)
        } else {
            count = newRange(in: keyspace[place]).map { keyspace[place].count(in: $0) } ?? 0
            if isQueue {
                count = min(
                    count + keyspace[place][group: group].waitingCount
                        + keyspace[place][group: group].queuedCount,
                    keyspace[place][group: group].room(now: context.now))
            }
            if let idleTime = options.claimedIdleTime {
                keyspace[place][group: group].forEachPending(
                    deliveredUpTo: max(context.now - idleTime, 0), counts)
            }
        }
        return min(count, options.count) * cost
    }

    /// The entries that no consumer has got yet.
    private func newRange(in stream: borrowing Stream) -> ClosedRange<StreamID>? {
        guard let next = stream[group: group].lastID.next, let last = stream.lastEntryID,
            next <= last
        else { return nil }
        return next...last
    }

    /// Whether the consumer gets nothing and has been seen lately, so that nothing would change.
    func changesNothing(
        _ consumerName: Span<UInt8>, _ options: StreamReadOptions,
        _ keyspace: borrowing Keyspace, _ context: borrowing ExecutionContext
    ) -> Bool {
        guard let consumer = keyspace[place][group: group].findConsumer(consumerName),
            context.present - keyspace[place][group: group][consumer: consumer].seenTime
                < Self.seenTimePrecision
        else { return false }
        guard let historyStart else { return hasNothing(options, keyspace, context) }
        guard let first = historyStart.next else { return true }
        var isEmpty = true
        keyspace[place][group: group].forEachPending(in: first...(.largest), of: consumer) {
            _, _ in
            isEmpty = false
            return false
        }
        return isEmpty
    }

    /// Whether no consumer would get anything that it hasn't got yet.
    func hasNothing(
        _ options: StreamReadOptions, _ keyspace: borrowing Keyspace,
        _ context: borrowing ExecutionContext
    ) -> Bool {
        var isEmpty = true
        if let idleTime = options.claimedIdleTime {
            keyspace[place][group: group].forEachPending(
                deliveredUpTo: max(
                    context.latestDelivery(idleFor: idleTime, at: context.present), 0)
            ) { _, _ in
                isEmpty = false
                return false
            }
        }
        guard isEmpty else { return false }
        let hasNew = newRange(in: keyspace[place]) != nil
        return isQueue
            ? !keyspace[place][group: group].mayDeliver(hasNewEntries: hasNew, now: context.present)
            : !hasNew
    }

    // MARK: Take

    /// Gives the consumer what there is for it.
    mutating func take(
        _ consumerName: Span<UInt8>, _ options: StreamReadOptions, _ budget: inout StreamReadBudget,
        _ keyspace: inout Keyspace, _ context: inout ExecutionContext
    ) {
        take(consumerName, options, &budget, &keyspace[place], &context)
    }

    private mutating func take(
        _ consumerName: Span<UInt8>, _ options: StreamReadOptions, _ budget: inout StreamReadBudget,
        _ stream: inout Stream, _ context: inout ExecutionContext
    ) {
        let now = context.now
        let consumer =
            stream[group: group].findConsumer(consumerName)
            ?? stream[group: group].addConsumer(consumerName, now: now)
        if let historyStart {
            takeAgain(after: historyStart, consumer, options.count, &budget, &stream, now: now)
            isCrowdedOut = ids.isEmpty && budget.count == 0
        } else {
            if let idleTime = options.claimedIdleTime {
                claimed = SmallArray(
                    stream.claimIdle(
                        idleTime, for: consumer, of: group, limit: options.count, &budget, &context)
                )
            }
            if claimed.count < options.count, budget.count > 0 {
                if isQueue {
                    var work = 0
                    ids = stream.deliver(
                        from: group, to: consumer, limit: options.count - claimed.count,
                        byteLimit: Self.newByteLimit, &budget,
                        mayWait: context.mayWait && options.waitMilliseconds != nil,
                        rotatesRetries: context.featureVersion >= FeatureVersion.fairRetries,
                        now: now,
                        work: &work)
                    context.report.add(commonWork: work)
                } else {
                    takeNew(consumer, options, &budget, &stream, now: now)
                }
            }
        }
        let hasSome = !claimed.isEmpty || !ids.isEmpty
        var times = stream[group: group][consumer: consumer]
        if hasSome || now - times.seenTime >= Self.seenTimePrecision { times.seenTime = now }
        if !claimed.isEmpty || historyStart == nil && hasSome && !options.needsNoAcknowledgement {
            times.activeTime = now
        }
        if times != stream[group: group][consumer: consumer] {
            stream[group: group][consumer: consumer] = times
        }
    }

    private mutating func takeAgain(
        after start: StreamID, _ consumer: Int, _ limit: Int, _ budget: inout StreamReadBudget,
        _ stream: inout Stream, now: Int64
    ) {
        guard let first = start.next else { return }
        stream[group: group].forEachPending(in: first...(.largest), of: consumer) { id, _ in
            guard budget.admit(id, of: stream) else { return false }
            ids.append(id)
            return ids.count < limit
        }
        for id in ids where stream.hasEntry(id) {
            guard var pending = stream[group: group].pending(id) else { continue }
            pending.deliveryTime = now
            pending.addDelivery()
            stream[group: group].setPending(id, pending)
        }
    }

    private mutating func takeNew(
        _ consumer: Int, _ options: StreamReadOptions, _ budget: inout StreamReadBudget,
        _ stream: inout Stream, now: Int64
    ) {
        guard let range = newRange(in: stream) else { return }
        let limit = options.count - claimed.count
        if limit > 1 { ids.reserveCapacity(min(limit, stream.count(in: range))) }
        var byteCount = 0
        var lastOfOthers: StreamID?
        let name = stream[group: group].name
        stream.forEachEntry(in: range) { id, entry in
            guard entry.isFor(name.span) else {
                lastOfOthers = id
                return true
            }
            guard budget.admit(id, entry) else { return false }
            ids.append(id)
            byteCount += entry.byteCount
            return ids.count < limit && byteCount < Self.newByteLimit
        }
        let progress = StreamProgress(of: stream)
        var entriesRead = stream[group: group].entriesRead
        var last = stream[group: group].lastID
        for id in ids {
            entriesRead = progress.entriesRead(entriesRead, last: last, next: id)
            last = id
            if !options.needsNoAcknowledgement {
                stream[group: group].setPending(
                    id, PendingEntry(consumer: consumer, deliveryTime: now, deliveryCount: 1))
            }
        }
        if let lastOfOthers {
            stream.lookForDone(from: range.lowerBound)
            last = max(last, lastOfOthers)
            entriesRead = progress.addedCount(upTo: last)
        }
        stream[group: group].entriesRead = entriesRead
        stream[group: group].lastID = last
        if options.needsNoAcknowledgement, let first = ids.first {
            stream.lookForDone(from: first)
        }
    }

    // MARK: Write

    /// Whether the reply names the stream.
    var isServed: Bool { historyStart != nil && !isCrowdedOut || !claimed.isEmpty || !ids.isEmpty }

    /// Writes the entries that were taken.
    func write(
        _ options: StreamReadOptions, _ keyspace: borrowing Keyspace,
        into reply: inout ReplyWriter
    ) {
        reply.array(claimed.count + ids.count)
        if options.namesDeliveries {
            return writeWithDeliveries(options, keyspace[place], into: &reply)
        }
        for entry in claimed { reply.claimedEntry(entry, of: keyspace[place]) }
        guard let first = ids.first, let last = ids.last else { return }
        if historyStart != nil {
            for id in ids {
                if keyspace[place].hasEntry(id) {
                    reply.entry(id, of: keyspace[place])
                } else {
                    reply.array(2)
                    reply.id(id)
                    reply.nullArray()
                }
            }
        } else if options.claimedIdleTime != nil {
            for id in ids {
                // How often others have got it.
                let count =
                    isQueue ? keyspace[place][group: group].pending(id)?.deliveryCount ?? 1 : 1
                reply.claimedEntry(
                    ClaimedEntry(id: id, idleTime: 0, deliveryCount: max(count - 1, 0)),
                    of: keyspace[place])
            }
        } else if isQueue {
            for id in ids { reply.entry(id, of: keyspace[place]) }
        } else if !reply.isDiscarding {
            let name = keyspace[place][group: group].name
            keyspace[place].forEachEntry(in: first...last) { id, entry in
                if entry.isFor(name.span) { reply.entry(id, entry) }
                return !reply.isTooLong
            }
        }
    }

    /// The same for `WITHDELIVERY`, which adds two numbers to whatever an entry has without it.
    @inline(never)
    private func writeWithDeliveries(
        _ options: StreamReadOptions, _ stream: borrowing Stream, into reply: inout ReplyWriter
    ) {
        if reply.isDiscarding { return }
        for entry in claimed { writeDelivery(of: entry.id, claim: entry, stream, into: &reply) }
        let hasClaimFields = historyStart == nil && options.claimedIdleTime != nil
        for id in ids {
            var claim: ClaimedEntry?
            if hasClaimFields {
                let count = stream[group: group].pending(id)?.deliveryCount ?? 1
                claim = ClaimedEntry(id: id, idleTime: 0, deliveryCount: max(count - 1, 0))
            }
            writeDelivery(of: id, claim: claim, stream, into: &reply)
        }
    }

    private func writeDelivery(
        of id: StreamID, claim: ClaimedEntry?, _ stream: borrowing Stream,
        into reply: inout ReplyWriter
    ) {
        reply.array(claim == nil ? 4 : 6)
        reply.id(id)
        if stream.hasEntry(id) {
            stream.withEntry(id) { reply.fields(of: $0) }
        } else {
            reply.nullArray()
        }
        if let claim {
            reply.integer(claim.idleTime)
            reply.integer(claim.deliveryCount)
        }
        let pending = stream[group: group].pending(id)
        reply.integer(pending?.deliveryCount ?? 0)
        reply.integer(pending?.deliveryToken ?? 0)
    }
}

/// An entry that `XREADGROUP … CLAIM` has taken from another consumer, with what it was like before.
struct ClaimedEntry {
    var id: StreamID
    /// Since its last delivery, in milliseconds.
    var idleTime: Int64
    var deliveryCount: Int
}

extension ReplyWriter {
    fileprivate mutating func claimedEntry(_ claimed: ClaimedEntry, of stream: borrowing Stream) {
        if isDiscarding { return }
        stream.forEachEntry(in: claimed.id...claimed.id) { id, entry in
            array(4)
            self.id(id)
            fields(of: entry)
            integer(claimed.idleTime)
            integer(claimed.deliveryCount)
            return false
        }
    }
}

extension CommandError {
    static func noGroup(
        _ group: Span<UInt8>, key: Span<UInt8>, _ end: String = ""
    ) -> CommandError {
        CommandError(
            "NOGROUP No such key '\(text(key))' or consumer group '\(text(group))'\(end)")
    }

    /// The same where the key is there.
    static func noGroup(_ group: Span<UInt8>, ofKey key: Span<UInt8>) -> CommandError {
        CommandError(
            "NOGROUP No such consumer group '\(text(group))' for key name '\(text(key))'")
    }

    private static func text(_ bytes: Span<UInt8>) -> String {
        String(decoding: [UInt8](copying: bytes), as: UTF8.self)
    }
}
