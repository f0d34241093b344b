import Commands
import Keyspace
import Primitives
import RESP

/// What consumers of a group do: they read entries, acknowledge them, or give them back.
extension StreamCommands {
    // MARK: Hot path

    static let xreadgroup: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try StreamReadOptions(
            parsing: request, .xreadgroup, featureVersion: context.featureVersion)
        guard options.keys.count > 1 else {
            var reading = CollectionOfOne(
                try GroupReading(request, options, key: options.keys.lowerBound, keyspace, &context)
            )
            return try read(&reading, request, options, &keyspace, &context, &reply)
        }
        var readings = try groupReadings(request, options, keyspace, &context)
        try read(&readings, request, options, &keyspace, &context, &reply)
    }

    private static func read(
        _ readings: inout some MutableCollection<GroupReading>, _ request: borrowing Request,
        _ options: StreamReadOptions,
        _ keyspace: inout Keyspace, _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var (madeByteCount, work) = (0, 0)
        for reading in readings {
            work += reading.work(request, options, keyspace, context)
            madeByteCount += reading.madeByteCount(options, keyspace, now: context.now)
        }
        try context.willWork(work)
        guard madeByteCount <= ExecutionContext.madeByteLimit || !context.hasElementLimits else {
            throw CommandError("ERR too many entries would become pending at once; use COUNT")
        }
        try context.willMake(madeByteCount)
        let consumer = request[options.groupIndex + 1]
        var budget = options.budget
        for index in readings.indices {
            if budget.limitsSize {
                budget.beginStream(keyByteCount: request[readings[index].key].count)
            }
            readings[index].take(consumer, options, &budget, &keyspace, &context)
        }
        answer(readings, request, options, keyspace, &context, &reply)
    }

    /// There is nothing for the consumer, which has been seen lately.
    static let peekXreadgroup: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try StreamReadOptions(parsing: request, .xreadgroup)
        if options.hasTotals, context.featureVersion < FeatureVersion.batchCommands { return false }
        if options.namesDeliveries, context.featureVersion < FeatureVersion.deliveryOwners {
            return false
        }
        let readings = try groupReadings(request, options, keyspace, &context)
        let consumer = request[options.groupIndex + 1]
        for reading in readings
        where !reading.changesNothing(consumer, options, keyspace, context) {
            return false
        }
        let isServed = readings.contains { $0.isServed }
        if !isServed, context.mayWait, options.waitMilliseconds != nil { return false }
        answer(readings, request, options, keyspace, &context, &reply)
        return true
    }

    static let weighXreadgroup: WeighBody = { keyspace, request, context in
        do throws(CommandError) {
            let options = try StreamReadOptions(parsing: request, .xreadgroup)
            if options.count <= smallReadingCount { return 0 }
            let readings = try groupReadings(request, options, keyspace, &context)
            var sum = 0
            for reading in readings {
                sum += reading.madeByteCount(options, keyspace, now: context.now)
            }
            return sum
        } catch {
            return 0
        }
    }

    /// So few entries are not worth being weighed.
    private static let smallReadingCount = 1000

    private static func groupReadings(
        _ request: borrowing Request, _ options: StreamReadOptions,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> [GroupReading] {
        var readings: [GroupReading] = []
        readings.reserveCapacity(options.keys.count)
        for key in options.keys {
            readings.append(try GroupReading(request, options, key: key, keyspace, &context))
        }
        return readings
    }

    private static func answer(
        _ readings: some Collection<GroupReading>, _ request: borrowing Request,
        _ options: StreamReadOptions,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) {
        var servedCount = 0
        for reading in readings where reading.isServed { servedCount += 1 }
        guard servedCount > 0 else {
            // Who wants old entries too may be served before those that are ahead.
            let line =
                BlockedClientQueue.hash(of: request[options.groupIndex], in: .sharded)
                ^ (options.claimedIdleTime.map { SplitMix64.mix(UInt64($0) + 1) } ?? 0)
            return context.waitOrGiveUp(options.waitMilliseconds, &reply, line: line)
        }
        reply.map(ofStreams: servedCount)
        for reading in readings where reading.isServed {
            reply.stream(request[reading.key])
            reading.write(options, keyspace, into: &reply)
        }
    }

    static let xack: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        guard let stream, let group = keyspace[stream].findGroup(request[2]) else {
            return reply.integer(0)
        }
        let (owner, ids) = try DeliveryOwner.ofAcknowledgement(
            request, featureVersion: context.featureVersion)
        let first = try StreamID(argument: request[3])
        try request.checkStreamIDs(4..<ids.upperBound)
        var count = 0
        for index in ids {
            let id = index == 3 ? first : request.streamID(index)
            if owner.isNamed, !owner.allows(id, of: keyspace[stream][group: group], request) {
                continue
            }
            if keyspace[stream].acknowledge(id, in: group) { count += 1 }
        }
        reply.integer(count)
    }

    /// The group has nothing of it.
    static let peekXack: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        if let stream, let group = keyspace[stream].findGroup(request[2]) {
            let (owner, ids) = try DeliveryOwner.ofAcknowledgement(
                request, featureVersion: context.featureVersion)
            try request.checkStreamIDs(ids)
            for index in ids
            where keyspace[stream][group: group].pending(request.streamID(index)) != nil {
                return false
            }
        }
        reply.integer(0)
        return true
    }

    // MARK: XACKDEL and XNACK

    static let xackdel: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        let options = try StreamRemovalOptions(
            parsing: request, from: 3, featureVersion: context.featureVersion)
        guard let stream, let group = keyspace[stream].findGroup(request[2]) else {
            return reply.noEntries(options.ids.count)
        }
        try request.checkStreamIDs(options.ids)
        try context.willWork(options.references.work(for: options.ids.count, in: keyspace[stream]))
        reply.array(options.ids.count)
        for index in options.ids {
            let id = request.streamID(index)
            guard options.owner.allows(id, of: keyspace[stream][group: group], request),
                keyspace[stream][group: group].removePending(id)
            else {
                reply.integer(StreamRemoval.noEntry.rawValue)
                continue
            }
            // An entry that is gone already is none that is still needed.
            let isNeeded = keyspace[stream].remove(id, options.references) == .stillNeeded
            reply.integer((isNeeded ? StreamRemoval.stillNeeded : .removed).rawValue)
        }
    }

    /// The group has nothing of it.
    static let peekXackdel: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let stream = try context.locateStream(request[1], in: keyspace)
        let options = try StreamRemovalOptions(
            parsing: request, from: 3, featureVersion: context.featureVersion)
        if let stream, let group = keyspace[stream].findGroup(request[2]) {
            try request.checkStreamIDs(options.ids)
            for index in options.ids
            where keyspace[stream][group: group].pending(request.streamID(index)) != nil {
                return false
            }
        }
        reply.noEntries(options.ids.count)
        return true
    }

    static let xnack: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateGroup(request[2], of: request[1], in: keyspace)
        let options = try StreamReturnOptions(
            parsing: request, featureVersion: context.featureVersion)
        if keyspace[stream][group: group].isQueue {
            let count = try giveBack(request, options, to: group, in: stream, &keyspace, &context)
            return reply.integer(count)
        }
        try options.checkOfRedis()
        var count = 0
        for index in options.ids {
            let id = request.streamID(index)
            let pending = keyspace[stream][group: group].pending(id)
            guard pending != nil || options.isForced && keyspace[stream].hasEntry(id),
                options.owner.allows(id, of: keyspace[stream][group: group], request)
            else {
                continue
            }
            keyspace[stream][group: group].setPending(
                id,
                PendingEntry(
                    consumer: nil, deliveryTime: 0,
                    deliveryCount: options.deliveryCount(after: pending?.deliveryCount ?? 0)))
            count += 1
        }
        reply.integer(count)
    }

    /// Gives entries back to a work queue, which gives some of them up.
    private static func giveBack(
        _ request: borrowing Request, _ options: StreamReturnOptions, to group: Int,
        in stream: StreamPlace, _ keyspace: inout Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) -> Int {
        /// Whether the queue gives up an entry that it gets back.
        func fails(_ pending: PendingEntry, _ group: borrowing StreamGroup) -> Bool {
            let count = options.deliveryCount(after: pending.deliveryCount)
            return options.isFatal || options.mayFail && group.givesUp(after: count)
        }
        var byteCount = 0
        for index in options.ids where options.mayFail {
            let id = request.streamID(index)
            guard let pending = keyspace[stream][group: group].pending(id), !pending.isWaiting,
                fails(pending, keyspace[stream][group: group])
            else { continue }
            keyspace[stream].forEachEntry(in: id...id) { _, entry in
                byteCount += entry.byteCount + request[2].count + options.reason.count + 512
                return false
            }
        }
        try context.willMake(byteCount)
        var count = 0
        var failed: [Keyspace.FailedEntry] = []
        for index in options.ids {
            let id = request.streamID(index)
            guard var pending = keyspace[stream][group: group].pending(id), !pending.isWaiting,
                options.owner.allows(id, of: keyspace[stream][group: group], request)
            else { continue }
            let deliveryCount = options.deliveryCount(after: pending.deliveryCount)
            if !options.owner.isNamed, keyspace[stream][group: group].isOwnerInDoubt(of: pending) {
                // A deferred job must not use up its deliveries by the timeouts that follow.
                if !options.mayFail, deliveryCount < pending.deliveryCount {
                    pending.deliveryCount = deliveryCount
                    keyspace[stream][group: group].setPending(id, pending)
                }
                continue
            }
            if fails(pending, keyspace[stream][group: group]) {
                failed.append(
                    Keyspace.FailedEntry(
                        id: id, deliveryCount: pending.deliveryCount, reason: options.reason))
            }
            keyspace[stream][group: group].giveBack(
                id, deliveryCount: deliveryCount,
                delay: context.fault == .returnWithoutWait ? 0 : options.delay, now: context.now)
            count += 1
        }
        if !failed.isEmpty {
            keyspace.moveToDeadLetters(failed, of: group, in: stream, now: context.now)
        }
        return count
    }

    /// The group has nothing of it.
    static let peekXnack: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let (stream, group) = try context.locateGroup(request[2], of: request[1], in: keyspace)
        let options = try StreamReturnOptions(
            parsing: request, featureVersion: context.featureVersion)
        if !keyspace[stream][group: group].isQueue {
            try options.checkOfRedis()
            if options.isForced { return false }
        }
        for index in options.ids
        where keyspace[stream][group: group].pending(request.streamID(index)) != nil {
            return false
        }
        reply.integer(0)
        return true
    }
}

extension ExecutionContext {
    /// Looks up a group that must be there.
    mutating func locateGroup(
        _ name: Span<UInt8>, of key: Span<UInt8>, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> (stream: StreamPlace, group: Int) {
        guard let stream = try locateStream(key, in: keyspace),
            let group = keyspace[stream].findGroup(name)
        else { throw .noGroup(name, key: key) }
        return (stream, group)
    }
}
