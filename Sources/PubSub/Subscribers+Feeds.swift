import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// Keeps the feeds at the leaders of their shards, and gives clients what comes by them.
extension Subscribers {
    // MARK: Leaders

    /// Acts on where a shard is led now; `nil` while no leader is known that can be reached.
    package mutating func aim(
        _ group: GroupID, at target: ForwardTarget?, now: Instant,
        using services: inout LoopServices
    ) {
        if let known = services.cluster.leaders[group], known.leader == services.settings.nodeID {
            feeds[group].noteOwn(known.term)
        }
        if let present = feeds[group].target, let target {
            if target == present {
                feeds[group].lastChance = nil
            } else if !feeds[group].isStarted || feeds[group].delivered != nil {
                close(group, isRefused: false, now: now, using: &services)
            } else if feeds[group].lastChance == nil {
                // The last leader may yet tell its term to the end, but the next one is changing keys already.
                feeds[group].lastChance = now.advanced(milliseconds: FeedTimes.silenceOfDeposed)
                invalidateAll(of: group, using: &services)
            }
        }
        guard let target, feeds.mayOpen(group, now: now) else { return }
        // The parent has the messages of a child's channels up to the split.
        let wanted = ([group] + feeds.heldChildren(of: group)).flatMap {
            topics(of: $0, services.cluster)
        }
        let isLate = feeds[group].nextTerm == nil && changes.markLate(awaiting: group, now: now)
        feeds.open(
            group, at: target, topics: wanted.map { ($0.kind, $0.name, $0.topic.wantedCount) },
            waiting: changes.waiting(for: group, after: feeds[group].position), isLate: isLate,
            now: now)
        for (kind, name, topic) in wanted where feeds[group].delivered != nil && !changes.isEmpty {
            let count = startedMembers(kind, name, in: group).count
            guard count != max(1, topic.wantedCount) else { continue }
            feeds.tell(group, .confirmed, detail: kind.rawValue, number: UInt64(count), name: name)
        }
        if group == services.cluster.channelHub, services.countMirror.isOn {
            feeds.tell(group, .mirror, detail: 1)
        }
    }

    /// Closes a silent feed, and gives up one that has failed to resume.
    ///
    /// No request may call it: it can disconnect the requester, whose pipeline would continue without a reply.
    package mutating func checkTimeouts(
        of group: GroupID, now: Instant, using services: inout LoopServices
    ) {
        let isAwaited = feeds[group].target != nil || feeds[group].nextTerm != nil
        if isAwaited && now.milliseconds(since: feeds[group].heardAt) >= FeedTimes.silence
            || feeds[group].lastChance.map({ now >= $0 }) ?? false
        {
            interrupt(group, now: now, using: &services)
        }
        if let since = feeds[group].interruptedAt, Self.isOverdue(since: since, now: now, services)
        {
            lose(group, now: now, using: &services)
        }
    }

    /// Tells the hub that the ``CountMirror`` was turned on or off.
    package mutating func switchMirror(now: Instant, using services: inout LoopServices) {
        guard services.countMirror.takeSwitch(), let hub = services.cluster.channelHub else {
            return
        }
        feeds.need(hub, now: now)
        feeds.tell(hub, .mirror, detail: services.countMirror.isOn ? 1 : 0)
    }

