import Commands
import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// The ``Audience`` of each shard that is led here, and the messages that its entries publish.
extension Replicas {
    // MARK: Terms and time

    /// The first entry of a term is applied.
    mutating func beginTerm(
        of entry: LogEntry, on shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        let local = shards[shard].local
        if let term = local.audience.term, local.recentChannels.hasSent {
            add(.announces(Announcement(lastOf: (shards[shard].group, term))))
        }
        local.audience.close(before: entry.term)
        local.recentChannels.beginTerm(stamp: entry.stamp, now: now.boot)
        guard shards[shard].kind == .shard, shards[shard].isLeader,
            shards[shard].raft.term == entry.term
        else { return }
        local.audience.eventClasses = eventClasses
        if hasSplit(shard, by: services.cluster),
            let last = shards[shard].slots.ranges.last?.last.rawValue,
            last + 1 < SlotID.count, local.audience.lastSplit?.slot != SlotID(last + 1)
        {
            local.audience.lastSplit = (SlotID(last + 1), .zero)
        }
        local.audience.open(entry.term, fault: services.settings.fault, now: now.boot)
    }

    package mutating func adopt(_ classes: EventClasses) {
        eventClasses = classes
        for shard in shards.indices { shards[shard].local.audience.eventClasses = classes }
    }

    mutating func tickAudiences(now: Moment, using services: inout LoopServices) {
        for shard in shards.indices {
            let local = shards[shard].local
            if local.audience.term != nil {
                local.audience.tick(isLeader: shards[shard].isLeader, now: now.boot)
            }
            if !local.recentChannels.isEmpty {
                doubtRecentChannels(of: shard, now: now, services)
            }
        }
    }

    /// Whether loops listen to a shard that is led elsewhere now, and haven't been told its last term to the end.
    package var hasAudienceOfPastTerm: Bool {
        shards.indices.contains { !shards[$0].isLeader && shards[$0].local.audience.isThere }
    }

    /// What was sent to a node may be lost.
    package mutating func forgetListeners(on node: NodeID) {
        for shard in shards.indices { shards[shard].local.audience.forget(node) }
    }

    // MARK: Feeds

    /// Takes a chunk of a loop's feed.
    ///
    /// - Returns: `false` when the shard isn't here.
    package mutating func receive(_ chunk: FeedChunk, from address: Audience.Address, now: Moment)
        -> Bool
    {
        guard let shard = shardIndexes[chunk.group] else { return false }
        let local = shards[shard].local
        let (machine, stamp) = (shards[shard].machine, shards[shard].appliedStamp)
        let hadShardedStreams = shards[shard].loan?.summary.hasShardedStreams ?? false
        hasAudience = true
        local.audience.receive(
            chunk, from: address, isLeader: shards[shard].isLeader, now: now.boot
        ) { key in
            // The entries of a sharded stream are in other shards.
            guard let machine else { return !hadShardedStreams }
            return machine.keyspace.shardedStreamCount == 0
                || machine.keyspace.locate(key, now: stamp).type != .sharding
        }
        return true
    }

    /// Hands out what the audiences are to be sent.
    package mutating func takeNews() -> [(address: Audience.Address, chunk: FeedChunk)] {
        var news: [(address: Audience.Address, chunk: FeedChunk)] = []
        hasAudience = false
        for shard in shards.indices where shards[shard].local.audience.isThere {
            hasAudience = true
            news += shards[shard].local.audience.takeNews()
        }
        return news
    }

    // MARK: Writes

    /// Brings the shard's ``SubscriberCounts`` up to date for the next write.
    ///
    /// - Returns: `false` while the write must wait.
    @inline(never)
    mutating func logSubscriberCounts(
        to shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) -> Bool {
        guard shards[shard].view.level >= ApplyLevel.channelHub else { return true }
        let (bytes, isComplete) = services.countMirror.takeUpdate(
            for: shards[shard].group, term: shards[shard].view.term, now: now.boot)
        if !bytes.isEmpty {
            appendCommand(
                bytes.span, at: .none, kind: .subscriberCounts, to: shard, using: &services)
        }
        return isComplete
    }

    /// Ends the reply to a write of an entry while the shard is heard, and tells of what it has done.
    @inline(never)
    mutating func endHeardWrite(
        _ reply: consuming OpenReply, for ticket: ReplyTicket?, tag: RequestTag, stamp: Int64,
        on shard: ShardIndex,
        using services: inout LoopServices
    ) {
        let local = shards[shard].local
        let machine = shards[shard].ownedMachine
        if local.audience.hasChangedKeys {
            local.audience.tellChangedKeys(by: ticket.flatMap { writer(of: $0, services) })
        }
        guard !machine.loggedMessages.isEmpty else { return services.endReply(reply) }
        if tag.isSet {
            local.receipts.add(
                channelsOf: machine.loggedMessages, for: tag, at: shards[shard].appliedIndex.next)
        }
        var announcement = Announcement(messages: machine.loggedMessages, ticket: ticket)
        machine.loggedMessages = []
        guard ticket != nil || local.audience.term != nil else {
            local.recentChannels.add(
                announcement.messages, term: shards[shard].appliedTerm, stamp: stamp)
            return services.endReply(reply)
        }
        local.recentChannels.hasSent = true
        announcement.group = shards[shard].group
        // What the client publishes next must come after these.
        announcement.reply = services.connections.writer.takeReply()
        services.connections.cancelReply(reply)
        add(.announces(announcement))
    }

    private func writer(
        of ticket: ReplyTicket, _ services: borrowing LoopServices
    ) -> (address: ForwardOrigin.Key, id: ConnectionID)? {
        guard let session = services.connections.session(ticket.session) else { return nil }
        if case .channel(let address) = services.connections[session].origin {
            return (address.origin, address.key.connection)
        }
        let own = ForwardOrigin.Key(
            node: services.settings.nodeID, loop: services.settings.loopIndex)
        return (own, services.connections.id(of: session))
    }

    /// See ``RecentChannels``.
    private mutating func doubtRecentChannels(
        of shard: ShardIndex, now: Moment, _ services: borrowing LoopServices
    ) {
        let local = shards[shard].local
        guard shards[shard].isLeader, local.audience.term == shards[shard].raft.term else {
            return local.recentChannels.sweep(
                hasLeader: services.cluster.leaders[shards[shard].group]?.leader != nil,
                now: now.boot)
        }
        guard let (channels, terms) = local.recentChannels.takeDoubtful(now: now.boot) else {
            return
        }
        add(.announces(Announcement(doubted: channels)))
        // So that no later leader doubts them again.
        for term in terms { add(.announces(Announcement(lastOf: (shards[shard].group, term)))) }
    }
}
