import Commands
import Keyspace
import Primitives
import RESP

/// Streams that keep themselves short, and groups that are work queues.
extension StreamCommands {
    static let streamSet: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .stream, in: keyspace)
        let settings = try settings(of: request, at: place, in: keyspace, context)
        if !context.mayWait, changesRelayedRule(request, settings, at: place, in: keyspace, context)
        {
            throw .relayedRuleInScript
        }
        let present = place.isPresent ? keyspace[keyspace.findStream(at: place)].capture : nil
        if settings.capture != present, let permissions = ScriptPermissions.bytes(in: request[0]) {
            try UserPermissions(decoding: permissions).check(setting: settings.capture)
        }
        if place.isPresent, settings.hasOptions {
            let backlog = keyspace[keyspace.findStream(at: place)].backlogToSort(request, settings)
            try context.willSort(backlog)
        }
        if !place.isPresent { keyspace.addStream(request[1], at: &place) }
        let stream = keyspace.findStream(at: place)
        if settings.capture != present {
            let hasGap =
                context.featureVersion >= FeatureVersion.captureGaps
                && keyspace[stream].mayHaveLostSequence
            keyspace.setCapture(settings.capture, of: stream)
            if hasGap, context.mayWait {
                // The gap is reported once every shard has the rule.
                keyspace.noteRestore(
                    of: stream, now: context.now, featureVersion: context.featureVersion)
            } else if hasGap {
                keyspace.skipSequence(of: stream, now: context.now)
                keyspace.appendGap(to: stream, now: context.now)
            }
        }
        if settings.retention != keyspace[stream].retention {
            let clock = keyspace[stream].clock(under: keyspace.clockCorrection)
            if settings.retention.longestAge > 0 { keyspace[stream].keep(clock) }
            keyspace[stream].setRetention(settings.retention)
        }
        if let index = settings.groupIndex {
            let group = keyspace[stream].findOrAddGroup(request[index])
            var queue = settings.queue
            if context.fault == .oneMoreOfKey { queue.mostOfKey += 1 }
            if context.fault == .oneMoreInPeriod, queue.rate > 0 { queue.rate += 1 }
            if keyspace[stream][group: group].queueSettings != queue {
                keyspace[stream].setQueue(queue, of: group)
            }
        }
        reply.ok()
    }

    /// For spread keys, the shard's ownership check knows more.
    private static func changesRelayedRule(
        _ request: borrowing Request, _ settings: StreamSettings, at place: borrowing Place,
        in keyspace: borrowing Keyspace, _ context: borrowing ExecutionContext
    ) -> Bool {
        guard settings.namesCapture else { return false }
        if place.isPresent, keyspace[keyspace.findStream(at: place)].inbox != nil { return true }
        return context.database.isSharded && settings.capture?.sharesSlot(with: request[1]) == false
    }

    /// Everything is set like that: each worker may say it when it starts.
    static let peekStreamSet: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .stream, in: keyspace)
        // The shard may reach the feature version of an unknown option with this very entry.
        if context.featureVersion < FeatureVersion.streamOptions,
            (try? Self.settings(of: request, at: place, in: keyspace, context)) == nil
        {
            return false
        }
        let settings = try settings(of: request, at: place, in: keyspace, context)
        guard place.isPresent else { return false }
        let stream = keyspace.findStream(at: place)
        guard settings.retention == keyspace[stream].retention,
            settings.capture == keyspace[stream].capture
        else { return false }
        if let index = settings.groupIndex {
            guard let group = keyspace[stream].findGroup(request[index]),
                keyspace[stream][group: group].queueSettings == settings.queue
            else { return false }
        }
        reply.ok()
        return true
    }

    /// `FAIR` lists the backlog.
    static let weighStreamSet: WeighBody = { keyspace, request, context in
        let place = context.locate(request[1], in: keyspace)
        guard place.type == .stream,
            let settings = try? settings(
                of: request, at: place, in: keyspace, context)
        else { return 0 }
        return keyspace[keyspace.findStream(at: place)].backlogToSort(request, settings).unread
            * StreamGroup.queuedEntryByteCount
    }

    private static func settings(
        of request: borrowing Request, at place: borrowing Place, in keyspace: borrowing Keyspace,
        _ context: borrowing ExecutionContext
    ) throws(CommandError) -> StreamSettings {
        let stream = place.isPresent ? keyspace.findStream(at: place) : nil
        let settings = try StreamSettings(
            parsing: request, stream.map { keyspace[$0].retention } ?? StreamRetention(),
            capture: stream.flatMap { keyspace[$0].capture }, featureVersion: context.featureVersion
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
        // A mistyped name would otherwise create a group, while the real one keeps running.
        if request.count == 5, settings.groupIndex == 3,
            request[4].equalsIgnoringCase("pause") || request[4].equalsIgnoringCase("resume"),
            stream.flatMap({ keyspace[$0].findGroup(request[3]) }) == nil
        {
            throw CommandError("NOGROUP the stream has no such group")
        }
        guard settings.prefixIndex != nil else { return settings }
        guard stream.map({ keyspace[$0].canCapture }) ?? true else {
            throw CommandError(
                "ERR a stream can't capture events while it has delayed entries, or IDs far in the future"
            )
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
        // A stream that uses none of the newer options keeps the reply of earlier releases.
        let rule = keyspace[stream].capture
        let showsOrder =
            group.map { rule != nil || keyspace[stream][group: $0].hasOrderToShow } ?? false
        reply.map((group == nil ? 5 : 14) + (rule == nil ? 0 : 1) + (showsOrder ? 4 : 0))
        reply.pair("maxlen", Int(retention.mostEntries))
        reply.pair("maxage", Int(retention.longestAge))
        reply.bulk("keep")
        reply.bulk(retention.removesDone ? "unacked" : "all")
        reply.pair("scheduled", keyspace[stream].scheduledCount)
        let dead = try deadLetters(of: request[1], in: keyspace, &context)
        reply.pair("dead", dead.map { keyspace[$0].count } ?? 0)
        if let group { reply.queue(keyspace[stream][group: group]) }
        if let rule { reply.capture(rule, keyspace[stream].inbox) }
        if let group, showsOrder { reply.order(of: keyspace[stream][group: group]) }
    }

    static let streamRedrive: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let limit = try request.countOption(from: 2)
        guard let stream = try context.locateStream(request[1], in: keyspace),
            let dead = try deadLetters(of: request[1], in: keyspace, &context)
        else { return reply.integer(0) }
        let keepsJobs = context.featureVersion >= FeatureVersion.losslessRedrive
        if limit > 0, keyspace[dead].count > 0 {
            // 0 would say that no dead letters are left. One full partition must not hide the others' counts.
            if keepsJobs, keyspace[stream].isFullOfJobs, !PartitionKey.isOne(request[1]) {
                throw CommandError(
                    "ERR the stream has MAXLEN unfinished jobs: redrive when workers have finished some, or raise MAXLEN"
                )
            }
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
                to: stream, from: dead, limit: limit, keepsJobs: keepsJobs, now: context.now,
                work: &context.report.work))
        // There, who waits for dead letters is tried again though none were put back.
        if context.featureVersion < FeatureVersion.changes, keyspace.changes.areHeard,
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
        let limit = try request.countOption(from: 2)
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

extension ExecutionContext {
    /// Announces that a fair queue sorts entries into lanes: `unread` ones, and `listed` ones that it keeps already.
    mutating func willSort(_ backlog: (unread: Int, listed: Int)) throws(CommandError) {
        try willDo(commonWork: (backlog.unread + backlog.listed) * 4 * Stream.workByEntry)
        try willMake(backlog.unread * StreamGroup.queuedEntryByteCount)
    }
}

extension Stream {
    /// How many entries come after `id`.
    func count(after id: StreamID) -> Int { id.next.map { count(in: $0 ... .largest) } ?? 0 }

    /// What a `STREAM.SET` must sort, because it changes the field of `FAIR`.
    fileprivate func backlogToSort(_ request: borrowing Request, _ settings: StreamSettings) -> (
        unread: Int, listed: Int
    ) {
        guard let index = settings.groupIndex else { return (0, 0) }
        guard let group = findGroup(request[index]) else {
            return (settings.queue.isFair ? count : 0, 0)
        }
        guard settings.queue.fairField != self[group: group].queueSettings?.fairField ?? [] else {
            return (0, 0)
        }
        return (
            settings.queue.isFair ? count(after: self[group: group].lastID) : 0,
            self[group: group].untakenCount + self[group: group].pendingCount
        )
    }

    /// The number of a group, which is made if it isn't there, and then reads from the first entry on.
    fileprivate mutating func findOrAddGroup(_ name: Span<UInt8>) -> Int {
        if findGroup(name) == nil { addGroup(name, lastID: .smallest, entriesRead: 0) }
        guard let group = findGroup(name) else { preconditionFailure("a group that was added") }
        return group
    }
}

extension StreamGroup {
    fileprivate var hasOrderToShow: Bool {
        isFair || queueSettings?.isPaused == true || queuedCount > 0 || missedCount > 0
    }
}

extension ReplyWriter {
    fileprivate mutating func capture(_ rule: CaptureRule, _ inbox: CaptureInbox?) {
        bulk("capture")
        map(4)
        bulk("prefix")
        bulk(rule.prefix)
        bulk("events")
        bulk(EventClasses(rawValue: rule.eventClasses).text)
        pair("values", rule.valueByteLimit)
        bulk("mode")
        bulk(inbox.map { $0.isInstalled ? "relayed" : "installing" } ?? "direct")
    }

    fileprivate mutating func order(of group: borrowing StreamGroup) {
        guard let settings = group.queueSettings else { return }
        bulk("fair")
        bulk(settings.fairField)
        pair("queued", group.queuedCount)
        pair("paused", settings.isPaused ? 1 : 0)
        pair("missed", Int(group.missedCount))
    }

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