    /// Lets time pass, after ``aim(_:at:now:using:)`` for each feed.
    package mutating func tick(now: Instant, using services: inout LoopServices) {
        failOverdueChanges(now: now, using: &services)
        dropSlowReaders(now: now, using: &services)
        tickRedirects(now: now, using: &services)
        matchSplitMarks(now: now, using: &services)
        if !heldFeeds.isEmpty { resumeHeldFeeds(now: now, using: &services) }
        services.countMirror.tick(now: now)
        for group in feeds.groups {
            if trackedKeys.clients.isEmpty || !services.cluster.hasSpreadKeys {
                feeds.setWantsBorrowedKeys(false, of: group)
            }
            if wideTopicCount > 0 || feeds[group].topicCount > 0 || trackedKeys.has(group)
                || feeds[group].wantsBorrowedKeys
                || changes.awaits(group) || !feeds.heldChildren(of: group).isEmpty
                || services.countMirror.isOn && group == services.cluster.channelHub
            {
                feeds[group].neededAt = now
            }
            if now.milliseconds(since: feeds[group].neededAt) >= unusedMilliseconds {
                feeds.remove(group, now: now)
            } else {
                feeds.beat(group, now: now)
                // Patterns have a feed at every shard, but only the hub counts them.
                let isCounted =
                    feeds[group].topicCount > 0
                    || wideTopicCount > 0 && group == services.cluster.channelHub
                feeds.announce(group, isCounted: isCounted, now: now, services)
            }
        }
    }

    package mutating func linkLost(
        to node: NodeID, now: Instant, using services: inout LoopServices
    ) {
        let last = now.advanced(milliseconds: FeedTimes.lastWords)
        for group in feeds.groups where feeds[group].target == .node(node) {
            if feeds[group].isStarted, feeds[group].delivered == nil {
                // A node that stops has said its last words by its own link, and they may be read a moment later.
                feeds[group].lastChance = min(feeds[group].lastChance ?? last, last)
                invalidateAll(of: group, using: &services)
            } else {
                close(group, isRefused: true, now: now, using: &services)
            }
        }
    }

    /// Closes a feed. Its leader forgets the tracked keys with it.
    private mutating func close(
        _ group: GroupID, isRefused: Bool, now: Instant, using services: inout LoopServices
    ) {
        feeds.close(group, isRefused: isRefused, now: now)
        invalidateAll(of: group, using: &services)
    }

    /// Closes a broken feed, which resumes if it has a position.
    private mutating func interrupt(
        _ group: GroupID, now: Instant, using services: inout LoopServices
    ) {
        close(group, isRefused: false, now: now, using: &services)
        if feeds[group].delivered == nil { noteGap(in: group, using: &services) }
    }

    /// Whether subscribers have waited as long as a request would wait for a leader.
    static func isOverdue(since: Instant, now: Instant, _ services: borrowing LoopServices) -> Bool
    {
        now.milliseconds(since: since)
            >= max(FeedTimes.resumption, services.settings.unknownMilliseconds)
            && !services.stalls.isRecovering(now: now)
    }

    /// Closes a feed of which something may be lost.
    mutating func lose(_ group: GroupID, now: Instant, using services: inout LoopServices) {
        close(group, isRefused: false, now: now, using: &services)
        noteGap(in: group, using: &services)
    }

    mutating func noteGap(in group: GroupID, using services: inout LoopServices) {
        noteGapForChildren(of: group, using: &services)
        feeds[group].nextTerm = nil
        feeds[group].delivered = nil
        feeds[group].interruptedAt = nil
        feeds[group].syncedNumber = 0
        guard services.settings.fault != .silentGap else { return }
        let concerned = topics(of: group, services.cluster).filter {
            $0.kind != .prefix && $0.name != Tracker.channel
                && !services.settings.lossyChannels.contains($0.name.span)
                && !Self.isOnlyCounted($0.kind, $0.name, by: group, services.cluster)
        }
        let members = concerned.flatMap { startedMembers($0.kind, $0.name, in: group) }
        let count = disconnect(missing: members, using: &services)
        guard count > 0 else { return }
        services.outbox.log(
            .info,
            "\(count) subscribers are disconnected: they may have missed messages of shard \(group), whose "
                + "leader was unreachable for too long or no longer retains them")
    }

    /// The members of a topic, except those whose subscription the group has not acknowledged yet.
    private func startedMembers(_ kind: TopicKind, _ name: [UInt8], in group: GroupID)
        -> [SessionIndex]
    {
        guard let place = topics[kind].index(of: name.span) else { return [] }
        return topics[kind, valueAt: place].members.filter { index in
            guard let first = changes.first(of: index, kind, name) else { return true }
            return !first.isAdding || first.number <= feeds[group].position
        }
    }

    /// - Returns: How many clients they were.
    @discardableResult
    private mutating func disconnect(
        missing members: [SessionIndex], using services: inout LoopServices
    ) -> Int {
        let before = services.statistics.gapDisconnections
        // The last one of a topic leaves it most cheaply.
        for index in members.reversed() where services.connections[index].takesRequests {
            services.statistics.gapDisconnections += 1
            disconnect(index, using: &services)
        }
        return services.statistics.gapDisconnections - before
    }

    // MARK: What leaders tell

    /// Takes a chunk of a feed; `isOwn` if this node has sent it.
    package mutating func receive(
        _ chunk: FeedChunk, isOwn: Bool, now: Instant, using services: inout LoopServices
    ) {
        let group = chunk.group
        guard feeds.has(group), feeds[group].target != nil,
            feeds[group].end.attempt == chunk.attempt
        else { return }
        guard let records = feeds[group].end.receive(chunk) else {
            if feeds[group].isStarted { return interrupt(group, now: now, using: &services) }
            return close(group, isRefused: chunk.bytes.isEmpty, now: now, using: &services)
        }
        // Without a whole record, this is a part of a long one.
        var (offset, showsLeadership) = (0, records.isEmpty)
        var isHeld = !heldFeeds.isEmpty && heldFeeds[group]?.attempt == chunk.attempt
        if !isHeld,
            let dependency = take(
                records, from: &offset, of: group, isOwn: isOwn, &showsLeadership, now: now,
                using: &services)
        {
            heldFeeds.put(
                HeldFeeds.Held(dependency, attempt: chunk.attempt, isOwn: isOwn, now: now),
                of: group)
            isHeld = true
        }
        if isHeld {
            hold(records, from: offset, of: group, &showsLeadership, now: now, using: &services)
        }
        if showsLeadership, feeds.has(group) { feeds[group].heardAt = now }
        if !heldFeeds.isEmpty { resumeHeldFeeds(now: now, using: &services) }
    }

    /// Acts on whole records of an open feed, and advances `offset` past them.
    ///
    /// - Returns: The unmet dependency at which it has stopped, if any.
    mutating func take(
        _ records: [UInt8], from offset: inout Int, of group: GroupID, isOwn: Bool,
        _ showsLeadership: inout Bool, now: Instant, using services: inout LoopServices
    ) -> FeedDependency? {
        let bytes = records.span
        while let record = FeedRecord(bytes, at: offset), feeds[group].target != nil {
            offset = record.end
            if !showsLeadership { showsLeadership = Self.showsLeadership(record) }
            switch record.kind {
            case .dependency:
                guard let dependency = FeedDependency(bytes.extracting(record.name)),
                    !isMet(dependency, of: group, services)
                else { break }
                return dependency
            case .message:
                let kind = TopicKind(rawValue: record.detail) ?? .channel
                offset = deliver(record, in: bytes, kind, of: group, event: nil, using: &services)
            case .event:
                let database = DatabaseID(rawValue: record.detail) ?? .sharded
                let isOfLoop = services.cluster.loop(of: group) == services.settings.loopIndex
                // A resumed feed brings the events of former leaders.
                let isOwn =
                    feeds[group].delivered.map { feeds[group].ownTerms.contains($0.term) } ?? isOwn
                offset = deliver(
                    record, in: bytes, .channel, of: group, event: (database, isOwn, isOfLoop),
                    using: &services)
            case .changed where !record.text.isEmpty:
                endLoan(
                    of: bytes.extracting(record.name),
                    LoanNotice(bytes.extracting(record.text)) ?? .stale, from: group,
                    using: &services)
            case .split:
                takeSplitMark(record, in: bytes, of: group, now: now, using: &services)
            default:
                if record.kind == .started, isOwn,
                    let position = FeedPosition(bytes.extracting(record.name))
                {
                    feeds[group].noteOwn(position.term)
                }
                take(record, bytes.extracting(record.name), of: group, now: now, using: &services)
            }
        }
        return nil
    }

    /// A deposed leader that is cut off still answers subscription changes and updates their counts. That must not keep its feed alive.
    static func showsLeadership(_ record: FeedRecord) -> Bool {
        switch record.kind {
        case .synced: record.detail != 1
        case .confirmable, .countsBegin, .count, .countsEnd, .position: false
        default: true
        }
    }

    private mutating func take(
        _ record: FeedRecord, _ name: Span<UInt8>, of group: GroupID, now: Instant,
        using services: inout LoopServices
    ) {
        switch record.kind {
        case .started:
            if record.number == 0, feeds[group].nextTerm != nil || feeds[group].delivered != nil {
                noteGap(in: group, using: &services)
            }
            if record.detail == 1 {
                let lossy = services.settings.lossyChannels
                let late = changes.lateSubscribers(of: group) {
                    !lossy.contains($1.span)
                        && !Self.isOnlyCounted($0, $1, by: group, services.cluster)
                }
                disconnect(missing: late, using: &services)
            }
            feeds[group].isStarted = true
            feeds[group].nextTerm = nil
            // Keys may have changed since the last feed.
            invalidateBroadcasts(using: &services)
            // The former leader may have held confirmations.
            finishChanges(using: &services)
        case .confirmable:
            feeds[group].confirmableNumber = record.number
            finishChanges(using: &services)
        case .countsBegin: services.countMirror.beginList(now: now)
        case .count:
            guard let kind = TopicKind(rawValue: record.detail) else { return }
            services.countMirror.add(Int(Int32(truncatingIfNeeded: record.number)), kind, name)
        case .countsEnd:
            services.countMirror.endList()
            feeds.tell(group, .countsSeen, number: record.number)
        case .position where services.settings.fault != .feedNotResumed:
            guard let position = FeedPosition(name) else { return }
            feeds[group].delivered = max(feeds[group].delivered ?? position, position)
        case .effective: feeds[group].position = max(feeds[group].position, record.number)
        case .synced:
            // It follows the missed records.
            if record.detail == 0 { feeds[group].interruptedAt = nil }
            guard record.number > feeds[group].syncedNumber else { return }
            feeds[group].syncedNumber = record.number
            feeds[group].position = record.number
            finishChanges(using: &services)
        case .ended where !feeds[group].isStarted || feeds[group].delivered != nil:
            close(group, isRefused: true, now: now, using: &services)
        case .ended:
            close(group, isRefused: true, now: now, using: &services)
            feeds[group].nextTerm = Term(record.number)
            if record.number == 0 { noteGap(in: group, using: &services) }
        case .doubt where !services.settings.lossyChannels.contains(name):
            let kind = TopicKind(rawValue: record.detail) ?? .channel
            let channel = [UInt8](copying: name)
            var members = startedMembers(kind, channel, in: group)
            members += changes.lateSubscribers(of: group) { $0 == kind && $1 == channel }
            for place in patterns(matching: name, kind, using: &services) {
                let pattern = topics[.pattern].items[place].name
                members += startedMembers(.pattern, pattern, in: group)
                members += changes.lateSubscribers(of: group) { $0 == .pattern && $1 == pattern }
            }
            disconnect(missing: members, using: &services)
        case .eventsLost: disconnectEventSubscribers(of: group, using: &services)
        case .changed:
            let database = DatabaseID(rawValue: record.detail) ?? .sharded
            invalidate(name, in: database, of: group, writer: record.number, using: &services)
        case .flushed: invalidateFlushed(of: group, using: &services)
        default: break
        }
    }

    mutating func disconnectEventSubscribers(of group: GroupID, using services: inout LoopServices)
    {
        let concerned = topics(of: group, services.cluster).filter { kind, name, _ in
            (kind == .channel && EventChannel.isOne(name.span)
                || kind == .pattern && EventChannel.mayMatch(pattern: name))
                && !services.settings.lossyChannels.contains(name.span)
        }
        disconnect(
            missing: concerned.flatMap { startedMembers($0.kind, $0.name, in: group) },
            using: &services)
    }

    private func patterns(
        matching channel: Span<UInt8>, _ kind: TopicKind, using services: inout LoopServices
    ) -> [Int] {
        guard kind == .channel else { return [] }
        return topics.indices(of: .pattern, matching: channel, work: &services.executor.workInTurn)
    }

    // MARK: Hot path

    /// The database of an event's key, whether this node leads its shard, and whether this loop would host it.
    private typealias EventOrigin = (database: DatabaseID, isOwn: Bool, isOfLoop: Bool)

    /// Delivers the message `first` of `records`, and perhaps some behind it.
    ///
    /// - Returns: Where the next record begins.
    private mutating func deliver(
        _ first: FeedRecord, in records: Span<UInt8>, _ kind: TopicKind, of group: GroupID,
        event: EventOrigin?,
        using services: inout LoopServices
    ) -> Int {
        let channel = records.extracting(first.name)
        let matches = patterns(matching: channel, kind, using: &services)
        var (end, ordinal) = (first.end, first.number)
        services.statistics.receivedMessages += 1
        // Messages of one channel in a row are sent as one, unless a client may get each of them twice.
        while matches.isEmpty, let next = FeedRecord(records, at: end),
            next.end - first.end < runByteCount,
            next.kind == first.kind, next.detail == first.detail,
            records.extracting(next.name).isSame(as: channel)
        {
            (end, ordinal) = (next.end, next.number)
            services.statistics.receivedMessages += 1
        }
        feeds[group].noteDelivered(ordinal: ordinal)
        let run = records.extracting(first.name.lowerBound - FeedRecord.headerByteCount..<end)
        if let place = topics[kind].index(of: channel) {
            deliver(run, on: channel, kind, at: place, of: group, event: event, using: &services)
        }
        for place in matches {
            deliver(
                run, on: channel, .pattern, at: place, of: group, event: event, using: &services)
        }
        return end
    }

    /// Sends records of one channel to the members of a topic. They are encoded once for all.
    private mutating func deliver(
        _ records: Span<UInt8>, on channel: Span<UInt8>, _ kind: TopicKind, at place: Int,
        of group: GroupID, event: EventOrigin?, using services: inout LoopServices
    ) {
        var beginning = ReplyWriter()
        swap(&beginning.buffer, &encodedBeginning)
        switch kind {
        case .pattern:
            beginning.raw(Self.patternHeader)
            beginning.bulk(topics[.pattern].items[place].name)
        case .shardChannel: beginning.raw(Self.shardHeader)
        case .channel, .prefix: beginning.raw(Self.header)
        }
        beginning.bulk(channel)
        var writer = ReplyWriter()
        swap(&writer.buffer, &encoded)
        var offset = 0
        starts.removeAll(keepingCapacity: true)
        while let record = FeedRecord(records, at: offset) {
            offset = record.end
            starts.append(writer.buffer.count)
            writer.raw(beginning.buffer.span)
            writer.bulk(records.extracting(record.text))
        }
        var version = RESPVersion.two
        let isShared = SharedMessage.isWorthwhile(
            byteCount: writer.buffer.count,
            subscriberCount: topics[kind, valueAt: place].members.count)
        // For this version of the protocol, and for the other.
        var (shared, otherShared): (SharedMessage?, SharedMessage?) = (nil, nil)
        for index in topics[kind, valueAt: place].members {
            if let event {
                // Clients of a cluster subscribe on each node.
                guard event.isOwn || services.connections[index].isStandaloneClient,
                    event.isOfLoop || !services.connections[index].seesOneLoop,
                    Self.reaches(index, event.database, services)
                else { continue }
            }
            if services.connections[index].version != version {
                version = services.connections[index].version
                swap(&shared, &otherShared)
                for start in starts {
                    writer.buffer[start] = UInt8(ascii: version == .two ? "*" : ">")
                }
            }
            if !changes.isEmpty, changes.count(of: index) > 0 {
                pushOrHold(
                    writer.buffer.span, to: index, kind, at: place, of: group, using: &services)
            } else if isShared {
                if shared == nil { shared = SharedMessage(copying: writer.buffer.span) }
                if let shared,
                    !services.connections.push(shared, to: index, limit: limits.hardByteCount)
                {
                    dropSlowReader(index, over: limits.hardByteCount, using: &services)
                }
            } else {
                push(writer.buffer.span, to: index, using: &services)
            }
        }
        writer.buffer.removeAll()
        swap(&writer.buffer, &encoded)
        beginning.buffer.removeAll()
        swap(&beginning.buffer, &encodedBeginning)
    }

    @inline(never)
    private mutating func pushOrHold(
        _ bytes: Span<UInt8>, to index: SessionIndex, _ kind: TopicKind, at place: Int,
        of group: GroupID, using services: inout LoopServices
    ) {
        let position = feeds[group].position
        guard services.connections[index].takesRequests,
            changes.isSubscribed(index, kind, topics[kind].items[place].name, at: position)
        else { return }
        guard let heldByteCount = changes.hold(bytes, for: index, at: position, of: group) else {
            return push(bytes, to: index, using: &services)
        }
        if heldByteCount > limits.hardByteCount {
            dropSlowReader(index, over: limits.hardByteCount, using: &services)
        }
    }

    private static let header = Array("*3\r\n$7\r\nmessage\r\n".utf8)
    private static let shardHeader = Array("*3\r\n$8\r\nsmessage\r\n".utf8)
    private static let patternHeader = Array("*4\r\n$8\r\npmessage\r\n".utf8)

    /// Whether a client's listener has the database.
    static func reaches(
        _ index: SessionIndex, _ database: DatabaseID, _ services: borrowing LoopServices
    ) -> Bool {
        guard services.connections[index].isStandaloneClient else { return database.isSharded }
        return database == services.cluster.plainDatabaseZero || database.number ?? 0 > 0
    }

    // MARK: Clients that don't read

    /// Sends a client something that it hasn't asked for.
    mutating func push(
        _ bytes: Span<UInt8>, to index: SessionIndex, using services: inout LoopServices
    ) {
        if services.connections.push(bytes, to: index, limit: limits.hardByteCount) { return }
        dropSlowReader(index, over: limits.hardByteCount, using: &services)
    }

    private mutating func dropSlowReaders(now: Instant, using services: inout LoopServices) {
        guard now.milliseconds(since: lastLimitCheckAt) >= 250 else { return }
        lastLimitCheckAt = now
        for index in clients.indices where listens(index) {
            guard services.connections[index].unreadPushByteCount > limits.softByteCount,
                services.connections[index].takesRequests
            else {
                clients[index].overLimitSince = nil
                continue
            }
            let since = clients[index].overLimitSince ?? now
            clients[index].overLimitSince = since
            if now.milliseconds(since: since) / 1000 >= limits.softSeconds {
                dropSlowReader(index, over: limits.softByteCount, using: &services)
            }
        }
    }

    private mutating func dropSlowReader(
        _ index: SessionIndex, over limit: Int, using services: inout LoopServices
    ) {
        services.statistics.stalledClients += 1
        services.outbox.log(
            .warning,
            "the client at \(services.connections.address(of: index)) is closed: more than \(limit) bytes of "
                + "messages are pending (client-output-buffer-limit, class pubsub)")
        services.connections.doom(index)
    }
}

/// How much of a channel's messages is sent as one.
private let runByteCount = 16 << 10
/// How long a feed stays that nobody needs: many clients subscribe for one message each.
private let unusedMilliseconds = 1000
